//! The reliability of nodes at each kind of work.
//!
//! A failure counts only once other nodes have completed the task, so a bad program lowers nobody.
//! Earlier versions count every failure at once, and a log must give every version the same state.
//! So these rules begin with the first [`crate::Input::Judgements`].

use crate::{
    JobRecord, Work,
    state::{TaskAttempts, fault_weight},
};
use identity::PublicKey;
use protocol::{
    JobId, Kind, TaskIndex,
    trust::{WorkCount, WorkKind},
};

/// The time in which the weight of past successes and faults halves.
const HALF_LIFE_MS: u64 = 6 * 3_600_000;

impl Work {
    /// How a node has done at each kind of work since the home first met it.
    pub fn work_counts(&self, node: &PublicKey) -> Vec<WorkCount> {
        let all = self.workers.state(node).into_iter().flat_map(|state| &state.info.by_kind);
        all.map(|(&kind, it)| WorkCount { kind, completed: it.completed, failed: it.no_result })
            .collect()
    }

    /// The weight of a failure while it is unknown whether another node does better.
    pub(crate) fn immediate_weight(&self, weight: u32) -> u32 {
        if self.judgements.is_some() { 0 } else { weight }
    }

    /// Counts the successes and failures at a task that was agreed on.
    pub(crate) fn record_work(&mut self, job: &JobId, task: TaskIndex, attempts: &TaskAttempts) {
        let Some(record) = self.jobs.get(job).filter(|_| self.judgements.is_some()) else { return };
        let replicas = record.tasks.assigned(task).iter().zip(&attempts.replicas);
        for (candidate, replica) in replicas.filter(|(_, it)| it.live || it.failed) {
            let Some(state) = self.workers.state_for(record.node(*candidate)) else { continue };
            let history = state.info.by_kind.entry(kind_of(record)).or_default();
            if replica.live {
                history.add_success();
            } else {
                history.no_result += 1;
                history.add_fault(fault_weight::NO_RESULT);
            }
        }
    }

    /// The reliability of a known node for a job, from 0 to 1,000.
    pub(crate) fn reliability(&self, record: &JobRecord, node: &PublicKey) -> Option<u32> {
        let info = &self.workers.state(node)?.info;
        let histories = info.by_kind.get(&kind_of(record)).into_iter().chain([&info.history]);
        histories.map(|history| history.factor()).min()
    }

    /// Lets a node recover even if it gets no work.
    pub(crate) fn fade_histories(&mut self) {
        let Some(judgements) = &mut self.judgements else { return };
        let halvings = self.now.since_ms(judgements.faded) / HALF_LIFE_MS;
        judgements.faded = judgements.faded.after_ms(halvings * HALF_LIFE_MS).min(self.now);
        if halvings > 0 {
            for state in self.workers.states_mut() {
                let histories = state.info.by_kind.values_mut().chain([&mut state.info.history]);
                histories.for_each(|history| history.halve(halvings));
            }
        }
    }
}

fn kind_of(record: &JobRecord) -> WorkKind {
    match record.order.payload.kind {
        _ if record.is_of_flow() => WorkKind::Flows,
        Kind::Standing => WorkKind::Calls,
        kind if kind.runs_in_box() => WorkKind::Boxes,
        _ => WorkKind::Jobs,
    }
}
