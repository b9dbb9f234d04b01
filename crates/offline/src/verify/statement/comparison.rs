//! Compares two statements of one account: those of its two sides, or those of two periods.

use super::{ValidStatement, describe};
use crate::{exit::Exit, failure::Failure, text, verify::row};
use identity::PublicKey;
use protocol::{
    TaskIndex, Time,
    accounts::{Statement, Subject, Sum},
};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The text lists this many differences, and this many tasks of each. JSON has all.
const MAX_SHOWN: usize = 20;

/// What two statements differ in. Balances are those of the first one's writer.
#[derive(Debug)]
pub struct Comparison<'a> {
    statements: [&'a ValidStatement; 2],
    /// Both balances at the start and at the end of the time that the statements share.
    balances: Vec<(Time, [Sum; 2])>,
    differences: Vec<Discrepancy>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Mismatch {
    OnlyInFirst,
    OnlyInSecond,
    InTwoPeriods,
}

#[derive(Debug, Serialize)]
struct Discrepancy {
    cause: Mismatch,
    kind: &'static str,
    item: String,
    creditor: PublicKey,
    tasks: Vec<TaskIndex>,
    amount: Sum,
}

impl<'a> Comparison<'a> {
    pub fn new(first: &'a ValidStatement, second: &'a ValidStatement) -> Result<Self, Failure> {
        let both = [&first.statement, &second.statement];
        let [one, other] = both.map(|Statement { head, .. }| {
            (head.genesis.network(), head.owner.min(head.other), head.owner.max(head.other))
        });
        if one != other {
            return Err(Failure::usage("the statements are of different accounts")
                .next("see the network and the owners of each with: polity verify STATEMENT"));
        }
        let [one, other] = both.map(|it| it.head.period);
        let mut times = vec![one.from.max(other.from), one.until.min(other.until)];
        if !times.is_sorted() {
            times.clear();
        }
        times.dedup();
        let owner = first.statement.head.owner;
        let balances = times.into_iter().map(|at| (at, both.map(|it| balance(it, owner, at))));
        let mut differences = differences_of(both[0], both[1], Mismatch::OnlyInFirst);
        let of_second = differences_of(both[1], both[0], Mismatch::OnlyInSecond);
        differences.extend(of_second.into_iter().filter(|it| it.cause != Mismatch::InTwoPeriods));
        Ok(Self { statements: [first, second], balances: balances.collect(), differences })
    }

    fn agrees(&self) -> bool {
        self.differences.is_empty() && self.balances.iter().all(|(_, [one, other])| one == other)
    }

    pub fn exit(&self) -> Exit {
        match self.agrees() {
            false => Exit::Unverified,
            true if self.statements[0].pinned_by.is_none() => Exit::Unpinned,
            true => Exit::Success,
        }
    }

    /// The limits that belong in the headline.
    pub fn caveats(&self) -> Vec<String> {
        let [one, other] = self.statements.map(|it| it.statement.head.period);
        let of_periods = match self.balances.len() {
            0 => Some("there is a gap between the periods, so no balance was compared"),
            2 if one != other => Some("the periods differ, and only their overlap was compared"),
            _ => None,
        };
        let mut caveats: Vec<_> = self.statements.iter().flat_map(|it| it.caveats()).collect();
        caveats.extend(of_periods.map(String::from));
        let [first, second] = self.statements.map(|it| it.statement.head.owner);
        if first == second {
            caveats.push("one owner wrote both statements, so the other may disagree".into());
        }
        caveats.sort();
        caveats.dedup();
        caveats
    }

    pub fn json(&self) -> Value {
        let balances = self.balances.iter();
        let balances = balances.map(|(at, [a, b])| json!({ "at": at, "first": a, "second": b }));
        json!({
            "agree": self.agrees(), "balances": balances.collect::<Vec<_>>(),
            "differences": self.differences, "caveats": self.caveats(), "exit": self.exit().code(),
        })
    }

    pub fn text(&self) -> String {
        let mut lines = Vec::new();
        for (label, valid) in ["First", "Second"].into_iter().zip(self.statements) {
            let head = &valid.statement.head;
            let [from, until] = [head.period.from, head.period.until].map(text::format_time);
            let writer = valid.names.owner(&head.owner);
            lines.push(row(label, &format!("by {writer}, from {from} until {until}")));
        }
        for (at, balances) in &self.balances {
            let at = text::format_time(*at);
            let [one, other] = balances.map(|it| self.statements[0].balance_text(it));
            lines.push(match balances[0] == balances[1] {
                true => row("Equal", &format!("at {at} {one}")),
                false => row("DIFFERS", &format!("at {at} {one}, but by the second {other}")),
            });
        }
        lines.extend(self.differences.iter().take(MAX_SHOWN).map(|it| row("DIFFERS", &it.text())));
        if self.differences.len() > MAX_SHOWN {
            let more = self.differences.len() - MAX_SHOWN;
            lines.push(row("", &format!("and {more} more, which --json lists")));
        }
        text::escape_lines(&lines.join("\n")).into_owned()
    }
}

impl Discrepancy {
    fn text(&self) -> String {
        let Self { cause, kind, item, tasks, amount, .. } = self;
        let place = match cause {
            Mismatch::OnlyInFirst => "only in the first",
            Mismatch::OnlyInSecond => "only in the second",
            Mismatch::InTwoPeriods => "counted in two periods",
        };
        if tasks.is_empty() {
            return format!("{place}: {amount} for {kind} {item}");
        }
        let shown: Vec<_> = tasks.iter().take(MAX_SHOWN).map(ToString::to_string).collect();
        let more = if tasks.len() > MAX_SHOWN { ", …" } else { "" };
        let (count, job) = (text::plural(tasks.len(), "task"), text::short_id(item));
        format!("{place}: {amount} for {count} of job {job} ({}{more})", shown.join(", "))
    }
}

/// What the other party owes to `owner` at a time within the statement's period.
fn balance(statement: &Statement, owner: PublicKey, at: Time) -> Sum {
    let earlier = statement.postings.iter().filter(|posting| posting.time < at);
    let change: Sum = earlier.map(|posting| posting.change_for(owner)).sum();
    change + if statement.head.owner == owner { statement.opening } else { -statement.opening }
}

/// The lines of `one` that `other` should have and lacks, or has at a time outside their overlap.
fn differences_of(one: &Statement, other: &Statement, if_missing: Mismatch) -> Vec<Discrepancy> {
    let lines = other.postings.iter().flat_map(|it| it.lines.iter().map(|line| (line, it.time)));
    let others: BTreeMap<_, _> = lines.map(|(line, time)| (line.key, (line, time))).collect();
    let mut found = BTreeMap::new();
    for posting in &one.postings {
        let is_shared = other.head.period.contains(posting.time);
        let ((kind, item), creditor) = (describe(posting), posting.creditor);
        for line in &posting.lines {
            let cause = match others.get(&line.key) {
                Some((_, at)) if !is_shared || !one.head.period.contains(*at) => {
                    Mismatch::InTwoPeriods
                }
                Some((same, _)) if *same == line => continue,
                _ if is_shared => if_missing,
                _ => continue,
            };
            let (tasks, amount): &mut (Vec<_>, Sum) =
                found.entry((cause, kind, item.clone(), creditor)).or_default();
            tasks.extend(matches!(posting.subject, Subject::Work { .. }).then_some(line.key.task));
            *amount += line.amount;
        }
    }
    let differences =
        found.into_iter().map(|((cause, kind, item, creditor), (mut tasks, amount))| {
            tasks.sort();
            Discrepancy { cause, kind, item, creditor, tasks, amount }
        });
    differences.collect()
}
