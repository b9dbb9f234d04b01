//! Regressions against closed forms, and the averaging of updates.

use super::{averaging::Model, *};
use protocol::datasets::training::MAX_ROUND_COUNTER;
use tables::Reader;

fn add(sites: &[Vec<u64>]) -> Total {
    assert!(sites.iter().flatten().all(|counter| *counter <= MAX_ROUND_COUNTER));
    let sum = |at: usize| sites.iter().map(|site| i128::from(site[at])).sum();
    Total { counters: (0..sites[0].len()).map(sum).collect(), sites: sites.len() }
}

/// The first variable is the outcome. A column `t` is the time.
fn design(family: Family, variables: &str) -> Design {
    let mut variables: Vec<Variable> =
        variables.split(' ').map(|text| text.parse().unwrap()).collect();
    let time = variables.pop_if(|last| last.column == "t");
    Design { time, ..Design::new(family, variables.remove(0), variables) }
}

fn round(
    model: &[u8],
    sites: &[impl AsRef<[u8]>],
    digits: Digits,
    leniency: f64,
) -> Result<Total, Error> {
    let (design, coefficients) = Design::decode(model)?;
    let mut counters = Vec::new();
    for csv in sites {
        let sums = design.tally(&coefficients, Reader::new(csv.as_ref())?, 0, leniency)?;
        counters.push(sums.counters(digits, rand::random::<i32>));
    }
    Ok(add(&counters))
}

/// With the strictest limits.
fn fit_sites(design: Design, l2: f64, sites: &[&str]) -> Result<Regression, Error> {
    let mut newton = Newton::new(design, l2)?;
    for _ in 0..50 {
        if let Some(regression) =
            newton.step(&round(&newton.model(), sites, Digits::Masked, 0.0)?)?
        {
            return Ok(regression);
        }
    }
    panic!("no convergence");
}

/// Three sites have the same table.
fn fit(family: Family, variables: &str, l2: f64, csv: &str) -> Result<Regression, Error> {
    fit_sites(design(family, variables), l2, &[csv; 3])
}

/// Ages are distinct, and times have many ties. Only the first patient has stage IV.
fn hospital(rows: usize, deaths: usize) -> String {
    let mut csv = String::from("age,died,t,stage\n");
    for row in 0..rows {
        let age = 30.0 + (row * 37 % rows * 60) as f64 / rows as f64;
        let stage = if row == 0 { "IV" } else { ["I", "II", "III"][row % 3] };
        csv += &format!("{age},{},{},{stage}\n", u8::from(row < deaths), 1 + row % 7);
    }
    csv
}

fn hospitals() -> [String; 3] {
    [hospital(100, 40), hospital(200, 82), hospital(300, 116)]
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
    assert_close(ratio.ratio_low.unwrap(), 6.0 / (1.959_964 * variance.sqrt()).exp());
    assert_close(ratio.p_value.unwrap(), libm::erfc(6f64.ln() / (2.0 * variance).sqrt()));
}

#[test]
fn a_named_event_stands_against_all_other_values_and_is_counted() {
    let rows = [("0,a", 19), ("1,a", 1), ("2,a", 5), ("0,b", 10), ("2.0,b", 15), ("NA,b", 1)];
    for (family, slope) in
        [(Family::Logistic, 6f64.ln()), (Family::Poisson, 3f64.ln()), (Family::Linear, 0.4)]
    {
        let fitted = fit(family, "y=2 x=a,b", 0.0, &table(&rows)).unwrap();
        assert_eq!((fitted.events, fitted.incomplete_rows), (Some(60), 3));
        assert_close(fitted.coefficients[1].estimate, slope);
    }
    let mut merged = design(Family::Cox, "y=0,1,2 x t");
    merged.merge(&"y=0,2".parse().unwrap()).unwrap();
    assert_eq!(merged.event_text().unwrap(), "y = 1; 0 or 2 counts as censored");
}

#[test]
fn poisson_regression_gives_the_ratio_of_two_rates_in_any_unit_of_time() {
    for unit in [1e-3, 1.0, 3e7] {
        let rows = format!("0,a,{unit}\n2,a,{}\n25,b,{unit}\n", 3.0 * unit).repeat(10);
        let fitted = fit(Family::Poisson, "y x=a,b t", 0.0, &format!("y,x,t\n{rows}")).unwrap();
        assert_close(fitted.coefficients[1].ratio.unwrap(), 50.0);
        assert_close(fitted.covariance.unwrap()[1][1], 1.0 / 60.0 + 1.0 / 750.0);
        assert_eq!(fitted.events, Some(810));
    }
}

#[test]
fn cox_regression_maximises_efrons_likelihood_whatever_the_origin_of_a_feature() {
    // At one time, 6 of 10 treated and 3 of 10 other patients die.
    let deviance = |slope: f64| {
        let risk = |gone: u8| {
            10.0 * (slope.exp() + 1.0) - f64::from(gone) / 9.0 * (6.0 * slope.exp() + 3.0)
        };
        3.0 * 2.0 * ((0..9_u8).map(|gone| f64::ln(risk(gone))).sum::<f64>() - 6.0 * slope)
    };
    for origin in [0, 1_000_000] {
        let pair = |row: u8| {
            format!("{},{origin},5\n{},{},5\n", u8::from(row < 3), u8::from(row < 6), origin + 1)
        };
        let csv = format!("y,x,t\n{}", (0..10).map(pair).collect::<String>());
        let fitted = fit(Family::Cox, "y x t", 0.0, &csv).unwrap();
        let [below, at, above] =
            [-1e-3, 0.0, 1e-3].map(|by| deviance(fitted.coefficients[0].estimate + by));
        assert_close(fitted.deviance, at);
        assert!((above - below).abs() < 1e-8);
        assert_close(fitted.covariance.unwrap()[0][0], 2e-6 / (above + below - 2.0 * at));
    }
}

#[test]
fn a_rare_category_can_be_merged_but_no_subset_singles_out_rows_or_drops_a_site() {
    let csv = hospital(100, 40);
    let rare = design(Family::Cox, "died age stage=I,II,III,IV t");
    let refusal = |design| fit_sites(design, 0.0, &[csv.as_str(); 3]).unwrap_err().for_others();
    assert!(refusal(rare.clone()).contains("--merge stage="));
    let mut merged = rare;
    assert!(merged.merge(&"stage=III,V".parse().unwrap()).is_err());
    merged.merge(&"stage=IV,III".parse().unwrap()).unwrap();
    let fitted = fit_sites(merged.clone(), 0.0, &[csv.as_str(); 3]).unwrap();
    assert_eq!((fitted.coefficients[2].term.as_str(), fitted.rows), ("stage=III|IV", 300));

    let subset = |filter: &str| {
        refusal(Design { filters: vec![crate::parse::filter(filter).unwrap()], ..merged.clone() })
    };
    for filter in ["stage=IV", "stage!=IV", "age>89"] {
        assert_eq!(subset(filter), subset("age>200"));
    }
    assert!(subset("age>200").contains("the subset must have"));
    assert!(subset("died=0").contains("rows have an event"));
    assert!(subset("stage!=II").contains("a category of 'stage'"));
    let in_subset = |variables: &str, filter: &str| {
        let filters = vec![crate::parse::filter(filter).unwrap()];
        let design = Design { filters, ..design(Family::Linear, variables) };
        round(&Newton::new(design, 0.0).unwrap().model(), &[&csv], Digits::Masked, 0.0)
    };
    assert!(in_subset("age died", "died=0").unwrap_err().for_others().contains("of 'died'"));
    // Unused categories do not raise the size that a subset needs.
    let mut wide = design(Family::Linear, "age");
    wide.features.push("t=1,2,3,4,5,6,7,a,b,c,d,e,f,g".parse().unwrap());
    wide.filters.push(crate::parse::filter("died=1").unwrap());
    assert!(round(&wide.encode(&[0.0; 14]), &[&csv], Digits::Masked, 0.0).is_ok());
    let mut crossed = design(Family::Linear, "age died stage=I,II,III,IV");
    crossed.merge(&"stage=III,IV".parse().unwrap()).unwrap();
    crossed.interact("died:stage").unwrap();
    let refusal = fit_sites(crossed, 0.0, &[hospital(100, 6).as_str(); 3]).unwrap_err();
    assert!(refusal.for_others().contains("a combination of 'died' and 'stage'"));
}

#[test]
fn one_censored_row_with_a_negligible_hazard_does_not_block_a_fit() {
    let model = design(Family::Cox, "died age t").encode(&[-0.01]);
    let csv = hospital(100, 100) + "9000,0,7,I\n";
    assert!(round(&model, &[csv], Digits::Masked, 0.0).is_ok());
    let first = hospital(100, 100).replacen('\n', "\n999999,0,7,I\n", 1);
    assert!(round(&model, &[first], Digits::Masked, 0.0).is_ok());
}

#[test]
fn no_coefficient_takes_a_site_out_of_a_sum() {
    let design = design(Family::Linear, "age died");
    let ask =
        |intercept| round(&design.encode(&[intercept, 0.0]), &hospitals(), Digits::Masked, 1.0);
    for intercept in [-1e29, f64::INFINITY, f64::NAN] {
        assert!(Design::decode(&design.encode(&[intercept, 0.0])).is_err());
    }
    // With the second intercept, only the third site's deviance is out of range.
    assert_close(Sums::of_total(&design, &ask(-1e13).unwrap()).unwrap().score[1], 238e13);
    assert!(matches!(ask(-2e14), Err(Error::Extreme)));
}

#[test]
fn even_the_most_lenient_site_refuses_to_put_its_weight_on_a_few_rows() {
    for (family, variables, coefficients) in [
        (Family::Logistic, "died age", &[-894.0, 10.0][..]),
        (Family::Logistic, "died age", &[-40.0, 0.2]),
        (Family::Poisson, "died age t", &[-447.0, 5.0]),
        (Family::Poisson, "died age t", &[0.0, 0.3]),
        (Family::Poisson, "died age t", &[-60.0, 0.3]),
        (Family::Poisson, "died age t", &[800.0, 0.0]),
        (Family::Cox, "died age t", &[1.0]),
        (Family::Cox, "died age t", &[-1e6]),
    ] {
        let model = design(family, variables).encode(coefficients);
        let total = round(&model, &[hospital(100, 40)], Digits::Masked, 1.0);
        assert!(matches!(total, Err(Error::Extreme)), "{family:?} {coefficients:?}");
    }
}

#[test]
fn masked_digits_hide_how_the_rows_are_divided_among_the_sites() {
    let design = design(Family::Linear, "y");
    let total = |rows: [usize; 3], digits| {
        let sites = rows.map(|rows| table(&[("0,0", rows)]));
        round(&design.encode(&[-0.005]), &sites, digits, 0.0).unwrap()
    };
    let divisions = [[40, 82, 116], [79, 79, 80]];
    // The whole part of the score counts the sites with over 100 rows.
    let whole_part = |rows| total(rows, Digits::Plain).values(20).unwrap()[13];
    assert_eq!(divisions.map(whole_part), [1, 0]);
    let [one, other] = divisions.map(|rows| total(rows, Digits::Masked));
    let score = |total: &Total| Sums::of_total(&design, total).unwrap().score[0];
    assert_eq!(score(&one), score(&other));
    assert_close(score(&one), score(&total(divisions[0], Digits::Plain)));
    let again = [0, 1].map(|_| total(divisions[0], Digits::Masked));
    assert!((0..40).all(|at| again.iter().any(|next| next.counters[at] != one.counters[at])));
}

#[test]
fn a_design_without_new_options_keeps_its_released_encoding() {
    let outcome = serde_json::json!({ "column": "y", "categories": [] });
    let released = serde_json::json!({ "family": "linear", "outcome": outcome, "features": [] });
    assert_eq!(serde_json::json!(design(Family::Linear, "y")), released);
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
fn a_round_with_a_drifting_coefficient_is_no_result() {
    let design = design(Family::Logistic, "y x");
    let csv = table(&[("0,0", 50), ("1,0", 50), ("1,1", 10)]);
    let total = round(&design.encode(&[0.0, 27.0]), &[csv], Digits::Masked, 1.0).unwrap();
    let refusal = Newton::new(design, 0.0).unwrap().conclude(vec![0.0, 27.0], &total).unwrap_err();
    assert!(refusal.for_others().contains("had not converged"));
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
        ("y x", table(&[("0,", 5), ("1,NA", 5)]), "'x' has no values"),
        ("y x=1,2,3", separated.clone(), "'x=3' has no rows"),
        ("y x=0,1,2", separated.clone(), "the reference '0' has no rows"),
        ("y=2 x", separated.clone(), "how this site writes the event"),
        ("y=1 x", table(&[("0,1", 2), ("1,1", 9)]), "No site can approve fewer than 3"),
        ("y=a x", table(&[("a,1", 5), ("A,1", 5)]), "only in case"),
        ("y=0,1,2 x", separated.clone(), "--outcome y=VALUE"),
        ("y=0,1 x", mixed("777,2", 5), "--outcome y=VALUE"),
        ("y x", mixed("x777,2", 5), "--outcome y=VALUE"),
        ("y x=1,2", mixed("1,2", 1), "rows; leave out that column"),
        ("y z", separated.clone(), "no column 'z'"),
        ("y y", separated.clone(), "twice"),
    ] {
        let refusal = fit(Family::Logistic, variables, 0.0, &csv).unwrap_err().for_others();
        assert!(refusal.contains(cause) && !refusal.contains("777"), "{cause}: {refusal}");
    }
    assert_eq!(fit(Family::Logistic, "y x", 1.0, &separated).unwrap().coefficients[1].low, None);
}

#[test]
fn a_refusal_does_not_tell_whether_one_row_has_the_event() {
    let csv = table(&[("flu,1", 9), ("HIV,1", 1)]);
    let refusal = |outcome| fit(Family::Logistic, outcome, 0.0, &csv).unwrap_err().for_others();
    assert_eq!(refusal("y=hIV"), refusal("y=pox"));
    assert_eq!(refusal("y=HIV"), refusal("y=pox"));
}

#[test]
fn a_refusal_does_not_depend_on_the_order_of_rows() {
    let refusal = |csv| fit(Family::Linear, "x=a,b y=a,b", 0.0, csv).unwrap_err().for_others();
    assert_eq!(refusal("y,x\na,c\nc,a\n"), refusal("y,x\nc,a\na,c\n"));
}

#[test]
fn a_nearly_certain_outcome_keeps_its_residual() {
    let design = design(Family::Logistic, "y");
    for (row, sign) in [("1,1", 1.0), ("0,1", -1.0)] {
        let csv = table(&[(row, 20)]);
        let total = round(&design.encode(&[sign * 40.0]), &[csv], Digits::Masked, 0.0).unwrap();
        let sums = Sums::of_total(&design, &total).unwrap();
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
    for loss in [1e31, f64::INFINITY, f64::NEG_INFINITY] {
        assert!(update(&model, [5.0, loss, 0.0, 0.0]).is_err());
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
