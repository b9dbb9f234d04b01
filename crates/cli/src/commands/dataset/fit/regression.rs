//! Runs the rounds of a regression until it converges, and prints its coefficients.

use super::{Args, Rounds, failure, number, read_table};
use crate::{context::Context, terminal::out};
use client::{Failure, text};
use protocol::datasets::{
    question::RowFilter,
    training::{FitSettings, Learner},
};
use statistics::{
    parse,
    training::{
        self, COEFFICIENTS_FILE, DEFAULT_MIN_CELL, Design, Digits, EXTREME, Family, Newton,
        Regression, Total, Transform, UNKNOWN_DESIGN, Variable, WRONG_MODEL,
    },
};

const DEFAULT_MAX_ROUNDS: u32 = 50;
/// How often a fit shortens a step that a site finds extreme. With one outlier, the first step
/// can be too long by a factor near the number of rows.
const MAX_RETREATS: u32 = 5;
/// Midway between the strictest and the most lenient site.
const TRIAL_LENIENCY: f64 = 0.5;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Regressions")]
pub(super) struct RegressionOptions {
    /// The column to predict: a number, its event as in status=dead, or two categories with the
    /// event last, as in died=no,yes
    #[arg(long, value_name = "COLUMN")]
    pub(super) outcome: Option<Variable>,
    /// The predictors, separated by spaces: a numeric column such as age, or a categorical one with
    /// its reference first, such as stage=I,II,III
    #[arg(long, value_name = "COLUMN", num_args = 1.., requires = "outcome")]
    features: Vec<Variable>,
    /// For cox: the time until the event or the end of follow-up
    #[arg(long, value_name = "COLUMN", requires = "outcome", conflicts_with = "exposure")]
    time: Option<Variable>,
    /// For poisson: the time at risk, whose logarithm is the offset
    #[arg(long, value_name = "COLUMN", requires = "outcome")]
    exposure: Option<Variable>,
    /// Use only the rows that meet a condition, such as 'age>=65' or sex=F
    #[arg(long = "where", value_name = "CONDITION", value_parser = parse::filter, requires = "outcome")]
    filters: Vec<RowFilter>,
    /// Count some of the listed categories as one, such as stage=III,IV
    #[arg(long, value_name = "COLUMN=A,B", requires = "outcome")]
    merge: Vec<Variable>,
    /// Replace a feature or a linear outcome by its natural logarithm
    #[arg(long, value_name = "COLUMN", num_args = 1.., requires = "outcome")]
    log: Vec<String>,
    /// Like --log, but add 1 first, for columns with zeros
    #[arg(long = "log1p", value_name = "COLUMN", num_args = 1.., requires = "outcome")]
    log1p: Vec<String>,
    /// Add the product of two features, such as age:sex, or age:age for a square
    #[arg(long, value_name = "A:B", num_args = 1.., requires = "outcome")]
    interaction: Vec<String>,
    /// The ridge penalty: scikit-learn's alpha, or 1/C
    #[arg(long, value_name = "X", default_value_t = 0.0, requires = "outcome")]
    l2: f64,
}

#[derive(serde::Serialize)]
struct RegressionReport<'a> {
    #[serde(flatten)]
    regression: &'a Regression,
    design: &'a Design,
    event: Option<String>,
}

impl RegressionOptions {
    fn design(&self, family: Family) -> Result<Design, training::Error> {
        let outcome = self.outcome.clone().expect("a regression has an outcome");
        let mut design = Design::new(family, outcome, self.features.clone());
        design.time = self.time.as_ref().or(self.exposure.as_ref()).cloned();
        design.filters.clone_from(&self.filters);
        self.merge.iter().try_for_each(|group| design.merge(group))?;
        self.log.iter().try_for_each(|column| design.transform(column, Transform::Log))?;
        self.log1p.iter().try_for_each(|column| design.transform(column, Transform::Log1p))?;
        self.interaction.iter().try_for_each(|pair| design.interact(pair))?;
        Ok(design)
    }
}

pub(super) async fn fit(
    args: &Args,
    learner: Learner,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let options = &args.regression;
    let family = Family::of(learner).expect("the learner is not a script");
    let settings = FitSettings::Regression { penalty: options.l2.to_bits() };
    let mut rounds = Rounds::new(args, learner, settings, context)?;
    // A column's name may contain a comma, so this is not an error.
    if let Some(feature) = options.features.iter().find(|feature| feature.column.contains(',')) {
        rounds.say(&format!(
            "'{}' is read as one column; separate features by spaces.",
            feature.column
        ));
    }
    let design = options.design(family).map_err(failure)?;
    let mut newton = Newton::new(design.clone(), options.l2).map_err(failure)?;
    let max_rounds = args.rounds.unwrap_or(DEFAULT_MAX_ROUNDS);
    let mut digits = Digits::Masked;
    let mut retreats = 0;
    let mut round = 0;
    while round < max_rounds {
        let total = match &args.trial {
            None => rounds.total(newton.model(), design.counters(digits)).await,
            Some(path) => read_table(path, |file| {
                let table = args.codebook.source(file).open()?;
                let (design, coefficients) = Design::decode(&newton.model())?;
                let sums = design.tally(&coefficients, table, DEFAULT_MIN_CELL, TRIAL_LENIENCY)?;
                Ok(Total::of_one_site(&sums.counters(digits, || 0)))
            }),
        };
        match total {
            Ok(total) => {
                round += 1;
                if let Some(regression) = newton.step(&total).map_err(failure)? {
                    return report(&design, &regression, round, rounds);
                }
            }
            Err(refusal) if refusal.message.contains(EXTREME) && retreats < MAX_RETREATS => {
                retreats += 1;
                newton.shorten_step(0.25);
            }
            Err(refusal) if refusal.message.contains(WRONG_MODEL) && digits == Digits::Masked => {
                rounds.say("A site has an older version, so the sites cannot mask their digits.");
                digits = Digits::Plain;
            }
            Err(refusal) if refusal.message.contains(UNKNOWN_DESIGN) => {
                return Err(refusal.next(
                    "have that site update polity; version 0.3.0 needs all values of --outcome, \
                     with the event last and the others joined by --merge",
                ));
            }
            Err(failure) => return Err(failure),
        }
    }
    Err(Failure::usage(format!("the regression did not converge within --rounds {max_rounds}"))
        .next("allow more rounds, or add a penalty with --l2 1"))
}

fn report(
    design: &Design,
    regression: &Regression,
    round: u32,
    mut rounds: Rounds<'_>,
) -> Result<(), Failure> {
    let Regression { coefficients, rows, incomplete_rows, events, deviance, .. } = regression;
    if *incomplete_rows > 0 {
        let skipped = text::plural(*incomplete_rows as usize, "row");
        rounds.warn(format!("skipped {skipped} with missing values"));
    }
    let mut counts = format!("{} rows", text::format_number(*rows));
    counts.extend(events.map(|events| format!(", {} events", text::format_number(events))));
    rounds.say(&format!("Converged in {round} rounds: {counts}, deviance {}", number(*deviance)));
    let event = design.event_text();
    if let Some(event) = &event {
        rounds.say(&format!("Event: {event}"));
    }
    rounds.save(COEFFICIENTS_FILE, || regression.to_csv())?;
    rounds.report(RegressionReport { regression, design, event }, || {
        let rows: Vec<_> =
            coefficients.iter().map(|row| row.cells(row.estimates(), number)).collect();
        let table =
            out::table(&["TERM", "ESTIMATE", "STD ERROR", "95% LOW", "95% HIGH", "P"], &rows);
        let Some(ratio) = design.family.ratio() else { return table };
        let rows: Vec<_> = coefficients.iter().map(|row| row.cells(row.ratios(), number)).collect();
        let ratio = ratio.to_uppercase();
        let ratios = out::table(&["TERM", ratio.as_str(), "95% LOW", "95% HIGH"], &rows);
        format!("{}\n\n{ratios}", table.trim_end())
    })
}
