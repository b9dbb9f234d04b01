//! Starts the tasks of a wide sweep in groups that share both executors.
//!
//! A node signs many commitments at once, and a transaction carries each such batch whole. If the
//! tasks of a batch have different partners, they agree at different times, and many transactions
//! repeat the batch. So the home computes draws ahead, and gives tasks with the same drawn node to
//! one first replica. The draw itself stays as it is.

use crate::{
    JobRecord, Work,
    state::{CandidateIndex, Settlement},
};
use identity::PublicKey;
use protocol::{JobId, TaskIndex, Time, draw, pairs};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// Among fewer parties the tasks of a batch agree together anyway. Among more, the groups that
/// [`MAX_AHEAD`] tasks can form are too small to pay for the draws.
const PARTIES: RangeInclusive<usize> = 8..=128;
const MAX_AHEAD: usize = 4_096;
/// Every node pays for every block, so the pause between a sweep's transactions grows with the nodes.
const GATHER_MS_PER_NODE: u64 = 20;
const MAX_GATHER_MS: u64 = 5_000;

/// The next waiting tasks of a job that are not earmarked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DrawnAhead {
    /// The first task whose draw is not computed yet.
    end: u32,
    /// By the first node of their draw.
    #[serde(with = "pairs")]
    by_node: BTreeMap<CandidateIndex, BTreeSet<TaskIndex>>,
}

/// A node that can only take tasks from the groups of others. Only its load decides which task it
/// gets, because a grouped job ignores where its inputs are.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Taker {
    Idle,
    Busy,
}

impl Work {
    /// Whether the log contains [`crate::Input::WideSweeps`].
    pub fn has_wide_sweep_rules(&self) -> bool {
        self.wide_sweeps
    }

    /// Begins to group the tasks of a job that was just drawn, if that can help it. Jobs with large
    /// inputs are not grouped, because locality matters more.
    pub(crate) fn begin_grouping(&mut self, job: &JobId, parties: usize) {
        let Some(record) = self.jobs.get(job) else { return };
        let order = &record.order.payload;
        let should_group = self.wide_sweeps
            && PARTIES.contains(&parties)
            && order.verification.k == 2
            && record.progress.waiting as usize > parties
            && self.is_scored(record)
            && !order.kind.accepts_tasks()
            && !order.terms.borrows
            && !order.has_checkpoints()
            && !self.locality.has_inputs(job);
        let Some(record) = self.jobs.get_mut(job) else { return };
        record.drawn_ahead =
            should_group.then(|| DrawnAhead { end: record.next, ..Default::default() });
        self.draw_ahead(job);
    }

    /// Computes draws until there are two full groups for each node.
    fn draw_ahead(&mut self, job: &JobId) {
        let Some(record) = self.jobs.get_mut(job) else { return };
        let (Some(drawn), Some(ahead)) = (&record.draw, &mut record.drawn_ahead) else { return };
        let Some(roster) = self.rosters.get(&drawn.roster) else { return };
        let wanted = MAX_AHEAD.min(2 * self.workers.slots() as usize * drawn.nodes.len());
        let missing = wanted.saturating_sub(ahead.by_node.values().map(BTreeSet::len).sum());
        for task in (ahead.end..record.tasks.count()).take(missing).map(TaskIndex) {
            ahead.end = task.0 + 1;
            let is_taken = record.tasks.get(task).is_some()
                || record.earmarked.values().any(|tasks| tasks.contains(&task));
            let first = draw::candidates(&drawn.beacon, job, task, roster).first().copied();
            if let Some(node) = first.and_then(|it| drawn.candidate(&it.node)).filter(|_| !is_taken)
            {
                ahead.by_node.entry(node).or_default().insert(task);
            }
        }
    }

    /// Earmarks the rest of a group for the node that is about to start its first task.
    ///
    /// A group takes at most half of the tasks of its drawn node. So groups shrink towards the end
    /// of a job, and long tasks leave no node with much to do while the others idle.
    pub(crate) fn earmark_group(&mut self, job: &JobId, task: TaskIndex, first: CandidateIndex) {
        let Some(record) = self.jobs.get_mut(job) else { return };
        let Some(ahead) = &mut record.drawn_ahead else { return };
        let Some(tasks) = ahead.by_node.values_mut().find(|it| it.contains(&task)) else { return };
        let size = tasks.len().div_ceil(2).min(self.workers.slots() as usize);
        tasks.remove(&task);
        for other in std::iter::from_fn(|| tasks.pop_first()).take(size - 1) {
            record.earmarked.entry(first).or_default().insert(other);
        }
        self.draw_ahead(job);
    }

    pub(crate) fn taker_of_groups(&self, record: &JobRecord, node: &PublicKey) -> Option<Taker> {
        let only_groups_wait = record.drawn_ahead.is_some()
            && record.next == record.task_count()
            && record.tasks_to_reassign.is_empty();
        let is_taker = only_groups_wait
            && !record.earmarked.contains_key(&record.candidate(node)?)
            && !self.has_its_share(record, node);
        let is_idle = || self.uncommitted(node, record).count() < self.cores(node);
        is_taker.then(|| if is_idle() { Taker::Idle } else { Taker::Busy })
    }
}

impl JobRecord {
    /// The first task of a node's next group. It comes from the drawn node with the most waiting
    /// tasks, outside the node's own party.
    pub(crate) fn start_of_group(&self, first: CandidateIndex) -> Option<TaskIndex> {
        let by_node = self.drawn_ahead.iter().flat_map(|ahead| &ahead.by_node);
        let of_others = by_node.filter(|(drawn, _)| self.party(**drawn) != self.party(first));
        of_others.map(|(_, tasks)| tasks).max_by_key(|tasks| tasks.len())?.first().copied()
    }

    /// How long a grouped job pauses after a transaction; zero for other jobs. The job does not
    /// pause while agreed tasks are left over, or when its order is about to expire.
    pub(crate) fn wide_gather_ms(&self, now: Time) -> u64 {
        let may_pause = self.drawn_ahead.is_some()
            && self.agreed.is_empty()
            && now.after_ms(2 * MAX_GATHER_MS) < self.order.payload.expires;
        let drawn = self.draw.as_ref().filter(|_| may_pause);
        drawn.map_or(0, |drawn| MAX_GATHER_MS.min(GATHER_MS_PER_NODE * drawn.nodes.len() as u64))
    }

    /// The `count` tasks that agreed first, if more wait for a transaction. Taking them by their
    /// numbers would split every group, because a group lies scattered among many.
    pub(crate) fn earliest_agreed(&self, count: usize) -> Option<BTreeMap<TaskIndex, Settlement>> {
        self.drawn_ahead.as_ref().filter(|_| self.agreed.len() > count)?;
        let mut all: Vec<_> = self.agreed.iter().take(2 * MAX_AHEAD).collect();
        all.sort_by_key(|(_, settlement)| settlement.reveals.last());
        Some(all.into_iter().take(count).map(|(task, it)| (*task, it.clone())).collect())
    }
}
