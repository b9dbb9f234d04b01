//! Replicas whose nodes have not answered for some time. The home asks these nodes for their
//! progress.

use crate::{
    Effect, Work,
    state::{Link, Replica},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{Attempt, JobId, TaskIndex, Time, ToWorker};
use std::collections::{BTreeMap, BTreeSet};

impl Work {
    /// Replicas that connected nodes were asked to run or to reveal before `until`, and about which
    /// they have not answered, sorted by node. The ids are those in the statements about them.
    pub fn unanswered(&self, until: Time) -> BTreeMap<PublicKey, Vec<(JobId, TaskIndex, Attempt)>> {
        let is_owed = |replica: &Replica| {
            let waits_for_others = replica.commit.is_some() && replica.shown.is_none();
            replica.live && replica.started < until && !waits_for_others && replica.reveal.is_none()
        };
        let mut unanswered = BTreeMap::new();
        for (node, state) in self.workers.nodes().filter(|(_, s)| s.link == Link::Up) {
            let owed = |(job, task): &(JobId, TaskIndex)| {
                let record = self.jobs.get(job)?;
                let attempt = record.attempt(*task, record.candidate(node)?)?;
                let id = record.statement_id(*task);
                is_owed(record.attempts(*task)?.replica(attempt)).then_some((id, *task, attempt))
            };
            let owed: Vec<_> = state.open_replicas.iter().filter_map(owed).collect();
            if !owed.is_empty() {
                unanswered.insert(*node, owed);
            }
        }
        unanswered
    }

    /// Nodes with replicas that they have not revealed, also while the home waits for their return.
    pub fn nodes_with_replicas(&self) -> BTreeSet<PublicKey> {
        let busy = self.workers.nodes().filter(|(_, state)| !state.open_replicas.is_empty());
        busy.map(|(node, _)| *node).collect()
    }

    /// The last messages to a node about these replicas, if they are still open, so that the leader
    /// of this home's cluster can send them again.
    pub fn messages_to_resend(
        &self,
        node: &PublicKey,
        replicas: &[(JobId, TaskIndex)],
    ) -> Vec<ToWorker> {
        let (held, mut effects) =
            (BTreeSet::from_iter(self.workers.open_replicas(node)), Vec::new());
        let mut step = StepContext::new(self.now, &mut effects);
        let replicas = replicas.iter().map(|(id, task)| (self.job_of(*id), *task));
        for replica in replicas.filter(|replica| held.contains(replica)) {
            self.resend(node, replica, &mut step);
        }
        self.send_messages(step);
        let message = |effect| match effect {
            Effect::Send { message, .. } => Some(message),
            _ => None,
        };
        effects.into_iter().filter_map(message).collect()
    }

    /// Whether every member of the cluster can read [`crate::Input::Heartbeat`] and
    /// [`crate::Input::Gone`]. This is so once the log contains one of them.
    pub fn reads_heartbeats(&self) -> bool {
        self.heartbeats
    }
}
