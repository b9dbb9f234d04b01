//! What this owner's jobs have used on the machines of others, until these have signed a bill.

use crate::{
    deliveries::price_of,
    record_file::{RecordFile, decode},
};
use accounts::Accounts;
use identity::{PublicKey, Signed, canonical};
use protocol::{
    Addition, Job, JobId, TaskIndex, Time,
    accounts::{Bill, Item, Replica},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};
use work::{JobRecord, TaskStatus};

/// The maximum number of tasks in one bill.
const BILL_TASKS: usize = 4_096;

/// Agreed replicas of one job on one node.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Usage {
    pub(crate) order: Signed<Job>,
    pub(crate) node: PublicKey,
    /// The fuel of each task. The creditor computes the statement ids, so they belong to this order.
    pub(crate) tasks: Vec<(Option<Addition>, TaskFuel)>,
}

type TaskFuel = Vec<(TaskIndex, u64)>;

impl Usage {
    /// The usage of the agreed tasks that are not `seen` yet, which this marks. A task that the
    /// home has withdrawn since may have new executors.
    pub(crate) fn of(record: &JobRecord, seen: &mut Vec<Option<u32>>) -> Vec<Self> {
        seen.resize(record.task_count() as usize, None);
        let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // Free steps of a flow go under the id of their order, which keeps them small.
        let is_priced = !price_of(record.order()).is_zero();
        for task in record.started_tasks() {
            let withdrawals = Some(record.withdrawals(task));
            if seen[task.0 as usize] != withdrawals
                && let Some(TaskStatus::Agreed(outcome) | TaskStatus::Final(outcome, _)) =
                    record.status(task)
            {
                seen[task.0 as usize] = withdrawals;
                // A lying worker must not spoil the bill for its other tasks.
                let fuel = outcome.fuel.min(record.order().payload.limits.fuel);
                for node in record.executors(task) {
                    by_node.entry(node).or_default().push((task, fuel));
                }
            }
        }
        let addition = |task| {
            record.addition_of(task).filter(|_| is_priced).map(|it| Addition { home: None, ..it })
        };
        let mut all = Vec::new();
        for (node, tasks) in by_node {
            for some in tasks.chunks(BILL_TASKS) {
                let groups = some.chunk_by(|one, next| addition(one.0) == addition(next.0));
                let tasks = groups.map(|group| (addition(group[0].0), group.to_vec())).collect();
                all.push(Self { order: record.order().clone(), node, tasks });
            }
        }
        all
    }

    fn groups(&self) -> impl Iterator<Item = (JobId, &TaskFuel)> {
        let id = self.order.payload.id();
        self.tasks
            .iter()
            .map(move |(addition, tasks)| (addition.map_or(id, |it| it.id(&id)), tasks))
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = (Replica, u64)> {
        let node = self.node;
        self.groups().flat_map(move |(job, tasks)| {
            tasks.iter().map(move |&(task, fuel)| (Replica { job, task, node }, fuel))
        })
    }

    pub(crate) fn bill(&self, creditor: PublicKey, time: Time) -> Bill {
        let tasks = self.groups().map(|(id, tasks)| (id, tasks.clone())).collect();
        let item = Item::Tasks { order: Box::new(self.order.clone()), node: self.node, tasks };
        Bill { debtor: Job::submitter(&self.order), creditor, time, item }
    }

    /// Returns whether any task is left.
    pub(crate) fn remove_billed(&mut self, accounts: &Accounts) -> bool {
        let (id, debtor, node) = (self.order.payload.id(), Job::submitter(&self.order), self.node);
        self.tasks.retain_mut(|(addition, tasks)| {
            let job = addition.map_or(id, |it| it.id(&id));
            tasks.retain(|&(task, _)| !accounts.is_billed(debtor, &Replica { job, task, node }));
            !tasks.is_empty()
        });
        !self.tasks.is_empty()
    }
}

pub(crate) struct Outbox {
    file: RecordFile,
    pub(crate) usages: Vec<Usage>,
    /// For each live job, the tasks that this process has put into the outbox.
    pub(crate) seen: BTreeMap<JobId, Vec<Option<u32>>>,
}

impl Outbox {
    pub(crate) fn open(dir: &Path, accounts: &Accounts) -> io::Result<Self> {
        let mut usages = Vec::new();
        let file = RecordFile::open(dir, "outbox.1", &mut |_, record| {
            let mut usage: Usage = decode(record)?;
            usages.extend(usage.remove_billed(accounts).then_some(usage));
            Ok(())
        })?;
        Ok(Self { file, usages, seen: BTreeMap::new() })
    }

    pub(crate) fn add(&mut self, new: Vec<Usage>) -> io::Result<()> {
        let records = |all: &[Usage]| all.iter().map(canonical::encode).collect::<Vec<_>>();
        if self.file.is_wasteful() {
            self.file.rewrite(&records(&self.usages))?;
        }
        self.file.append(&records(&new))?;
        self.usages.extend(new);
        Ok(())
    }

    pub(crate) fn nodes(&self) -> BTreeSet<PublicKey> {
        self.usages.iter().map(|usage| usage.node).collect()
    }
}
