//! What users can see of a running task.

use super::job::replica_state;
use crate::{
    Work,
    lease::lease_end,
    state::{JobRecord, PendingTxState, Replica, attempt_of},
};
use identity::PublicKey;
use protocol::{JobId, ReplicaDetail, TaskIndex, Time};

/// A running task and what it waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskView {
    /// In the order of their attempts.
    pub replicas: Vec<ReplicaDetail>,
    /// Nodes that the task waits for, because they have no free slot or have just disconnected.
    pub awaited: Vec<PublicKey>,
    /// When the home asks skipped nodes again.
    pub retry: Option<Time>,
}

impl Work {
    /// The state of a running task; `None` for any other.
    pub fn task_view(&self, job: &JobId, task: TaskIndex) -> Option<TaskView> {
        let record = self.job(job)?;
        let attempts = record.attempts(task)?;
        let assigned = record.tasks.assigned(task);
        let replicas = assigned.iter().zip(&attempts.replicas).enumerate();
        let replicas = replicas.map(|(at, (candidate, replica))| {
            let node = record.node(*candidate);
            ReplicaDetail {
                attempt: attempt_of(at),
                node,
                state: replica_state(replica),
                since: Some(replica.started),
                due: replica.due.map(|due| self.lease_end_of(record, replica, &node).max(due)),
                no_result: replica.no_result,
            }
        });
        let awaited = attempts.waiting.iter().map(|candidate| record.node(*candidate));
        Some(TaskView {
            replicas: replicas.collect(),
            awaited: awaited.collect(),
            retry: attempts.retry,
        })
    }

    fn lease_end_of(&self, record: &JobRecord, replica: &Replica, node: &PublicKey) -> Time {
        let lease_ms = self.lease_ms(record, node);
        lease_end(&self.config, lease_ms, replica, self.workers.activity(node))
    }
}

impl JobRecord {
    /// When the oldest transaction that still waits for the ledger was first submitted.
    pub fn pending_since(&self) -> Option<Time> {
        let waiting = self.pending_txs.values();
        let waiting = waiting.filter(|s| matches!(s.state, PendingTxState::Sent(_)));
        waiting.map(|pending| pending.sent).min()
    }
}
