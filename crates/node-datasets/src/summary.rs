//! Describes a plan in one line, for the log of a site's operator.

use protocol::datasets::{
    Plan, Question,
    question::{BoundedColumn, Query, RowFilter, Statistic},
};

/// Each part is cut by itself, so that many statistics cannot hide the filters.
const PART_CHARS: usize = 400;

pub(crate) fn of(plan: &Plan) -> String {
    let question = match &plan.question {
        Question::Statistics { query, .. } => of_query(query),
        Question::Training(round) => format!("round {} of {}", round.number, round.learner),
    };
    format!("{question} ({} sites)", plan.sites.len())
}

fn of_query(query: &Query) -> String {
    let part = |word: &str, items: Vec<String>, separator: &str| match items.is_empty() {
        true => String::new(),
        false => format!("{word}{}", client::text::truncate(&items.join(separator), PART_CHARS)),
    };
    let exact = if query.epsilon.is_none() { "exact " } else { "" };
    [
        part(exact, query.statistics.iter().map(of_statistic).collect(), ", "),
        part(" by ", query.group.iter().map(|axis| axis.column().into()).collect(), ""),
        part(" where ", query.filters.iter().map(of_filter).collect(), " and "),
    ]
    .concat()
}

fn of_statistic(statistic: &Statistic) -> String {
    let bounded =
        |name, of: &BoundedColumn| format!("{name} of {}:{}..{}", of.column, of.low, of.high);
    match statistic {
        Statistic::Count => "count".into(),
        Statistic::Sum(of) => bounded("sum", of),
        Statistic::Mean(of) => bounded("mean", of),
        Statistic::Variance(of) => bounded("variance", of),
        Statistic::Histogram(axis) => format!("histogram of {}", axis.column()),
        Statistic::CrossTable { rows, columns } => {
            format!("cross table of {} and {}", rows.column(), columns.column())
        }
        Statistic::Quantiles { bins, .. } => format!("quantiles of {}", bins.column),
        Statistic::Survival { time, event } => {
            format!("survival over {} until {}", time.column, event.column)
        }
    }
}

fn of_filter(filter: &RowFilter) -> String {
    let condition = match filter {
        RowFilter::OneOf(categories) => format!("={}", categories.values.join(",")),
        RowFilter::NoneOf(categories) => format!("!={}", categories.values.join(",")),
        RowFilter::Below { limit, .. } => format!("<{limit}"),
        RowFilter::AtMost { limit, .. } => format!("<={limit}"),
        RowFilter::AtLeast { limit, .. } => format!(">={limit}"),
        RowFilter::Above { limit, .. } => format!(">{limit}"),
    };
    format!("{}{condition}", filter.column())
}
