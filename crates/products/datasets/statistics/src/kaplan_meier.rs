//! An exact Kaplan-Meier curve, with its confidence band and median.

use crate::{Estimate, distributions::Z_95, estimates::rounded, significance::RiskSet};
use libm::{exp, log, pow};
use protocol::datasets::question::Decimal;

/// `counters` has the events and the censored rows of each time, and then the rows that outlast
/// the last time. Those are censored at it.
pub(crate) fn risk_sets(counters: &[f64]) -> Vec<RiskSet> {
    let mut at_risk: f64 = counters.iter().sum();
    let mut sets = Vec::new();
    for &[events, censored] in counters.as_chunks::<2>().0 {
        sets.push(RiskSet { at_risk, events, censored });
        at_risk -= events + censored;
    }
    if let Some(last) = sets.last_mut() {
        last.censored += at_risk;
    }
    sets
}

/// The rows for the first time and for each time at which somebody leaves, and the median.
pub(crate) fn curve(times: &[Decimal], sets: &[RiskSet]) -> Vec<Estimate> {
    let mut rows = Vec::new();
    let mut survival = 1.0;
    let mut greenwood = 0.0;
    // The first times at which the curve and the ends of its band reach one half.
    let mut medians = [None; 3];
    for (time, &RiskSet { at_risk, events, censored }) in times.iter().zip(sets) {
        if events + censored == 0.0 && !rows.is_empty() {
            continue;
        }
        survival *= 1.0 - events / at_risk;
        greenwood += events / (at_risk * (at_risk - events));
        // The interval is symmetric on the log-log scale, so it stays between 0 and 1.
        let is_inside = survival > 0.0 && survival < 1.0;
        let power = if is_inside { exp(-Z_95 * f64::sqrt(greenwood) / log(survival)) } else { 1.0 };
        let shares = [survival, pow(survival, power), pow(survival, 1.0 / power)].map(rounded);
        for (median, share) in medians.iter_mut().zip(shares) {
            if share.is_some_and(|share| share <= 0.5) {
                median.get_or_insert(crate::measure::float(*time));
            }
        }
        let cell = time.to_string();
        rows.extend([
            Estimate::new("at risk", &cell, at_risk),
            Estimate::new("events", &cell, events),
            Estimate::new("censored", &cell, censored),
            with_interval("survival", cell, shares),
        ]);
    }
    rows.push(with_interval("median", String::new(), medians));
    rows
}

/// Says where R differs from the median that ends `rows`. Receipts fix the rule for the table.
pub(crate) fn notes(rows: &[Estimate]) -> Vec<String> {
    let mut notes = Vec::new();
    let Some(median) = rows.last().filter(|row| row.statistic == "median") else { return notes };
    let steps = rows.windows(2).filter(|pair| pair[0].statistic == "censored");
    let steps: Vec<(f64, f64)> =
        steps.filter_map(|pair| pair[1].cell.parse().ok().zip(pair[1].value)).collect();
    let place = match median.group.as_str() {
        "" => String::new(),
        group => format!(" in the group {group}"),
    };
    if let Some((start, _)) = steps.iter().find(|(_, share)| *share == 0.5)
        && let Some((end, _)) = steps.iter().find(|(_, share)| *share < 0.5)
        && let Some(midpoint) = rounded(start.midpoint(*end))
    {
        notes.push(format!(
            "Survival{place} is exactly 0.5 from {start} to {end}. The median is the first of \
             these times, as in lifelines; R reports the midpoint, {midpoint}."
        ));
    }
    if let Some(high) = median.high.filter(|high| steps.contains(&(*high, 0.0))) {
        notes.push(format!(
            "The median's interval{place} ends at {high} only because the curve reaches 0 there; \
             R reports no upper limit."
        ));
    }
    notes
}

fn with_interval(statistic: &str, cell: String, [value, low, high]: [Option<f64>; 3]) -> Estimate {
    Estimate { statistic: statistic.into(), cell, value, low, high, ..Estimate::default() }
}
