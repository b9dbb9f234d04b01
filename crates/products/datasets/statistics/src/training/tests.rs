//! Regressions against closed forms, and the averaging of updates.

use super::{averaging::Model, *};
use protocol::datasets::training::MAX_ROUND_COUNTER;
use tables::Reader;

fn add(sites: &[Vec<u64>]) -> Total {
    assert!(sites.iter().flatten().all(|counter| *counter <= MAX_ROUND_COUNTER));
    let sum = |at: usize| sites.iter().map(|site| i128::from(site[at])).sum();
    Total { counters: (0..sites[0].len()).map(sum).collect(), sites: sites.len() }
}

/// Three sites have the same table. The first variable is the outcome.
fn fit(family: Family, variables: &str, l2: f64, csv: &str) -> Result<Regression, Error> {
    let mut variables = variables.split(' ').map(|text| text.parse().unwrap());
    let design =
        Design { family, outcome: variables.next().unwrap(), features: variables.collect() };
    let mut newton = Newton::new(design, l2)?;
    for _ in 0..50 {
        let (design, coefficients) = Design::decode(&newton.model())?;
        let site = design.tally(&coefficients, Reader::new(csv.as_bytes())?, 0)?;
        if let Some(regression) = newton.step(&add(&vec![site; 3]))? {
            return Ok(regression);
        }
    }
    panic!("no convergence");
}

fn table(rows: &[(&str, usize)]) -> String {
    rows.iter().fold("y,x\n".into(), |csv, (row, times)| csv + &format!("{row}\n").repeat(*times))
}

#[track_caller]
fn assert_close(got: f64, expected: f64) {
    assert!((got / expected - 1.0).abs() < 1e-5, "{got} is not {expected}");
}

#[test]
fn a_two_by_two_table_gives_its_log_odds_ratio_and_woolfs_standard_error() {
    let csv = table(&[("no,a", 20), ("yes,a", 5), ("no,b", 10), ("yes,b", 15), ("NA,b", 1)]);
    let fitted = fit(Family::Logistic, "y=no,yes x=a,b", 0.0, &csv).unwrap();
    let ratio = &fitted.coefficients[1];
    assert_eq!((ratio.term.as_str(), fitted.rows, fitted.incomplete_rows), ("x=b", 150, 3));
    assert_close(ratio.estimate, 6f64.ln());
    let variance: f64 = [60.0, 15.0, 30.0, 45.0].map(f64::recip).iter().sum();
    assert_close(ratio.std_error.unwrap(), variance.sqrt());
}

#[test]
fn the_unit_and_origin_of_a_feature_do_not_matter() {
    for (origin, unit) in [(0.0, 1.0), (0.0, 1e-9), (2020.0, 1.0), (1.7e12, 8.64e7)] {
        let mut csv = String::from("y,x\n");
        for (x, residual) in [-1.0, 0.0, 1.0].into_iter().flat_map(|x| [(x, 1.0), (x, -1.0)]) {
            csv += &format!("{},{:e}\n", 5.0 - 2.0 * x + residual, origin + unit * x);
        }
        let slope = &fit(Family::Linear, "y x", 0.0, &csv).unwrap().coefficients[1];
        let std_error = (18.0_f64 / 16.0 / 12.0).sqrt();
        assert_close(slope.estimate * unit, -2.0);
        assert_close(slope.high.unwrap() * unit, -2.0 + 2.119_905 * std_error);
    }
}

#[test]
fn correlated_features_are_not_taken_for_separation() {
    let mut csv = String::from("y,x,square\n");
    for (x, events) in [(100, 19), (101, 13), (102, 5), (103, 4)] {
        csv.extend((0..100).map(|row| format!("{},{x},{}\n", u8::from(row < events), x * x)));
    }
    let fitted = fit(Family::Logistic, "y x square", 0.0, &csv).unwrap();
    assert_close(fitted.coefficients[2].estimate, -0.006_063_58);
}

#[test]
fn unusable_tables_are_refused_with_their_cause_and_without_values() {
    let mixed = |row, times| table(&[("0,1", 5), ("1,1", 5), (row, times)]);
    let separated = table(&[("0,1", 5), ("1,2", 5)]);
    for (variables, csv, cause) in [
        ("y x", table(&[]), "fewer than the 6 complete rows"),
        ("y x", mixed("1,777", 2), "a category of 'x' has fewer than 3"),
        ("y x=1,2,3", mixed("1,3", 1), "a category of 'x' has fewer than 3"),
        ("y x=1,2", mixed("1,777", 5), "not listed"),
        ("y x", mixed("1,x777", 5), "contains text"),
        ("y x", mixed("777,2", 5), "not always 0 or 1"),
        ("y x", mixed("1,777e200", 5), "larger unit"),
        ("y x", mixed("1,1", 1), "'x' is constant"),
        ("y x", table(&[("0,0.7", 50_000), ("1,0.7", 50_000)]), "'x' is constant"),
        ("y x", mixed("1,2", 5), "--l2"),
        ("y x", separated.clone(), "--l2"),
        ("y z", separated.clone(), "no column 'z'"),
        ("y y", separated.clone(), "twice"),
    ] {
        let refusal = fit(Family::Logistic, variables, 0.0, &csv).unwrap_err().for_others();
        assert!(refusal.contains(cause) && !refusal.contains("777"), "{cause}: {refusal}");
    }
    assert_eq!(fit(Family::Logistic, "y x", 1.0, &separated).unwrap().coefficients[1].low, None);
}

#[test]
fn a_refusal_depends_on_neither_the_order_of_rows_nor_the_coefficients() {
    let refusal = |csv| fit(Family::Linear, "x=a,b y=a,b", 0.0, csv).unwrap_err().for_others();
    assert_eq!(refusal("y,x\na,c\nc,a\n"), refusal("y,x\nc,a\na,c\n"));
    let design = Design { family: Family::Linear, outcome: "y".parse().unwrap(), features: vec![] };
    for intercept in [1e15, 1e300, f64::NAN] {
        let csv = table(&[("1,1", 20)]);
        let counters = design.tally(&[intercept], Reader::new(csv.as_bytes()).unwrap(), 0);
        assert_eq!(counters.unwrap().len(), design.counters());
    }
}

#[test]
fn a_nearly_certain_outcome_keeps_its_residual() {
    let design =
        Design { family: Family::Logistic, outcome: "y".parse().unwrap(), features: vec![] };
    for (row, sign) in [("1,1", 1.0), ("0,1", -1.0)] {
        let csv = table(&[(row, 20)]);
        let site = design.tally(&[sign * 40.0], Reader::new(csv.as_bytes()).unwrap(), 0).unwrap();
        let sums = design::Sums::of_total(&design, &Total::of_one_site(&site)).unwrap();
        assert_close(sums.score[0], sign * 20.0 * (-40.0_f64).exp());
    }
}

fn update(model: &Model, returned: [f64; 4]) -> Result<Vec<u64>, Error> {
    model.update(returned.map(f64::to_le_bytes).as_flattened())
}

#[test]
fn updates_are_clipped_and_weighted() {
    let mut model = Model::new(vec![1.0, 1.0], 5.0).unwrap();
    assert_eq!(Model::decode(&model.encode()).unwrap(), model);
    let returned = [[1e6, 1.0, 2.0, 1.0], [2e6, 2.0, 1.0, 0.0], [7e6, 3.0, 3e200, -4e200]];
    let total = add(&returned.map(|it| update(&model, it).unwrap()));
    let progress = model.apply(&total).unwrap();
    assert_eq!((progress.rows, progress.clipped_sites), (10_000_000, 1));
    assert_close(progress.loss.unwrap(), 2.6);
    assert_close(model.parameters()[0], 1.0 + 0.1 + 0.7 * 3.0);
    assert_close(model.parameters()[1], 1.0 - 0.2 - 0.7 * 4.0);
}

#[test]
fn neither_nan_nor_an_unclipped_total_reaches_the_model() {
    let mut model = Model::new(vec![0.0; 2], 1.0).unwrap();
    for (rows, value) in [(5.0, f64::NAN), (5.0, f64::INFINITY), (0.0, 1.0), (f64::NAN, 1.0)] {
        assert!(update(&model, [rows, 0.0, value, 0.0]).is_err());
    }
    let mut total = add(&vec![update(&model, [5.0, f64::NAN, 0.0, 0.0]).unwrap(); 3]);
    assert_eq!(model.apply(&total).unwrap().loss, None);
    *total.counters.last_mut().unwrap() += 1 << 32;
    assert!(matches!(model.apply(&total), Err(Error::ImpossibleTotal)));
    assert_eq!(model.parameters(), [0.0; 2]);
}

#[test]
fn a_script_gets_plain_csv_with_only_the_approved_columns() {
    let saved = "\u{feff}name;dose;zip\r\nAnn;1,5;1,2\r\nBob;NA;\"a,\"\"b\"\r\nCy;1 234;-\r\n";
    let table = || Reader::new(saved.as_bytes());
    let csv = plain_table(table, &["zip".into(), "dose".into()], 0).unwrap();
    assert_eq!(String::from_utf8(csv).unwrap(), "zip,dose\n\"1,2\",1.5\n\"a,\"\"b\",\n-,1234\n");
    assert!(plain_table(table, &[], 4).is_err());
}
