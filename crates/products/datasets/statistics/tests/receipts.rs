//! Receipts of questions as `polity verify` checks them: genuine ones, and forgeries.

#![allow(clippy::unwrap_used)]

mod fits;

use identity::{Digest, NetworkId, SecretKey, Signed};
use offline::{
    Exit,
    layout::RECEIPT,
    verify::{NetworkPins, QuestionCheck, Review, study::Study},
};
use protocol::{
    Founder, Genesis, Params, Time,
    datasets::{
        Plan, Question,
        question::{Query, Statistic},
        receipt::{Contribution, QuestionReceipt, Step},
    },
};
use rand::{SeedableRng, rngs::StdRng};
use secure_sum::{Aggregator, Share, Shares};
use statistics::{Layout, RESULT_FILE, check_sum, parse, sum_of};
use std::{fs, path::Path};

fn key(n: usize) -> SecretKey {
    SecretKey::from_seed([n as u8; 32])
}

fn genesis() -> Genesis {
    let founder = |n| {
        let founder =
            Founder { node: key(n).public(), name: format!("lab{n}"), addresses: Vec::new() };
        Signed::new(founder, NetworkId::FOUNDING, &key(100 + n))
    };
    Genesis::found("labs".into(), Time(1_000), (0..4).map(founder).collect(), 4, Params::default())
        .unwrap()
}

/// Node 2 asks, nodes 0 and 1 aggregate, and site 3 sends a share that is out of range.
fn receipt(checked: bool, statistics: Vec<Statistic>, epsilon: &str) -> QuestionReceipt {
    let filters = vec![parse::filter("age>=18").unwrap()];
    let query =
        Query { statistics, filters, epsilon: Some(epsilon.parse().unwrap()), ..Query::default() };
    let table = format!("age\n{}", "9\n40\n60\n".repeat(100));
    let rows = tables::Reader::new(table.as_bytes()).unwrap();
    let values = Layout::new(&query, checked).unwrap().tally(rows, 0).unwrap().values;
    sum_up(Question::Statistics { query, checked }, &values, 4, 2)
}

/// The first three sites share `values`.
fn sum_up(question: Question, values: &[u64], sites: usize, aggregating: usize) -> QuestionReceipt {
    let nodes = |count| (0..count).map(|n| key(n).public()).collect();
    let plan = Plan {
        asker: key(2).public(),
        nonce: Digest([1; 32]),
        expires: Time(2_000),
        dataset: "patients".into(),
        question,
        sites: nodes(sites),
        aggregators: nodes(aggregating),
    };
    let (sum, rng) = (sum_of(&plan).unwrap(), &mut StdRng::seed_from_u64(1));
    let (mut aggregators, openings): (Vec<_>, Vec<_>) =
        (0..aggregating).map(|n| Aggregator::open(&sum, n, rng).unwrap()).unzip();
    let mut shares: Vec<_> =
        (0..3).map(|n| sum.share(n, values, &openings, rng).unwrap()).collect();
    shares.extend((3..sites).map(|n| sum.share_out_of_range(n, values, &openings, rng).unwrap()));
    let collect = |n: usize| {
        let share =
            |it: &Shares| Some(Share { public: it.public.clone(), private: it.private[n].clone() });
        aggregators[n].collect(&openings, shares.iter().map(share).collect(), rng).unwrap()
    };
    let collected: Vec<_> = (0..aggregating).map(collect).collect();
    let checks: Vec<_> = aggregators.iter_mut().map(|it| it.check(&collected).unwrap()).collect();
    let released = aggregators.into_iter().map(|it| it.release(&checks, rng).unwrap()).collect();
    let shares = shares.into_iter().map(|it| it.public).collect();
    let (network, mut contributions) = (genesis().network(), Vec::new());
    for (step, messages) in [
        (Step::Open, openings),
        (Step::Share, shares),
        (Step::Collect, collected),
        (Step::Release, released),
    ] {
        for (n, bytes) in messages.into_iter().enumerate() {
            contributions.push(Signed::new(
                Contribution { plan: plan.digest(), step, bytes },
                network,
                &key(n),
            ));
        }
    }
    QuestionReceipt {
        genesis: genesis(),
        plan: Signed::new(plan, network, &key(2)),
        contributions,
        vouchers: Vec::new(),
        membership: None,
        key_changes: Vec::new(),
        hand_overs: Vec::new(),
        fit: None,
    }
}

/// This epsilon leaves a count without noise.
fn count(checked: bool) -> QuestionReceipt {
    receipt(checked, vec![Statistic::Count], "1000")
}

fn table(receipt: &QuestionReceipt) -> String {
    check_sum(receipt, &ToString::to_string).unwrap().table.unwrap().1
}

fn check(receipt: &QuestionReceipt, table: &str) -> QuestionCheck {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(RECEIPT), receipt.encode()).unwrap();
    fs::write(dir.path().join(RESULT_FILE), table).unwrap();
    let pins = NetworkPins::one(genesis().network(), "the test");
    QuestionCheck::new(&QuestionCheck::find(dir.path()).unwrap(), None, &pins, check_sum).unwrap()
}

#[track_caller]
fn assert_fails(check: &QuestionCheck, expected: &str) {
    assert_eq!(check.exit(), Exit::Unverified, "{expected}");
    assert!(check.json()["reason"].as_str().unwrap().contains(expected), "{}", check.text());
}

#[test]
fn a_question_is_a_step_of_a_study() {
    let dir = tempfile::tempdir().unwrap();
    let step = dir.path().join("ages");
    let receipt = count(false);
    fs::create_dir(&step).unwrap();
    fs::write(step.join(RECEIPT), receipt.encode()).unwrap();
    fs::write(step.join(RESULT_FILE), table(&receipt)).unwrap();
    let pins = NetworkPins::one(genesis().network(), "the test");
    let study =
        || Study::check(&[dir.path().into()], &pins, &Review::default(), check_sum).unwrap();
    let text = study().text(false);
    for part in ["ages/result.csv: AGREED", "where: age >= 18", "leaves out 1 site"] {
        assert!(text.contains(part), "{text}");
    }
    let review = Review { owners: [receipt.plan.by].into(), ..Review::default() };
    let doubts = Study::check(&[dir.path().into()], &pins, &review, check_sum)
        .unwrap()
        .overview(true)
        .doubts;
    assert!(doubts.iter().any(|doubt| doubt.contains("whom you trust were not checked")));
    fs::write(step.join(RESULT_FILE), table(&receipt).replacen("600", "601", 1)).unwrap();
    assert_eq!(study().exit, Exit::Unverified);
}

#[test]
fn a_receipt_names_the_site_that_is_left_out_and_a_changed_table_fails() {
    for checked in [false, true] {
        let receipt = count(checked);
        let table = table(&receipt);
        let valid = check(&receipt, &format!("\u{feff}{}", table.replace('\n', "\r\n")));
        let text = valid.text();
        assert_eq!(valid.exit(), Exit::Success, "{text}");
        assert_eq!(valid.json()["totals"][0], "600");
        assert!(text.contains("Left out  lab3") && text.contains("Where     age >= 18"), "{text}");
        assert_eq!(
            valid.caveats().contains(&"the total is the aggregators' word".into()),
            !checked
        );

        assert_fails(&check(&receipt, &table.replacen("600", "601", 1)), "line 2 is: count");
        assert_fails(&check(&receipt, &format!("{table}sum,age,,,1,1,1\n")), "extra lines");
        assert_fails(&check(&receipt, ""), "line 1");
    }
}

#[test]
fn the_reviewer_sees_bounds_steps_notes_and_warnings() {
    let time = parse::bins("days:0..20/7").unwrap();
    let event = parse::categories("died=1").unwrap();
    let query = Query {
        statistics: vec![Statistic::KaplanMeier { time, event }],
        group: Some(parse::axis("age:0,18,110").unwrap()),
        ..Query::default()
    };
    let rows = tables::Reader::new("days,died,age\n7,1,50\n30,1,50\n".as_bytes()).unwrap();
    let values = Layout::new(&query, false).unwrap().tally(rows, 0).unwrap().values;
    let mut receipt = sum_up(Question::Statistics { query, checked: false }, &values, 3, 2);
    let plan = receipt.plan.payload.digest();
    let warning = Contribution { plan, step: Step::Warn, bytes: b"odd codes\x1b".into() };
    receipt.contributions.push(Signed::new(warning.clone(), genesis().network(), &key(2)));
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(RECEIPT), receipt.encode()).unwrap();
    fs::write(dir.path().join(RESULT_FILE), table(&receipt)).unwrap();
    let pins = NetworkPins::one(genesis().network(), "the test");
    let study = Study::check(&[dir.path().into()], &pins, &Review::default(), check_sum).unwrap();
    let alone = check(&receipt, &table(&receipt));
    let printed = alone.text() + &alone.caveats().concat();
    for report in [printed, alone.json().to_string(), study.text(false)] {
        let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "days from 0 to 20 in steps of 7",
            "age with the edges 0, 18, 110",
            "cuts off the follow-up of 3 rows",
            "no rows in the group [0, 18)",
            "odd codes",
        ] {
            assert!(report.contains(part) && !report.contains('\x1b'), "{part}: {report}");
        }
    }
    receipt.contributions.push(Signed::new(warning, genesis().network(), &key(0)));
    assert_fails(&check(&receipt, ""), "the plan does not ask for it");
}

#[test]
fn forged_receipts_fail() {
    fn sign_plan(receipt: &mut QuestionReceipt, by: usize, change: fn(&mut Plan)) {
        change(&mut receipt.plan.payload);
        receipt.plan = Signed::new(receipt.plan.payload.clone(), genesis().network(), &key(by));
    }
    type Forgery = fn(&mut QuestionReceipt);
    let forgeries: [(&str, Forgery); 9] = [
        ("not what that node signed", |it| it.contributions[9].payload.bytes[20] ^= 1),
        ("decrypted the total", |it| {
            let mut release = it.contributions[9].payload.clone();
            release.bytes[20] ^= 1;
            it.contributions[9] = Signed::new(release, genesis().network(), &key(1));
        }),
        ("a message of aggregator lab1", |it| it.contributions.truncate(9)),
        ("took from site lab0", |it| drop(it.contributions.remove(2))),
        ("repeats", |it| it.contributions.push(it.contributions[2].clone())),
        ("signature", |it| it.plan.payload.dataset.push('2')),
        ("another question", |it| sign_plan(it, 2, |plan| plan.dataset.push('2'))),
        ("not a member", |it| sign_plan(it, 2, |plan| plan.sites[3] = key(9).public())),
        ("asker", |it| sign_plan(it, 3, |_| ())),
    ];
    let genuine = count(true);
    let table = table(&genuine);
    for (expected, forge) in forgeries {
        let mut receipt = genuine.clone();
        forge(&mut receipt);
        assert_fails(&check(&receipt, &table), expected);
    }
}

/// The layout of the counters and the text of the table are part of the format.
#[test]
fn stored_receipts_verify_only_for_their_network_and_with_their_table() {
    for (name, checked) in [("shares", false), ("checked", true)] {
        let dir = Path::new("tests/golden").join(name);
        let path = dir.join(RECEIPT);
        if std::env::var_os("UPDATE_GOLDEN").is_some() && !path.exists() {
            let receipt =
                receipt(checked, vec![Statistic::Mean(parse::bounded("age:0..110").unwrap())], "1");
            fs::create_dir_all(&dir).unwrap();
            fs::write(&path, receipt.encode()).unwrap();
            fs::write(dir.join(RESULT_FILE), table(&receipt)).unwrap();
        }
        let check =
            |dir: &Path, pins| QuestionCheck::new(&path, Some(dir), &pins, check_sum).unwrap();
        let unpinned = check(&dir, NetworkPins::default());
        assert_eq!(unpinned.exit(), Exit::Unpinned, "{}", unpinned.text());
        assert_fails(&check(&dir, NetworkPins::one(NetworkId::FOUNDING, "the test")), "network");
        assert_fails(&check(Path::new("tests"), NetworkPins::default()), "result.csv is missing");
    }
}
