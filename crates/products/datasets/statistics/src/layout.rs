//! Lays out the counters of a query, and divides its epsilon among them.
//!
//! Two tables are neighbours if one has one more row. Each distinct measure gets an equal part of
//! epsilon. Groups cost nothing, because a row belongs to at most one.

use crate::{
    Error,
    measure::{Amount, Grid, Measure},
    selector::positions,
};
use offline::{text::shell_quote, verify::query_text::even_steps};
use protocol::datasets::question::{Axis, Decimal, Query, Statistic};
use secure_sum::{Counter, Scale};

/// With these, a counter stays below 2⁶⁰.
const SHARED: Limits = Limits { counters: 16_000, rows: 100_000_000, steps: 10_000_000_000 };
/// Decrypting an encrypted total takes a search, so its counters are coarser.
const CHECKED: Limits = Limits { counters: 1000, rows: 10_000_000, steps: 10_000 };
/// The limit of shared counters if they all count rows, which takes fewer bits than an amount.
const MAX_COUNTS: usize = 36_000;

/// Statistics can share counters, so the work for their estimates has a limit of its own.
const MAX_ESTIMATE_INPUTS: usize = 200_000;

struct Limits {
    counters: usize,
    /// Of one site.
    rows: u64,
    steps: u64,
}

/// The counters of a query: for each group, those of each measure.
#[derive(Clone, Debug)]
pub struct Layout {
    pub(crate) query: Query,
    pub(crate) parts: Vec<Part>,
    /// For each statistic, the positions of its parts.
    pub(crate) inputs: Vec<Vec<usize>>,
    pub(crate) groups: usize,
    /// The number of counters in each group.
    pub(crate) width: usize,
    pub(crate) max_rows: u64,
    pub(crate) merged_rows: u64,
}

/// A measure, and its place among the counters of a group.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) measure: Measure,
    pub(crate) grid: Grid,
    pub(crate) start: usize,
    pub(crate) width: usize,
}

impl Layout {
    /// `checked` says whether the counters will be encrypted rather than shared.
    ///
    /// # Errors
    /// If the query is invalid, or too large.
    pub fn new(query: &Query, checked: bool) -> Result<Self, Error> {
        query.check()?;
        let limits = if checked { CHECKED } else { SHARED };
        let (mut parts, mut start) = (Vec::<Part>::new(), 0);
        let mut place = |measure: Measure| {
            parts.iter().position(|part| part.measure == measure).unwrap_or_else(|| {
                let width = measure.width(query.epsilon.is_some());
                parts.push(Part { grid: measure.grid(limits.steps), measure, start, width });
                start += width;
                parts.len() - 1
            })
        };
        let measures = query.statistics.iter().map(Measure::needed_by);
        let inputs: Vec<Vec<_>> =
            measures.map(|needed| needed.into_iter().map(&mut place).collect()).collect();
        for statistic in query.statistics.iter().filter(|_| query.min_total.is_some()) {
            // A sum does not show how many rows it has.
            if let Statistic::Sum(of) = statistic {
                place(Measure::Amount(Amount::Distance, of.clone()));
            }
        }
        let groups = query.group.as_ref().map_or(1, Axis::cells);
        let needed = groups.saturating_mul(start);
        let only_counts = !checked && parts.iter().all(|part| part.grid.steps == 1);
        let max = if only_counts { MAX_COUNTS } else { limits.counters };
        if needed > max {
            let mut advice = "ask for fewer bins, groups or statistics".to_string();
            if let Some(bins) = wider_steps(&parts, start - max / groups) {
                advice += &format!(". {bins} fits, but rounds values to that step");
            }
            if start <= max {
                advice +=
                    &format!(". With your step, ask for {} of the groups at a time", max / start);
            }
            return Err(Error::TooLarge { needed, max, advice });
        }
        let counters_read = |(statistic, inputs): (&Statistic, &Vec<usize>)| {
            let counters: usize = inputs.iter().map(|at| parts[*at].width).sum();
            match statistic {
                Statistic::Quantiles { levels, .. } => counters * levels.len(),
                _ => counters,
            }
        };
        let read: usize = query.statistics.iter().zip(&inputs).map(counters_read).sum();
        if groups.saturating_mul(read) > MAX_ESTIMATE_INPUTS {
            return Err(Error::TooManyEstimates);
        }
        let layout = Self {
            query: query.clone(),
            parts,
            inputs,
            groups,
            width: start,
            max_rows: limits.rows,
            merged_rows: 0,
        };
        layout.axes().try_for_each(check_distinct)?;
        Ok(layout)
    }

    /// Lets a site merge cells up to its own `min_total`. The query's number must not decide that,
    /// because by varying it an asker could find one site's counts.
    #[must_use]
    pub fn merging(self, min_total: Option<u32>) -> Self {
        Self { merged_rows: min_total.unwrap_or(0).into(), ..self }
    }

    pub fn epsilon(&self) -> Option<Decimal> {
        self.query.epsilon
    }

    pub(crate) fn axes(&self) -> impl Iterator<Item = &Axis> {
        let axes = self.parts.iter().flat_map(|part| match &part.measure {
            Measure::Histogram(axis) => vec![axis],
            Measure::CrossTable(rows, columns) => vec![rows, columns],
            _ => Vec::new(),
        });
        self.query.group.iter().chain(axes)
    }

    /// The bound and the noise of each counter.
    pub fn counters(&self) -> Vec<Counter> {
        let counters = |part: &Part| {
            let counter = Counter { max: self.max_rows * part.grid.steps, noise: self.noise(part) };
            std::iter::repeat_n(counter, part.width)
        };
        self.parts.iter().flat_map(counters).collect::<Vec<_>>().repeat(self.groups)
    }

    /// The sensitivity of a part, divided by its part of epsilon.
    pub(crate) fn noise(&self, part: &Part) -> Option<Scale> {
        self.query.epsilon.map(|epsilon| Scale {
            numerator: u128::from(part.grid.steps)
                * self.parts.len() as u128
                * Decimal::SCALE as u128,
            denominator: epsilon.millionths().unsigned_abs().into(),
        })
    }
}

/// The bins of the largest part, with the first multiple of their step that saves `excess` counters.
fn wider_steps(parts: &[Part], excess: usize) -> Option<String> {
    let (bins, counters_per_bin) = match &parts.iter().max_by_key(|part| part.width)?.measure {
        Measure::Survival(bins, _) | Measure::Curve(bins, _) => (bins, 2),
        Measure::Values(bins) | Measure::Histogram(Axis::Bins(bins)) => (bins, 1),
        _ => return None,
    };
    let [low, high, step] = even_steps(bins)?;
    let steps = bins.edges.iter().filter(|edge| **edge > low).count();
    let allowed = steps.checked_sub(excess.div_ceil(counters_per_bin)).filter(|left| *left > 0)?;
    let step = Decimal::from_millionths(step.millionths() * steps.div_ceil(allowed) as i64);
    Some(shell_quote(&format!("{}:{low}..{high}/{step}", bins.column)))
}

fn check_distinct(axis: &Axis) -> Result<(), Error> {
    let Axis::Categories(categories) = axis else { return Ok(()) };
    match positions(categories).windows(2).find(|pair| pair[0].0 == pair[1].0) {
        None => Ok(()),
        Some(pair) => Err(Error::RepeatedCategory {
            column: categories.column.clone(),
            value: categories.values[pair[1].1].clone(),
        }),
    }
}
