//! Describes a question in a report. Its table does not show filters, bounds or epsilon.

use crate::text;
use protocol::datasets::{
    Question,
    question::{Axis, Bins, BoundedColumn, Decimal, RowFilter, Statistic},
};

pub(super) fn facts(question: &Question) -> Vec<(&'static str, String)> {
    let query = match question {
        Question::Statistics { query, .. } => query,
        Question::Training(round) => {
            let asked = format!(
                "round {} of {}, from the model {}",
                round.number, round.learner, round.model
            );
            return vec![("Question", asked)];
        }
    };
    let mut asked: Vec<_> = query.statistics.iter().map(statistic).collect();
    asked.extend(query.group.iter().map(|group| format!("grouped by {}", axis(group))));
    let mut rows = vec![("Question", asked.join("; "))];
    rows.extend(query.filters.iter().map(|it| ("Where", filter(it))));
    rows.push((
        "Noise",
        query.epsilon.map_or("none".into(), |epsilon| format!("for epsilon {epsilon}")),
    ));
    rows.extend(query.min_total.map(|min| ("Cells", format!("at least {min} rows in the total"))));
    rows.iter().map(|(label, line)| (*label, text::escape(line).into_owned())).collect()
}

pub fn statistic(statistic: &Statistic) -> String {
    let bounded = |name, of: &BoundedColumn| {
        format!("{name} of {}, clipped to {}..{}", of.column, of.low, of.high)
    };
    match statistic {
        Statistic::Count => "count".into(),
        Statistic::Sum(of) => bounded("sum", of),
        Statistic::Mean(of) => bounded("mean", of),
        Statistic::Variance(of) => bounded("variance", of),
        Statistic::Summary(of) => bounded("mean and SD", of),
        Statistic::Clipped(of) => format!("count of {} outside {}..{}", of.column, of.low, of.high),
        Statistic::Proportions(of) => format!("proportions of {}", axis(of)),
        Statistic::Median(of) => format!("quartiles of {}", bins(of)),
        Statistic::Histogram(of) => format!("histogram of {}", axis(of)),
        Statistic::CrossTable { rows, columns } => {
            format!("cross table of {} and {}", axis(rows), axis(columns))
        }
        Statistic::Quantiles { bins: of, levels } => {
            format!("quantiles {} of {}", numbers(levels), bins(of))
        }
        Statistic::Survival { time, event } | Statistic::KaplanMeier { time, event } => format!(
            "survival over {} until {} = {}",
            bins(time),
            event.column,
            event.values.join(" or ")
        ),
    }
}

fn axis(axis: &Axis) -> String {
    match axis {
        Axis::Categories(of) => format!("{} ({})", of.column, of.values.join(", ")),
        Axis::Bins(of) => bins(of),
    }
}

fn bins(bins: &Bins) -> String {
    match even_steps(bins) {
        Some([low, high, step]) => {
            format!("{} from {low} to {high} in steps of {step}", bins.column)
        }
        None => format!("{} with the edges {}", bins.column, numbers(&bins.edges)),
    }
}

/// The bounds and the step of bins such as `days:0..730/7`, whose last one may be shorter. The edge
/// of [`Bins::with_step_at_start`] does not count.
pub fn even_steps(bins: &Bins) -> Option<[Decimal; 3]> {
    let width = |pair: &[Decimal]| pair[1].millionths() - pair[0].millionths();
    let widths: Vec<_> = bins.edges.windows(2).map(width).collect();
    let first = usize::from(matches!(widths[..], [1, 2..=i64::MAX, ..]));
    let (last, others) = widths[first..].split_last()?;
    let step = widths[first];
    let is_even = *last <= step && others.iter().all(|width| *width == step);
    is_even.then(|| [bins.edges[first], bins.edges[bins.cells()], Decimal::from_millionths(step)])
}

fn numbers(numbers: &[Decimal]) -> String {
    numbers.iter().map(Decimal::to_string).collect::<Vec<_>>().join(", ")
}

pub fn filter(filter: &RowFilter) -> String {
    match filter {
        RowFilter::OneOf(it) => format!("{} = {}", it.column, it.values.join(" or ")),
        RowFilter::NoneOf(it) => format!("{} is not {}", it.column, it.values.join(" or ")),
        RowFilter::Below { column, limit } => format!("{column} < {limit}"),
        RowFilter::AtMost { column, limit } => format!("{column} <= {limit}"),
        RowFilter::AtLeast { column, limit } => format!("{column} >= {limit}"),
        RowFilter::Above { column, limit } => format!("{column} > {limit}"),
        RowFilter::Since { column, date } => format!("{column} >= {date}"),
        RowFilter::Before { column, date } => format!("{column} < {date}"),
    }
}
