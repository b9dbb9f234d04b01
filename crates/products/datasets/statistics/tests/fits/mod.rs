//! Receipts of fits: stored ones, and forgeries.

use super::{assert_fails, check, genesis, sum_up};
use identity::Digest;
use objects::{Cid, Codec};
use offline::{
    layout::RECEIPT,
    verify::{NetworkPins, Review, study::Study},
};
use protocol::datasets::{
    Question,
    receipt::QuestionReceipt,
    training::{FitRecord, FitSettings, Learner, Round},
};
use statistics::{
    check_sum, parse,
    training::{Design, Digits, Family, Newton, Total, Transform, averaging::Model},
};
use std::{fs, path::Path};

/// The receipt of a fit that consists of this round, and the round's total.
fn round(
    learner: Learner,
    number: u32,
    model: Vec<u8>,
    values: &[u64],
) -> (QuestionReceipt, Total) {
    let settings = match learner {
        Learner::Script(_) => FitSettings::Script { shape: r#"{"a":null,"b":[null]}"#.into() },
        _ => FitSettings::Regression { penalty: 0 },
    };
    let nonce = Digest([2; 32]);
    let fit = settings.fit_id(nonce);
    let counters = values.len() as u32;
    let round = Round { fit, number, learner, model: Cid::of(Codec::Raw, &model), counters };
    let mut receipt = sum_up(Question::Training(round), values, 3, 2);
    let counters = values.iter().map(|value| 3 * i128::from(*value)).collect();
    receipt.fit = Some(FitRecord { nonce, settings, model: model.into(), earlier_rounds: vec![] });
    (receipt, Total { counters, sites: 3 })
}

fn regression(learner: Learner, max_rounds: u32) -> QuestionReceipt {
    let rows =
        (0..60_u32).map(|row| format!("{},{},{}\n", row % 3 % 2, 10 + row, 1 + row * 7 % 11));
    let csv = format!("died,age,days\n{}", rows.collect::<String>());
    let family = Family::of(learner).unwrap();
    let mut design = Design::new(family, "died".parse().unwrap(), vec!["age".parse().unwrap()]);
    design.time = (family == Family::Cox).then(|| "days".parse().unwrap());
    design.filters.push(parse::filter("age>=18").unwrap());
    design.transform("age", Transform::Log).unwrap();
    let mut newton = Newton::new(design, 0.0).unwrap();
    let last = (1..=max_rounds).find_map(|number| {
        let (design, coefficients) = Design::decode(&newton.model()).unwrap();
        let sums =
            design.tally(&coefficients, tables::Reader::new(csv.as_bytes()).unwrap(), 0, 0.0);
        let values = sums.unwrap().counters(Digits::Masked, rand::random::<i32>);
        let (receipt, total) = round(learner, number, newton.model(), &values);
        (newton.step(&total).unwrap().is_some() || number == max_rounds).then_some(receipt)
    });
    last.unwrap()
}

fn script(start: f64) -> QuestionReceipt {
    let learner = Learner::Script(Cid::of(Codec::Raw, b"train"));
    let mut model = Model::new(vec![start; 2], 1.0).unwrap();
    let mut receipts = [1, 2, 3].map(|number| {
        let values = model.update([9.0, 0.5, 3.0, 4.0].map(f64::to_le_bytes).as_flattened());
        let (receipt, total) = round(learner, number, model.encode(), &values.unwrap());
        model.apply(&total).unwrap();
        receipt
    });
    let [first, ..] = receipts.each_mut().map(|receipt| receipt.fit.take().unwrap());
    let earlier_rounds = receipts[..2].iter().map(|receipt| receipt.encode().into()).collect();
    QuestionReceipt { fit: Some(FitRecord { earlier_rounds, ..first }), ..receipts[2].clone() }
}

#[test]
fn stored_fits_are_steps_of_a_study() {
    for (name, receipt, fact) in [
        ("linear", regression(Learner::Linear, 50), "features: log(age)"),
        ("cox", regression(Learner::Cox, 50), "where: age >= 18"),
        ("script", script(0.0), "rounds: 3"),
        ("script", script(0.0), "clipped in 3 rounds"),
    ] {
        let dir = Path::new("tests/golden").join(name);
        let (file, table) = check_sum(&receipt, &ToString::to_string).unwrap().table.unwrap();
        if std::env::var_os("UPDATE_GOLDEN").is_some() && !dir.exists() {
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join(RECEIPT), receipt.encode()).unwrap();
            fs::write(dir.join(file), table).unwrap();
        }
        let pins = NetworkPins::one(genesis().network(), "the test");
        let text = Study::check(&[dir], &pins, &Review::default(), check_sum).unwrap().text(false);
        assert!(text.contains(&format!("{file}: AGREED")) && text.contains(fact), "{text}");
    }
}

#[test]
fn a_fit_fails_with_other_settings_models_or_rounds() {
    for learner in [Learner::Linear, Learner::Cox] {
        assert_fails(&check(&regression(learner, 1), ""), "had not converged");
    }
    let forge = |genuine: &QuestionReceipt, expected: &str, change: &dyn Fn(&mut FitRecord)| {
        let mut receipt = genuine.clone();
        change(receipt.fit.as_mut().unwrap());
        assert_fails(&check(&receipt, ""), expected);
    };
    let cox = regression(Learner::Cox, 50);
    let start = regression(Learner::Cox, 1).fit.unwrap().model;
    forge(&cox, "settings", &|fit| fit.settings = FitSettings::Regression { penalty: 1 });
    forge(&cox, "the model is not", &|fit| fit.model = start.clone());
    let stripped = QuestionReceipt { fit: None, ..cox.clone() };
    assert_fails(&check(&stripped, ""), "the record of the fit is missing");
    let trained = script(0.0);
    forge(&trained, "the model is not", &|fit| fit.earlier_rounds.truncate(1));
    forge(&trained, "the model is not", &|fit| fit.earlier_rounds.reverse());
    forge(&trained, "another fit", &|fit| fit.earlier_rounds[0] = cox.encode().into());
    forge(&trained, "not what that node signed", &|fit| {
        let mut first = QuestionReceipt::decode(&fit.earlier_rounds[0]).unwrap();
        first.contributions[8].payload.bytes[20] ^= 1;
        fit.earlier_rounds[0] = first.encode().into();
    });
    let doubts_start =
        |receipt: &QuestionReceipt| check(receipt, "").caveats().concat().contains("asker's word");
    assert!(doubts_start(&script(0.5)) && !doubts_start(&trained));
}

#[test]
fn a_model_is_not_agreed_if_its_author_aggregated_an_earlier_round() {
    let mut receipt = script(0.0);
    let fit = receipt.fit.as_mut().unwrap();
    let first = QuestionReceipt::decode(&fit.earlier_rounds[0]).unwrap().plan.payload.question;
    let model = Model::decode(&fit.model).unwrap();
    let values = model.update([9.0, 0.5, 3.0, 4.0].map(f64::to_le_bytes).as_flattened()).unwrap();
    fit.earlier_rounds[0] = sum_up(first, &values, 3, 3).encode().into();
    let dir = tempfile::tempdir().unwrap();
    let (file, table) = check_sum(&receipt, &ToString::to_string).unwrap().table.unwrap();
    fs::write(dir.path().join(RECEIPT), receipt.encode()).unwrap();
    fs::write(dir.path().join(file), table).unwrap();
    let pins = NetworkPins::one(genesis().network(), "the test");
    let study = Study::check(&[dir.path().into()], &pins, &Review::default(), check_sum).unwrap();
    assert!(!study.text(false).contains("model.json: AGREED"));
    assert!(study.overview(true).doubts.iter().any(|doubt| doubt.contains("was an aggregator")));
    assert!(check(&receipt, "").text().contains("keys in model.json are the author's word"));
}
