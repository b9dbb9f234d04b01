//! Runs the rounds of a regression until it converges, and prints its coefficients.

use super::{Args, Rounds, failure, number, read_table};
use crate::terminal::out;
use client::{Failure, text};
use statistics::training::{
    Coefficient, DEFAULT_MIN_CELL, Design, Family, Newton, Regression, Total,
};

const DEFAULT_MAX_ROUNDS: u32 = 50;

pub(super) async fn fit(
    args: &Args,
    family: Family,
    mut rounds: Rounds<'_>,
) -> Result<(), Failure> {
    let outcome = args.outcome.clone().expect("a regression has an outcome");
    // A column's name may contain a comma, so this is not an error.
    if let Some(feature) = args.features.iter().find(|feature| feature.column.contains(',')) {
        rounds.say(&format!(
            "'{}' is read as one column; separate features by spaces.",
            feature.column
        ));
    }
    let design = Design { family, outcome, features: args.features.clone() };
    let counters = design.counters();
    let mut newton = Newton::new(design, args.l2).map_err(failure)?;
    let max_rounds = args.rounds.unwrap_or(DEFAULT_MAX_ROUNDS);
    for round in 1..=max_rounds {
        let total = match &args.trial {
            None => rounds.total(newton.model(), counters).await?,
            Some(path) => read_table(path, |file| {
                let table = tables::Reader::open(file)?;
                let (design, coefficients) = Design::decode(&newton.model())?;
                Ok(Total::of_one_site(&design.tally(&coefficients, table, DEFAULT_MIN_CELL)?))
            })?,
        };
        if let Some(regression) = newton.step(&total).map_err(failure)? {
            return report(args, &regression, round, rounds);
        }
    }
    Err(Failure::usage(format!("the regression did not converge within --rounds {max_rounds}"))
        .next("allow more rounds, or add a penalty with --l2 1"))
}

fn report(
    args: &Args,
    regression: &Regression,
    round: u32,
    mut rounds: Rounds<'_>,
) -> Result<(), Failure> {
    let Regression { coefficients, rows, incomplete_rows, deviance } = regression;
    if *incomplete_rows > 0 {
        let skipped = text::plural(*incomplete_rows as usize, "row");
        rounds.warn(format!("skipped {skipped} with missing values"));
    }
    let (rows, deviance) = (text::format_number(*rows), number(*deviance));
    rounds.say(&format!("Converged in {round} rounds: {rows} rows, deviance {deviance}"));
    rounds.report(regression, || {
        let rows: Vec<_> = coefficients.iter().map(|it| cells(it, number)).collect();
        out::table(&["TERM", "ESTIMATE", "STD ERROR", "95% LOW", "95% HIGH"], &rows)
    })?;
    args.save("coefficients.csv", || {
        let mut csv = String::from("term,estimate,std_error,low,high\n");
        for row in coefficients.iter().map(|it| cells(it, |value| value.to_string())) {
            tables::write_row(row.iter().map(String::as_str), b',', &mut csv);
        }
        csv
    })
}

fn cells(coefficient: &Coefficient, format: fn(f64) -> String) -> Vec<String> {
    let Coefficient { term, estimate, std_error, low, high } = coefficient.clone();
    let numbers =
        [Some(estimate), std_error, low, high].map(|it| it.map(format).unwrap_or_default());
    [term].into_iter().chain(numbers).collect()
}
