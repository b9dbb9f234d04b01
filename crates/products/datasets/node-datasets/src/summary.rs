//! Describes a plan for the log of a site's operator.

use crate::members;
use client::verify::query_text;
use protocol::{
    Roster,
    datasets::{Plan, Question, question::Query},
};

/// Each part is cut by itself, so that many statistics cannot hide the filters.
const PART_CHARS: usize = 400;

pub(crate) fn of(plan: &Plan, roster: &Roster) -> String {
    let question = match &plan.question {
        Question::Statistics { query, .. } => of_query(query),
        Question::Training(round) => format!("round {} of {}", round.number, round.learner),
    };
    let [sites, aggregators] = [&plan.sites, &plan.aggregators].map(|nodes| {
        let names: Vec<_> = nodes.iter().map(|node| members::name(roster, node)).collect();
        client::text::truncate(&names.join(", "), PART_CHARS)
    });
    format!("{question}\nsites: {sites}\naggregators: {aggregators}")
}

fn of_query(query: &Query) -> String {
    let part = |word: &str, items: Vec<String>, separator: &str| match items.is_empty() {
        true => String::new(),
        false => format!("{word}{}", client::text::truncate(&items.join(separator), PART_CHARS)),
    };
    let exact = if query.epsilon.is_none() { "exact " } else { "" };
    [
        part(exact, query.statistics.iter().map(query_text::statistic).collect(), "; "),
        part(" by ", query.group.iter().map(|axis| axis.column().into()).collect(), ""),
        part(" where ", query.filters.iter().map(query_text::filter).collect(), " and "),
    ]
    .concat()
}
