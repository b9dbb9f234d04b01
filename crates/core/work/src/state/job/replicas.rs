//! The replicas of a job's running tasks.

use super::JobRecord;
use crate::state::{CandidateIndex, Replica, TaskAttempts, TaskState, attempt_of};
use identity::PublicKey;
use protocol::{Attempt, Member, OutcomeDigest, TaskIndex};
use std::collections::BTreeSet;

impl JobRecord {
    pub(crate) fn attempts(&self, task: TaskIndex) -> Option<&TaskAttempts> {
        match &self.tasks.get(task)?.state {
            TaskState::Open(attempts) => Some(attempts),
            _ => None,
        }
    }

    /// The attempts of a running task, and the candidate of each.
    pub(crate) fn attempts_mut(
        &mut self,
        task: TaskIndex,
    ) -> Option<(&mut TaskAttempts, &mut Vec<CandidateIndex>)> {
        let record = self.tasks.get_mut(task)?;
        match &mut record.state {
            TaskState::Open(attempts) => Some((attempts, &mut record.assigned)),
            _ => None,
        }
    }

    /// The attempt of a candidate, if it ever got the task.
    pub(crate) fn attempt(&self, task: TaskIndex, candidate: CandidateIndex) -> Option<Attempt> {
        self.tasks.assigned(task).iter().position(|other| *other == candidate).map(attempt_of)
    }

    /// A node's replica of a running task.
    pub(crate) fn replica_on(&self, task: TaskIndex, node: &PublicKey) -> Option<&Replica> {
        Some(self.attempts(task)?.replica(self.attempt(task, self.candidate(node)?)?))
    }

    pub(crate) fn replica_on_mut(
        &mut self,
        task: TaskIndex,
        node: &PublicKey,
    ) -> Option<&mut Replica> {
        let attempt = self.attempt(task, self.candidate(node)?)?;
        Some(self.attempts_mut(task)?.0.replica_mut(attempt))
    }

    /// How often the home assigned a task to a candidate.
    pub(crate) fn assignment_count(&self, task: TaskIndex, candidate: CandidateIndex) -> u32 {
        let replica = |attempts: &TaskAttempts| {
            Some(attempts.replica(self.attempt(task, candidate)?).assignment_count)
        };
        self.attempts(task).and_then(replica).unwrap_or(0)
    }

    /// Whether all these replicas belong to this candidate.
    pub(crate) fn owns(
        &self,
        candidate: CandidateIndex,
        mut replicas: impl Iterator<Item = (TaskIndex, Attempt)>,
    ) -> bool {
        replicas.all(|(task, attempt)| self.attempt(task, candidate) == Some(attempt))
    }

    /// The commitments of these attempts. Adds the numbers of their batches to `batches`.
    pub(crate) fn members(
        &self,
        task: TaskIndex,
        members: &[Attempt],
        batches: &mut BTreeSet<u32>,
    ) -> Vec<Member> {
        let Some(attempts) = self.attempts(task) else { return Vec::new() };
        let assigned = self.tasks.assigned(task);
        let member = |attempt: &Attempt| {
            let (batch, hidden) = attempts.replica(*attempt).commit?;
            batches.insert(batch);
            let node = self.node(assigned[usize::from(attempt.0)]);
            Some(Member { node, attempt: *attempt, hidden })
        };
        members.iter().filter_map(member).collect()
    }

    /// The verdict on a running task whose replicas disagree.
    pub(crate) fn verdict(
        &self,
        task: TaskIndex,
        attempts: &TaskAttempts,
    ) -> Option<OutcomeDigest> {
        self.ruling(task).filter(|_| attempts.dissent)
    }

    /// How many drawn replicas a task needs now. After a verdict it needs no new ones.
    pub(crate) fn goal(&self, task: TaskIndex, attempts: &TaskAttempts) -> usize {
        if self.verdict(task, attempts).is_some() {
            return 0;
        }
        let verification = self.order.payload.verification;
        if self.order.payload.compares_native_results() {
            return attempts.parties_needed(verification.k) + attempts.overdue_count();
        }
        let wanted = (verification.k + u16::from(attempts.wants_further)).min(verification.n);
        usize::from(if attempts.dissent { verification.n } else { wanted })
    }

    /// As [`Self::goal`], but without a further replica that no candidate can run.
    pub(crate) fn minimum(&self, task: TaskIndex, attempts: &TaskAttempts) -> usize {
        let (goal, k) = (self.goal(task, attempts), self.order.payload.verification.k);
        if self.order.payload.compares_native_results() {
            return attempts.parties_needed(k);
        }
        if attempts.lacks_candidates { goal.min(k.into()) } else { goal }
    }
}
