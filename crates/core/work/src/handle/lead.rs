//! This node becomes the leader of its cluster.

use crate::{
    Effect, Work,
    state::{PendingTxState, TaskState, Timer, attempt_of},
    step::StepContext,
};
use identity::PublicKey;
use protocol::{JobId, Time};

impl Work {
    /// This node becomes the leader, and the home's own node.
    pub(crate) fn on_led(&mut self, by: PublicKey, step: &mut StepContext<'_>) {
        if by != self.me {
            self.me = by;
            self.workers.set_own_node(by);
            if self.end_dial(&by, step) {
                self.eligibility_changed(by, step);
            }
        }
        self.on_lead(step);
        step.free_nodes.insert(by);
    }

    /// Repeats all effects that may not have been carried out. The home waits for other nodes to
    /// connect and then sends them their messages again.
    pub(crate) fn on_lead(&mut self, step: &mut StepContext<'_>) {
        let until = step.now.after_ms(self.config.grace_ms);
        for (node, before) in self.workers.await_all(step.now, until) {
            if let Some(before) = before {
                self.timers.remove(before, Timer::Away(node));
            }
            self.timers.set(until, Timer::Away(node));
        }
        // Nodes may have rebooted while nobody led.
        self.jobs.values_mut().for_each(|record| record.measured = None);
        self.discard_timings();
        let me = self.me;
        self.resend_all(&me, step);
        let jobs: Vec<_> = self.jobs.keys().copied().collect();
        for job in jobs {
            self.renew_leases(job, step.now);
            self.resend_job(job, step);
        }
    }

    /// Restarts all leases, because no member listened while there was no leader.
    fn renew_leases(&mut self, job: JobId, now: Time) {
        let Some(record) = self.jobs.get(&job) else { return };
        let mut leases = Vec::new();
        for (task, entry) in record.tasks.rows() {
            let TaskState::Open(attempts) = &entry.state else { continue };
            for (at, (candidate, replica)) in
                entry.assigned.iter().zip(&attempts.replicas).enumerate()
            {
                let Some(due) = replica.due else { continue };
                let lease_ms = match replica.shown {
                    Some(_) => self.config.reveal_ms,
                    None => self.lease_ms(record, &record.node(*candidate)),
                };
                leases.push((task, attempt_of(at), due, lease_ms));
            }
        }
        let Some(record) = self.jobs.get_mut(&job) else { return };
        for (task, attempt, due, lease_ms) in leases {
            let Some((attempts, _)) = record.attempts_mut(task) else { continue };
            let timer = Timer::Lease(job, task, attempt);
            self.timers.remove(due, timer);
            let replica = attempts.replica_mut(attempt);
            replica.due = Some(now.after_ms(lease_ms));
            replica.started = now;
            replica.heartbeat_deadline = None;
            self.timers.set(now.after_ms(lease_ms), timer);
        }
    }

    fn resend_job(&mut self, job: JobId, step: &mut StepContext<'_>) {
        let Some(record) = self.jobs.get(&job) else { return };
        for (_, entry) in record.tasks.rows().filter(|_| !record.is_of_flow()) {
            if let TaskState::Agreed { outcome, executors }
            | TaskState::Final { outcome, executors, .. } = &entry.state
            {
                let from = executors.iter().map(|candidate| record.node(*candidate)).collect();
                step.effect(Effect::Keep { job, outcome: (**outcome).clone(), from });
            }
        }
        for task in record.contests.keys() {
            record.keep_contested(*task, step);
        }
        for found in &record.contradictions {
            record.report_contradiction(found, step);
        }
        let late = record.rulings.iter().filter(|(_, ruling)| ruling.late);
        for dispute in late.filter_map(|(task, _)| record.dispute(*task)) {
            step.effect(Effect::Dispute(Box::new(dispute)));
        }
        let disputed = record.disputed();
        let sent: Vec<_> = record
            .pending_txs
            .iter()
            .filter(|(_, pending)| matches!(pending.state, PendingTxState::Sent(_)))
            .map(|(tx, _)| *tx)
            .collect();
        for tx in sent {
            self.publish_again(job, tx, step);
        }
        for task in disputed {
            self.dispute(job, task, step);
        }
        self.request_draw(job, step);
        self.finish_again(job, step);
    }
}
