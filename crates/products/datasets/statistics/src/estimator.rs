//! Turns the totals of all sites into estimates with intervals.

use crate::{
    ALL_GROUPS, Error, Estimate, Estimates, Layout,
    comparison::{self, MERGED},
    formula::Formula,
    kaplan_meier,
    layout::Part,
    measure::{Amount, MILLION, Measure, float},
    selector::edges,
    simulation::{intervals, noise_sample},
};
use protocol::datasets::question::{Axis, Bins, Decimal, RowFilter, Statistic};
use secure_sum::interval95;
use std::{cell::OnceCell, iter::repeat_n};

/// An exact answer shows its rounding if that exceeds this share of the value.
const VISIBLE_ROUNDING: f64 = 1e-6;
/// Events are told from zero if they exceed this many standard deviations of their noise.
const EVENT_DEVIATIONS: f64 = 3.0;

pub(crate) struct Estimator<'a> {
    pub(crate) layout: &'a Layout,
    sites: usize,
    aggregators: usize,
    /// For each part, the [`Layout::margin`] and a sample of the noise.
    margins: Vec<Option<f64>>,
    samples: Vec<OnceCell<Vec<f64>>>,
}

impl Layout {
    /// `totals` are the sums over `sites`, with the noise of all `aggregators`.
    ///
    /// # Errors
    /// If the number of totals is wrong, or a cell is below the query's `min_total`.
    pub fn estimate(
        &self,
        totals: &[i128],
        sites: usize,
        aggregators: usize,
    ) -> Result<Estimates, Error> {
        let expected = self.groups * self.width;
        if totals.len() != expected {
            return Err(Error::WrongLength { got: totals.len(), expected });
        }
        self.check_totals(totals)?;
        let margins = self.parts.iter().map(|part| self.margin(part, aggregators)).collect();
        let samples = vec![OnceCell::new(); self.parts.len()];
        let estimator = Estimator { layout: self, sites, aggregators, margins, samples };
        let groups = self.query.group.as_ref().map_or(vec![String::new()], labels);
        let mut rows = Vec::new();
        for (statistic, inputs) in self.query.statistics.iter().zip(&self.inputs) {
            let of_group = |totals: &[i128]| -> Vec<f64> {
                let parts = inputs.iter().map(|at| &self.parts[*at]);
                let totals = parts.flat_map(|part| &totals[part.start..][..part.width]);
                totals.map(|total| *total as f64).collect()
            };
            let totals: Vec<_> = totals.chunks(self.width).map(of_group).collect();
            let totals: Vec<_> = totals.iter().map(Vec::as_slice).collect();
            rows.extend(estimator.compare(statistic, inputs, &groups, &totals));
        }
        let mut notes = self.notes(&rows);
        for (group, totals) in groups.iter().zip(totals.chunks(self.width)) {
            let has_curve = self
                .parts
                .iter()
                .any(|part| matches!(part.measure, Measure::Survival(..) | Measure::Curve(..)));
            if has_curve && self.query.epsilon.is_none() && totals.iter().all(|total| *total == 0) {
                let place = if group.is_empty() { "" } else { " in the group " };
                notes.push(format!("There are no rows{place}{group}."));
            }
        }
        for part in &self.parts {
            notes.extend(self.no_events_note(part, totals, &groups, aggregators));
        }
        Ok(Estimates { notes, rows })
    }

    /// Sentences on the noise to expect, before any budget is spent.
    pub fn accuracy(&self, aggregators: usize) -> Vec<String> {
        let sentence = |part: &Part| {
            let (margin, of) = (self.margin(part, aggregators)?, part.measure.subject());
            let amount = margin * part.grid.unit as f64 / MILLION;
            let (what, margin, unit) = match part.measure {
                Measure::Rows => (of, margin, ""),
                Measure::Amount(Amount::Signed, _) => (format!("the sum of {of}"), amount, ""),
                Measure::Amount(Amount::Distance, _) => {
                    (format!("the mean of {of}"), amount / 2.0, " divided by the number of rows")
                }
                Measure::Amount(Amount::Square, _) => (
                    format!("the variance of {of}"),
                    amount / MILLION,
                    " divided by the number of rows",
                ),
                _ => (format!("each count of {of}"), margin, ""),
            };
            let places = if margin > 0.0 && margin < 1.0 { 6 } else { 0 };
            Some(format!("The noise in {what} will be within about ±{margin:.places$}{unit}."))
        };
        self.parts.iter().filter_map(sentence).collect()
    }

    /// Half of the noise's 95% interval, in units: for one count, or for all counters of an amount.
    fn margin(&self, part: &Part, aggregators: usize) -> Option<f64> {
        let counters = if matches!(part.measure, Measure::Amount(..)) { part.width } else { 1 };
        let margin = interval95(self.noise(part)?, counters * aggregators);
        // Four digits are enough, and the last ones of a long margin may differ between machines.
        Some(margin.next_multiple_of(10_u128.pow(margin.max(1000).ilog10() - 3)) as f64)
    }

    /// Warns of survival curves that may have no events. It reads only the released totals, so it
    /// costs no budget.
    fn no_events_note(
        &self,
        part: &Part,
        totals: &[i128],
        groups: &[String],
        aggregators: usize,
    ) -> Option<String> {
        let (Measure::Survival(time, event) | Measure::Curve(time, event)) = &part.measure else {
            return None;
        };
        let noise = self.noise(part);
        let scale = noise.as_ref().map_or(0.0, |it| it.numerator as f64 / it.denominator as f64);
        // One sample of the noise has a variance of at most twice its squared scale.
        let deviation = scale * (2.0 * (time.cells() * aggregators) as f64).sqrt();
        let mut doubtful: Vec<&str> = Vec::new();
        for (group, totals) in groups.iter().zip(totals.chunks(self.width)) {
            let counters = &totals[part.start..][..2 * time.cells()];
            let events: f64 = counters.iter().step_by(2).map(|total| *total as f64).sum();
            let is_empty = noise.is_none()
                && totals[part.start..][..part.width].iter().all(|total| *total == 0);
            if !is_empty && events <= EVENT_DEVIATIONS * deviation {
                doubtful.push(group.as_str());
            }
        }
        let place = match doubtful.len() {
            0 => return None,
            count if count == groups.len() => String::new(),
            1 => format!(" in the group {}", doubtful[0]),
            _ => format!(" in the groups {}", doubtful.join("; ")),
        };
        let finding = match noise {
            Some(_) => "cannot be told from zero, so a fall of the curve may be only noise",
            None => "is zero",
        };
        let (column, values) = (&event.column, event.values.join(","));
        Some(format!(
            "The number of events ({column}={values}){place} {finding}. Check that the sites \
             write the event this way, and that its times lie within the bins."
        ))
    }

    fn notes(&self, rows: &[Estimate]) -> Vec<String> {
        let has = |names: &[&str]| rows.iter().any(|row| names.contains(&row.statistic.as_str()));
        let is_noisy = self.query.epsilon.is_some();
        let lists_values =
            |it: &RowFilter| matches!(it, RowFilter::OneOf(_) | RowFilter::NoneOf(_));
        let matches_text = has(&["survival"])
            || self.query.filters.iter().any(lists_values)
            || matches!(self.query.group, Some(Axis::Categories(_)));
        let is_rounded = |row: &Estimate| {
            row.low.is_some() && !["survival", "median"].contains(&row.statistic.as_str())
        };
        [
            (is_noisy, "The 95% intervals cover the added noise, and not the sampling error."),
            (!is_noisy && rows.iter().any(is_rounded), "Sites round their sums; low and high in result.csv bound that error. Narrower bounds reduce it, and --checked increases it."),
            (has(&["sum", "mean", "variance"]), "Missing values are left out, and values outside their bounds are clipped."),
            (is_noisy && matches_text, "Categories must match exactly, including case, so NA does not match an empty cell. --histogram counts other spellings as (other)."),
            (has(&["quantile"]), "A quantile is interpolated, so it may be off by up to one bin. One outside the bins is shown as the nearest edge. For whole numbers, use --median."),
            (is_noisy && has(&["q1"]), "For quartiles, each value is rounded to the nearest step within its bounds."),
            (has(&[MERGED]), "Sites merged small cells, so curves, their intervals and quartiles are approximate, and have no test. For a p-value, use wider steps or a regression."),
            (has(&["outlasting"]), "Some times exceed the upper bound. The curves and the test censor them there."),
            (has(&["survival"]) && !has(&["at risk"]), "Times are rounded up to the next step. Steps wider than the recorded unit make the curve too high."),
        ]
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, note)| String::from(note))
        .chain(rows.iter().filter_map(chi_square_note))
        .chain(rows.split_inclusive(|row| row.statistic == "median").flat_map(kaplan_meier::notes))
        .collect()
    }
}

impl Estimator<'_> {
    /// `totals` has one group's counters for the parts at `inputs`.
    pub(crate) fn statistic(
        &self,
        statistic: &Statistic,
        inputs: &[usize],
        totals: &[f64],
    ) -> Vec<Estimate> {
        let grid = |input: usize| self.layout.parts[inputs[input]].grid;
        let margin = self.margins[inputs[0]];
        let counts = || totals.iter().map(|total| count(*total, margin)).collect();
        let derive = |formula| self.derive(&formula, inputs, totals);
        let texts = |numbers: &[Decimal]| numbers.iter().map(Decimal::to_string).collect();
        let (name, column, cells, mut rows): (_, _, Vec<String>, Vec<_>) = match statistic {
            Statistic::Summary(of) => return self.summary(of, inputs, totals),
            Statistic::Proportions(axis) => return self.proportions(axis, inputs, totals),
            Statistic::Median(bins) => return self.median(bins, inputs, totals),
            Statistic::Clipped(of) => return comparison::clipped(of, totals),
            Statistic::KaplanMeier { time, .. } => return comparison::curve(time, totals),
            Statistic::Count => ("count", String::new(), Vec::new(), counts()),
            Statistic::Sum(of) => {
                ("sum", of.column.clone(), Vec::new(), vec![self.sum(inputs[0], totals)])
            }
            Statistic::Mean(of) => {
                ("mean", of.column.clone(), Vec::new(), derive(Formula::Mean(of, grid(0))))
            }
            Statistic::Variance(of) => (
                "variance",
                of.column.clone(),
                Vec::new(),
                derive(Formula::Variance(of, grid(0), grid(1))),
            ),
            Statistic::Histogram(axis) => {
                let others = match axis {
                    Axis::Categories(_) => &["(other)", "(missing)"][..],
                    Axis::Bins(_) => &["(below)", "(above)", "(missing)"],
                };
                let cells = labels(axis).into_iter().chain(others.iter().map(|it| it.to_string()));
                ("histogram", axis.column().into(), cells.collect(), counts())
            }
            Statistic::CrossTable { rows, columns } => {
                let pairs =
                    |row| labels(columns).into_iter().map(move |it| format!("{row} | {it}"));
                let cells = labels(rows)
                    .into_iter()
                    .flat_map(pairs)
                    .chain(["(other)".into(), "(missing)".into()]);
                (
                    "crosstab",
                    format!("{} | {}", rows.column(), columns.column()),
                    cells.collect(),
                    counts(),
                )
            }
            Statistic::Quantiles { bins, levels } => {
                let formula = Formula::Quantiles {
                    edges: edges(bins),
                    levels: levels.iter().copied().map(float).collect(),
                };
                ("quantile", bins.column.clone(), texts(levels), derive(formula))
            }
            Statistic::Survival { time, .. } => (
                "survival",
                time.column.clone(),
                texts(&time.edges[1..]),
                never_rising(derive(Formula::Survival)),
            ),
        };
        let mut cells = cells.into_iter();
        for row in &mut rows {
            (row.statistic, row.column) = (name.into(), column.clone());
            row.cell = cells.next().unwrap_or_default();
        }
        if let Statistic::Mean(_) = statistic {
            let steps = grid(0).steps as f64;
            let n = count((totals[0] + totals[1]) / steps, margin.map(|margin| margin / steps));
            rows.push(Estimate { statistic: "n".into(), column, ..n });
        }
        rows
    }

    fn sum(&self, input: usize, totals: &[f64]) -> Estimate {
        let part = &self.layout.parts[input];
        let amount = |units: f64| units * part.grid.unit as f64 / MILLION;
        let units = totals[0] - totals.get(1).unwrap_or(&0.0);
        let margin = self.margins[input].unwrap_or(0.0) + self.rounding(input) * part.width as f64;
        self.with_interval(Some(amount(units)), (amount(units - margin), amount(units + margin)))
    }

    pub(crate) fn derive(
        &self,
        formula: &Formula<'_>,
        inputs: &[usize],
        totals: &[f64],
    ) -> Vec<Estimate> {
        let samples = inputs.iter().filter_map(|at| {
            let part = &self.layout.parts[*at];
            let scale = self.layout.noise(part)?;
            let sample = self.samples[*at].get_or_init(|| noise_sample(scale, self.aggregators));
            Some(repeat_n(sample.as_slice(), part.width))
        });
        let intervals = match samples.flatten().collect::<Vec<_>>().as_slice() {
            [] => self.rounding_intervals(formula, inputs, totals),
            samples => intervals(formula, totals, samples),
        };
        let results = formula.apply(totals).into_iter().zip(intervals);
        results.map(|(value, interval)| self.with_interval(value, interval)).collect()
    }

    /// The extremes of each result if all sites rounded each pair of counters the same way.
    fn rounding_intervals(
        &self,
        formula: &Formula<'_>,
        inputs: &[usize],
        totals: &[f64],
    ) -> Vec<(f64, f64)> {
        let corners = [[-1.0, -1.0], [-1.0, 1.0], [1.0, -1.0], [1.0, 1.0]].map(|signs| {
            let mut totals = totals.to_vec();
            for ((pair, input), sign) in totals.chunks_exact_mut(2).zip(inputs).zip(signs) {
                pair[0] += sign * self.rounding(*input);
                pair[1] -= sign * self.rounding(*input);
            }
            formula.apply(&totals)
        });
        let extremes = |at: usize| {
            let results = corners.iter().filter_map(|results| results[at]);
            results.fold((f64::MAX, f64::MIN), |(low, high), it| (low.min(it), high.max(it)))
        };
        (0..corners[0].len()).map(extremes).collect()
    }

    /// The maximum number of units by which rounding moves a total.
    fn rounding(&self, input: usize) -> f64 {
        if self.layout.parts[input].grid.unit > 1 { self.sites as f64 / 2.0 } else { 0.0 }
    }

    fn with_interval(&self, value: Option<f64>, (low, high): (f64, f64)) -> Estimate {
        let is_noisy = self.layout.query.epsilon.is_some();
        let shown = value.filter(|value| is_noisy || high - low > VISIBLE_ROUNDING * value.abs());
        let (low, high) = shown.map(|value| (low.min(value), high.max(value))).unzip();
        Estimate { value, low, high, ..Estimate::default() }
    }
}

fn chi_square_note(row: &Estimate) -> Option<String> {
    let finding = match (row.statistic.as_str(), row.cell.as_str()) {
        ("chi-square", "min expected") if row.value < Some(5.0) => {
            "has an expected count below 5, so its p-value is unreliable".to_string()
        }
        ("count", "(other)" | "(below)" | "(above)")
            if row.group == ALL_GROUPS && row.value > Some(0.0) =>
        {
            format!("counts {} as a category", row.cell)
        }
        _ => return None,
    };
    Some(format!("The chi-square test of '{}' {finding}.", row.column))
}

fn count(total: f64, margin: Option<f64>) -> Estimate {
    let rows = |rows: f64| if rows > 0.0 { rows.round() } else { 0.0 };
    let (low, high) =
        margin.map(|margin| (rows(total - margin), rows(total.max(0.0) + margin))).unzip();
    Estimate { value: Some(rows(total)), low, high, ..Estimate::default() }
}

/// Replaces a curve by its running minimum, because noise can make it rise.
fn never_rising(mut curve: Vec<Estimate>) -> Vec<Estimate> {
    let mut lowest = 1.0_f64;
    for point in &mut curve {
        lowest = lowest.min(point.value.unwrap_or(lowest));
        point.value = point.value.and(Some(lowest));
        point.low = point.low.map(|low| low.min(lowest));
    }
    curve
}

pub(crate) fn labels(axis: &Axis) -> Vec<String> {
    match axis {
        Axis::Categories(categories) => categories.values.clone(),
        Axis::Bins(Bins { edges, .. }) => {
            let bracket = |high| if edges.last() == Some(&high) { ']' } else { ')' };
            edges
                .windows(2)
                .map(|bin| format!("[{}, {}{}", bin[0], bin[1], bracket(bin[1])))
                .collect()
        }
    }
}
