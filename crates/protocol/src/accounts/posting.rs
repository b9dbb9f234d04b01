//! Postings: what entries add to an account. Nodes and the verifier share this arithmetic.

use super::{Amount, Entry, Item, Sum};
use crate::{Job, JobId, TaskIndex, Time};
use identity::{Digest, PublicKey, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An entry without its proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Posting {
    pub debtor: PublicKey,
    pub creditor: PublicKey,
    pub time: Time,
    pub subject: Subject,
    /// One for each task of work, and one for any other subject.
    pub lines: Vec<Line>,
}

/// What a posting is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    Work { job: JobId, node: PublicKey, price: Amount, is_compared: bool },
    Service { name: String, calls: u64, bytes: u64, minutes: u64 },
    Settlement { reference: String },
}

/// The smallest thing that is billed or paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    pub key: LineKey,
    pub fuel: u64,
    pub amount: Amount,
}

/// Lines with equal keys count once, whichever entries have them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineKey {
    group: Group,
    /// 0 unless the line is work.
    pub task: TaskIndex,
}

/// Half of a digest, which saves memory: every step of a flow has a group of its own.
type Group = [u8; 16];

/// One run of a task on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replica {
    /// See [`crate::StatementIds`].
    pub job: JobId,
    pub task: TaskIndex,
    pub node: PublicKey,
}

/// The lines that were counted, with one bit for each task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CountedLines(BTreeMap<(Group, u32), u64>);

impl Entry {
    /// `None` for a credit, which changes no balance.
    pub fn posting(&self) -> Option<Posting> {
        let (debtor, creditor) = self.parties();
        let only_line = |content: Vec<u8>, amount| {
            let key = LineKey { group: group(debtor, creditor, &content), task: TaskIndex(0) };
            vec![Line { key, fuel: 0, amount }]
        };
        let (subject, lines) = match self {
            Self::Bill { bill, .. } => match &bill.item {
                Item::Tasks { order, node, tasks } => {
                    let tasks = tasks.iter().flat_map(|(id, tasks)| {
                        let group = group(debtor, *node, &id.0.to_bytes());
                        tasks.iter().map(move |&(task, fuel)| (LineKey { group, task }, fuel))
                    });
                    work(&order.payload, *node, tasks)
                }
                &Item::Service { ref name, calls, bytes, minutes, amount, .. } => (
                    Subject::Service { name: name.clone(), calls, bytes, minutes },
                    only_line(canonical::encode(&bill.item), amount),
                ),
            },
            Self::Recorded(recorded) => {
                let node = recorded.node;
                let tasks = recorded
                    .outcomes
                    .iter()
                    .map(|it| (Replica { job: it.job, task: it.task, node }.key(debtor), it.fuel));
                work(&recorded.part.agreements.order.payload, node, tasks)
            }
            Self::Settlement(signed) => {
                let (reference, amount) = (signed.payload.reference.clone(), signed.payload.amount);
                let lines = only_line(canonical::encode(&(&reference, amount)), amount);
                (Subject::Settlement { reference }, lines)
            }
            Self::Credit(_) => return None,
        };
        Some(Posting { debtor, creditor, time: self.time(), subject, lines })
    }
}

fn work(
    job: &Job,
    node: PublicKey,
    tasks: impl Iterator<Item = (LineKey, u64)>,
) -> (Subject, Vec<Line>) {
    let price = job.terms.price.unwrap_or_default();
    let lines = tasks.map(|(key, fuel)| Line { key, fuel, amount: price.for_fuel(fuel) }).collect();
    (Subject::Work { job: job.id(), node, price, is_compared: job.verification.k > 1 }, lines)
}

fn group(debtor: PublicKey, provider: PublicKey, content: &[u8]) -> Group {
    let digest = Digest::of("polity account line", &[&debtor.0, &provider.0, content]);
    std::array::from_fn(|at| digest.0[at])
}

impl Replica {
    /// The key of the line that bills this replica to `debtor`.
    pub fn key(&self, debtor: PublicKey) -> LineKey {
        LineKey { group: group(debtor, self.node, &self.job.0.to_bytes()), task: self.task }
    }
}

impl Posting {
    pub fn amount(&self) -> Sum {
        self.lines.iter().map(|line| line.amount).sum()
    }

    pub fn fuel(&self) -> u64 {
        self.lines.iter().fold(0, |fuel, line| fuel.saturating_add(line.fuel))
    }

    /// By how much the posting raises what the other party owes to `owner`.
    pub fn change_for(&self, owner: PublicKey) -> Sum {
        let is_payment = matches!(self.subject, Subject::Settlement { .. });
        if (self.creditor == owner) == is_payment { -self.amount() } else { self.amount() }
    }
}

impl CountedLines {
    pub fn contains(&self, key: LineKey) -> bool {
        let (word, bit) = Self::position(key);
        self.0.get(&word).is_some_and(|bits| bits & bit != 0)
    }

    /// Whether the line is new.
    pub fn insert(&mut self, key: LineKey) -> bool {
        let (word, bit) = Self::position(key);
        let bits = self.0.entry(word).or_default();
        let is_new = *bits & bit == 0;
        *bits |= bit;
        is_new
    }

    fn position(LineKey { group, task }: LineKey) -> ((Group, u32), u64) {
        ((group, task.0 / u64::BITS), 1 << (task.0 % u64::BITS))
    }
}
