//! One row of a table: measurements, their goals, and a comparison with other software
//! or with the bare hardware.

use super::sample::Sample;
use anyhow::ensure;
use std::time::Duration;

pub(super) const COLUMNS: [&str; 5] = ["what", "Polity", "compared with", "ratio", "goal"];

/// The unit of a value, which decides how the value is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Us,
    Ms,
    PerS,
    /// Value in bytes, printed as kB or MB.
    Bytes,
    /// Value in bytes, printed as MiB.
    Memory,
    /// Value in bytes per second, printed as MB/s.
    BytesPerS,
    Percent,
    Ratio,
    Count,
}

impl Unit {
    fn text(self, value: f64) -> String {
        match self {
            Self::Us => format!("{} µs", digits(value)),
            Self::Ms if value.abs() >= 10_000.0 => format!("{} s", digits(value / 1e3)),
            Self::Ms => format!("{} ms", digits(value)),
            Self::PerS => format!("{}/s", digits(value)),
            Self::Bytes if value.abs() >= 1e6 => format!("{} MB", digits(value / 1e6)),
            Self::Bytes => format!("{} kB", digits(value / 1e3)),
            Self::BytesPerS => format!("{} MB/s", digits(value / 1e6)),
            Self::Memory => format!("{} MiB", digits(value / f64::from(1 << 20))),
            Self::Percent => format!("{}%", digits(value)),
            Self::Ratio => format!("{value:.3}"),
            Self::Count => digits(value),
        }
    }
}

/// Formats a number with three significant digits, or as a whole number with thousands separators.
fn digits(value: f64) -> String {
    if value.abs() < 9.995 {
        return format!("{value:.2}");
    }
    if value.abs() < 99.95 {
        return format!("{value:.1}");
    }
    let plain = format!("{:.0}", value.abs());
    let mut text = String::from(if value < 0.0 { "-" } else { "" });
    for (at, digit) in plain.chars().enumerate() {
        if at > 0 && (plain.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// The bound that a value should respect.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Goal {
    AtMost(f64),
    AtLeast(f64),
}

impl Goal {
    fn is_met(self, value: f64) -> bool {
        match self {
            Self::AtMost(bound) => value <= bound,
            Self::AtLeast(bound) => value >= bound,
        }
    }

    /// The bound, and whether the value meets it.
    fn verdict(self, value: f64, format: impl Fn(f64) -> String) -> String {
        let result = if self.is_met(value) { "met" } else { "**missed**" };
        match self {
            Self::AtMost(bound) => format!("≤ {}, {result}", format(bound)),
            Self::AtLeast(bound) => format!("≥ {}, {result}", format(bound)),
        }
    }
}

/// One measured value.
#[derive(Clone, Debug, PartialEq)]
struct Measurement {
    name: &'static str,
    value: f64,
    unit: Unit,
    goal: Option<Goal>,
    /// The goal for this value divided by that of the first baseline.
    ratio_goal: Option<Goal>,
}

/// One row of a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Figure {
    title: String,
    measurements: Vec<Measurement>,
    /// The same measurements of other software or of the hardware, from the same run.
    baselines: Vec<Figure>,
    notes: Vec<String>,
    /// The lowest and the highest main value of several runs.
    range: Option<(f64, f64)>,
    is_printed: bool,
}

impl Figure {
    /// A row without measurements.
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self { title: title.into(), ..Self::default() }
    }

    /// A row with one time.
    pub(crate) fn of_time(title: impl Into<String>, took: Duration) -> Self {
        Self::new(title).with_time("", took)
    }

    /// Replaces the title.
    pub(crate) fn titled(self, title: &str) -> Self {
        Self { title: title.into(), ..self }
    }

    /// Adds a measurement without a goal. The name is empty if the row has only one.
    pub(crate) fn with(mut self, name: &'static str, value: f64, unit: Unit) -> Self {
        self.measurements.push(Measurement { name, value, unit, goal: None, ratio_goal: None });
        self
    }

    pub(crate) fn with_time(self, name: &'static str, took: Duration) -> Self {
        self.with(name, took.as_secs_f64() * 1e3, Unit::Ms)
    }

    /// Adds the median and p95 of times in milliseconds.
    pub(crate) fn with_times(self, sample: &Sample) -> Self {
        self.with("p50", sample.median(), Unit::Ms).with("p95", sample.p95(), Unit::Ms)
    }

    /// Sets the goal of a measurement.
    pub(crate) fn goal(mut self, name: &str, goal: Goal) -> Self {
        for measurement in self.measurements.iter_mut().filter(|m| m.name == name) {
            measurement.goal = Some(goal);
        }
        self
    }

    /// Sets the goal for a measurement divided by that of the first baseline.
    pub(crate) fn ratio_goal(mut self, name: &str, goal: Goal) -> Self {
        for measurement in self.measurements.iter_mut().filter(|m| m.name == name) {
            measurement.ratio_goal = Some(goal);
        }
        self
    }

    /// Adds a baseline, whose measurements have the same names and units.
    pub(crate) fn compared_with(mut self, other: &Self) -> Self {
        self.baselines.push(other.clone());
        self
    }

    /// Adds a remark, which follows the title in brackets.
    pub(crate) fn note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }

    /// Takes each row from the run in which it was the median, so that both sides of its ratios come
    /// from one run, and adds the range.
    pub(super) fn medians(runs: &[Vec<Self>]) -> anyhow::Result<Vec<Self>> {
        let rows = runs.first().map_or(0, Vec::len);
        ensure!(runs.iter().all(|run| run.len() == rows), "the runs have different rows");
        Ok((0..rows).map(|row| Self::median(runs.iter().map(|run| &run[row]).collect())).collect())
    }

    fn median(mut runs: Vec<&Self>) -> Self {
        runs.sort_by(|one, other| one.main_value().total_cmp(&other.main_value()));
        let median = runs[runs.len() / 2].clone();
        let [low, .., high] = runs[..] else { return median };
        Self { range: Some((low.main_value(), high.main_value())), is_printed: false, ..median }
    }

    /// What the runs of a row are ordered by: its first ratio, or else its first measurement.
    fn main_value(&self) -> f64 {
        match self.ratios().first() {
            Some((_, ratio)) => *ratio,
            None => self.measurements.first().map_or(0.0, |first| first.value),
        }
    }

    /// The ratios that have a goal, or else the first one.
    fn ratios(&self) -> Vec<(&Measurement, f64)> {
        let theirs = self.baselines.first().map_or(&[][..], |first| &first.measurements);
        let ratios = self.measurements.iter().filter_map(|ours| {
            Some((ours, ours.value / theirs.iter().find(|m| m.name == ours.name)?.value))
        });
        let with_goal: Vec<_> = ratios.clone().filter(|(m, _)| m.ratio_goal.is_some()).collect();
        if with_goal.is_empty() { ratios.take(1).collect() } else { with_goal }
    }

    /// The cells of the row, in the order of [`COLUMNS`].
    pub(crate) fn cells(&self) -> [String; 5] {
        let mut title = self.title.clone();
        if !self.notes.is_empty() {
            title = format!("{title} ({})", self.notes.join("; "));
        }
        let mut values = self.values();
        let mut ratios = Vec::new();
        let mut goals = Vec::new();
        for (Measurement { name, ratio_goal, .. }, ratio) in self.ratios() {
            ratios.push(named(name, &digits(ratio)));
            if let Some(goal) = ratio_goal {
                let verdict = goal.verdict(ratio, |bound| bound.to_string());
                goals.push(named(name, &format!("ratio {verdict}")));
            }
        }
        for Measurement { name, value, unit, goal, .. } in &self.measurements {
            if let Some(goal) = goal {
                goals.push(named(name, &goal.verdict(*value, |bound| unit.text(bound))));
            }
        }
        if let Some((low, high)) = self.range {
            if let Some(ratio) = ratios.first_mut() {
                *ratio += &format!(" ({} to {})", digits(low), digits(high));
            } else if let Some(Measurement { unit, .. }) = self.measurements.first() {
                values[0] += &format!(" ({} to {})", unit.text(low), unit.text(high));
            }
        }
        let describe = |other: &Self| format!("{}: {}", other.title, other.values().join(", "));
        let baselines: Vec<_> = self.baselines.iter().map(describe).collect();
        [title, values.join(", "), baselines.join("; "), ratios.join(", "), goals.join("; ")]
    }

    fn values(&self) -> Vec<String> {
        self.measurements.iter().map(|m| named(m.name, &m.unit.text(m.value))).collect()
    }

    /// Prints the row, at most once. A long bench calls this as soon as a row is complete.
    pub(crate) fn printed(self) -> Self {
        if !self.is_printed {
            println!("| {} |", self.cells().join(" | "));
        }
        Self { is_printed: true, ..self }
    }
}

fn named(name: &str, text: &str) -> String {
    format!("{name} {text}").trim_start().into()
}

#[cfg(test)]
mod tests {
    use super::{Figure, Goal, Unit, digits};

    #[test]
    fn a_row_shows_comparisons_and_missed_goals() {
        let baseline = Figure::new("baseline").with("p50", 60.0, Unit::Ms);
        let figure = Figure::new("call")
            .with("p50", 45.0, Unit::Ms)
            .with("p95", 64.0, Unit::Ms)
            .ratio_goal("p50", Goal::AtMost(0.5))
            .goal("p95", Goal::AtMost(65.0))
            .compared_with(&baseline)
            .note("idle");
        let [title, measured, comparisons, ratio, goals] = figure.cells();
        assert_eq!(title, "call (idle)");
        assert_eq!(measured, "p50 45.0 ms, p95 64.0 ms");
        assert_eq!(comparisons, "baseline: p50 60.0 ms");
        assert_eq!(ratio, "p50 0.75");
        assert_eq!(goals, "p50 ratio ≤ 0.5, **missed**; p95 ≤ 65.0 ms, met");
    }

    #[test]
    fn a_row_comes_from_the_run_with_the_median_ratio() {
        let rate = |title: &str, value| Figure::new(title).with("", value, Unit::PerS);
        let runs = [(200.0, 200.0), (300.0, 100.0), (100.0, 50.0)].map(|(ours, theirs)| {
            vec![rate("a", ours).compared_with(&rate("peer", theirs)), rate("alone", ours)]
        });
        let rows = Figure::medians(&runs).expect("the runs have the same rows");
        assert_eq!(rows[0].cells(), ["a", "100/s", "peer: 50.0/s", "2.00 (1.00 to 3.00)", ""]);
        assert_eq!(rows[1].cells(), ["alone", "200/s (100/s to 300/s)", "", "", ""]);
        assert_eq!(Figure::medians(&runs[..1]).expect("one run"), runs[0]);
    }

    #[test]
    fn numbers_have_three_significant_digits() {
        let shown = [0.123, 9.99, 9.999, 99.9, 100.4, 1234.0, 1_234_567.0].map(digits);
        assert_eq!(shown, ["0.12", "9.99", "10.0", "99.9", "100", "1,234", "1,234,567"]);
        assert_eq!(Unit::Bytes.text(2048.0), "2.05 kB");
        assert_eq!(Unit::Bytes.text(4_194_304.0), "4.19 MB");
        assert_eq!(Unit::Memory.text(4_194_304.0), "4.00 MiB");
    }
}
