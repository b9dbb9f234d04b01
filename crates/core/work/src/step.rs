//! The context of one step: the effects so far, and the jobs and nodes that need attention at its
//! end.
//!
//! The state machine collects messages while it handles an input, so that many tasks share one
//! message.

use crate::{Effect, Work};
use identity::PublicKey;
use protocol::{
    Attempt, JobEvent, JobId, Member, TaskIndex, Time, ToWorker,
    limits::{BATCH_LEAVES, MESSAGE_BYTES},
};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of replicas or tasks in one message.
const MAX_MESSAGE_TASKS: usize = 10_000;
/// Maximum size of one member of a commitment set.
const MEMBER_BYTES: usize = 128;
/// Maximum size of one commitment leaf.
const LEAF_BYTES: usize = 64;
/// The size of sets and batches at which a message is sent: half of the limit, so that one more
/// task with the largest number of batches still fits.
const SETS_BYTES: usize = MESSAGE_BYTES / 2;

type To = (PublicKey, JobId);

/// What one input has caused so far.
pub(crate) struct StepContext<'a> {
    pub(crate) now: Time,
    effects: &'a mut Vec<Effect>,
    assigns: BTreeMap<To, BTreeSet<(TaskIndex, Attempt)>>,
    sets: BTreeMap<To, BTreeSet<TaskIndex>>,
    closes: BTreeMap<To, BTreeSet<TaskIndex>>,
    /// Nodes that may have a free slot now.
    pub(crate) free_nodes: BTreeSet<PublicKey>,
    /// Jobs that may start further tasks.
    pub(crate) jobs_to_schedule: BTreeSet<JobId>,
    /// Jobs that may have agreed tasks to publish, or may be finished.
    pub(crate) changed_jobs: BTreeSet<JobId>,
}

impl<'a> StepContext<'a> {
    pub(crate) fn new(now: Time, effects: &'a mut Vec<Effect>) -> Self {
        Self {
            now,
            effects,
            assigns: BTreeMap::new(),
            sets: BTreeMap::new(),
            closes: BTreeMap::new(),
            free_nodes: BTreeSet::new(),
            jobs_to_schedule: BTreeSet::new(),
            changed_jobs: BTreeSet::new(),
        }
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(crate) fn event(&mut self, job: JobId, event: JobEvent) {
        self.effects.push(Effect::Event { job, event });
    }

    pub(crate) fn assign(&mut self, to: To, replica: (TaskIndex, Attempt)) {
        self.assigns.entry(to).or_default().insert(replica);
    }

    pub(crate) fn unassign(&mut self, to: To, replica: (TaskIndex, Attempt)) {
        self.assigns.entry(to).or_default().remove(&replica);
    }

    /// Sends the commitment set of a replica to its node at the end of the step.
    pub(crate) fn show(&mut self, to: To, task: TaskIndex) {
        self.sets.entry(to).or_default().insert(task);
    }

    pub(crate) fn close(&mut self, to: To, task: TaskIndex) {
        self.closes.entry(to).or_default().insert(task);
    }
}

impl Work {
    /// Ends a step: assigns free slots, starts tasks, publishes agreements, finishes jobs, and
    /// sends messages.
    pub(crate) fn end_step(&mut self, mut step: StepContext<'_>) {
        self.dispatch(&mut step);
        step.jobs_to_schedule.extend(self.jobs_with_earmarks());
        self.dispatch(&mut step);
        while let Some(job) = step.changed_jobs.pop_first() {
            self.publish(job, &mut step);
            self.finish(job, &mut step);
        }
        self.send_messages(step);
    }

    /// Sends the collected messages. Nodes that are not connected get theirs when they reconnect.
    pub(crate) fn send_messages(&self, step: StepContext<'_>) {
        let StepContext { effects, assigns, sets, closes, .. } = step;
        for ((to, job), replicas) in assigns {
            let Some(record) = self.jobs.get(&job).filter(|_| self.workers.is_up(&to)) else {
                continue;
            };
            let Some(drawn) = record.drawn() else { continue };
            let replicas: Vec<_> = replicas.into_iter().collect();
            let addition_of = |(task, _): &(TaskIndex, Attempt)| record.addition_of(*task);
            let together = replicas.chunk_by(|one, other| addition_of(one) == addition_of(other));
            for chunk in together.flat_map(|replicas| replicas.chunks(MAX_MESSAGE_TASKS)) {
                let message = ToWorker::Assign {
                    order: record.order.clone(),
                    drawn,
                    replicas: chunk.to_vec(),
                    addition: chunk.first().and_then(addition_of),
                };
                effects.push(Effect::Send { to, message });
            }
        }
        for ((to, job), tasks) in sets {
            for (id, tasks) in self.by_statement_id(job, tasks) {
                if self.workers.is_up(&to) {
                    let messages = self.set_messages(&to, job, id, tasks);
                    let sent = messages.into_iter().map(|message| Effect::Send { to, message });
                    effects.extend(sent);
                }
            }
        }
        for ((to, job), tasks) in closes {
            for (job, tasks) in self.by_statement_id(job, tasks) {
                let tasks: Vec<_> = tasks.into_iter().collect();
                for chunk in tasks.chunks(MAX_MESSAGE_TASKS).filter(|_| self.workers.is_up(&to)) {
                    let message = ToWorker::Close { job, tasks: chunk.to_vec() };
                    effects.push(Effect::Send { to, message });
                }
            }
        }
    }

    /// Tasks of a job by the id in the statements about them. A job that has ended keeps the id
    /// with which its node asked.
    fn by_statement_id(
        &self,
        job: JobId,
        tasks: BTreeSet<TaskIndex>,
    ) -> Vec<(JobId, BTreeSet<TaskIndex>)> {
        let Some(record) = self.jobs.get(&job).filter(|record| !record.additions.is_empty()) else {
            return vec![(job, tasks)];
        };
        let mut by_id: Vec<(JobId, BTreeSet<TaskIndex>)> = Vec::new();
        for task in tasks {
            let id = record.statement_id(task);
            match by_id.last_mut() {
                Some((last, tasks)) if *last == id => drop(tasks.insert(task)),
                _ => by_id.push((id, BTreeSet::from([task]))),
            }
        }
        by_id
    }

    /// The commitment sets for a node, in messages of bounded size.
    fn set_messages(
        &self,
        to: &PublicKey,
        job: JobId,
        id: JobId,
        tasks: BTreeSet<TaskIndex>,
    ) -> Vec<ToWorker> {
        let Some(record) = self.jobs.get(&job) else { return Vec::new() };
        let mut messages = Vec::new();
        let mut sets = Vec::new();
        let mut batches = BTreeSet::new();
        let mut bytes = 0;
        let flush = |sets: &mut Vec<_>, batches: &mut BTreeSet<u32>| ToWorker::Sets {
            job: id,
            sets: std::mem::take(sets),
            commits: std::mem::take(batches)
                .into_iter()
                .map(|number| record.commits.get(number).clone())
                .collect(),
        };
        for task in tasks {
            let Some((members, needed)) = self.set_shown_to(to, job, task) else { continue };
            let new = needed.difference(&batches).count();
            bytes += members.len() * MEMBER_BYTES + new * BATCH_LEAVES * LEAF_BYTES;
            sets.push((task, members));
            batches.extend(needed);
            if bytes >= SETS_BYTES {
                messages.push(flush(&mut sets, &mut batches));
                bytes = 0;
            }
        }
        if !sets.is_empty() {
            messages.push(flush(&mut sets, &mut batches));
        }
        messages
    }

    /// The members of the set that a node's replica of a task was shown, and the numbers of their
    /// batches.
    fn set_shown_to(
        &self,
        node: &PublicKey,
        job: JobId,
        task: TaskIndex,
    ) -> Option<(Vec<Member>, BTreeSet<u32>)> {
        let record = self.jobs.get(&job)?;
        let attempts = record.attempts(task)?;
        let attempt = record.attempt(task, record.candidate(node)?)?;
        let shown = &attempts.sets[attempts.replica(attempt).shown? as usize];
        let mut batches = BTreeSet::new();
        let members = record.members(task, &shown.attempts, &mut batches);
        Some((members, batches))
    }
}
