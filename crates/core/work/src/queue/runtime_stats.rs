//! Statistics from finished replicas: how long programs take, how fast nodes are, and which answers
//! came faster than any machine could give them.

use crate::{
    Work,
    state::{CandidateIndex, fault_weight},
};
use identity::PublicKey;
use protocol::{JobId, TaskIndex, Time};

/// Replicas that finish sooner say little about the speed of a node, in milliseconds.
const MEASURABLE_MS: u64 = 50;
/// So do replicas that burn less fuel, because most of their time is network latency. A core burns
/// this much in about half a second.
const MEASURABLE_FUEL: u64 = 1_000_000_000;
/// A node that claims to be more than this many times faster than the home is not believed.
const MAX_SPEED_RATIO: u64 = 20;

impl Work {
    /// Records the run time of a replica that has committed.
    pub(crate) fn record_time(
        &mut self,
        job: JobId,
        task: TaskIndex,
        node: &PublicKey,
        candidate: CandidateIndex,
        now: Time,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let program = record.order.payload.program;
        let Some(attempt) = record.attempt(task, candidate) else { return };
        let Some((attempts, _)) = record.attempts_mut(task) else { return };
        let replica = attempts.replica_mut(attempt);
        let took_ms = now.since_ms(replica.started);
        replica.took_ms = (!replica.spent.is_untimed).then_some(took_ms);
        if replica.assignment_count == 1 && !replica.spent.is_untimed {
            self.runtime_stats.record(
                program,
                self.workers.class_of(node),
                took_ms,
                self.config.learned,
            );
        }
        self.workers.record_run(node, program);
    }

    /// Measures none of the running replicas, because their start times have moved. Their nodes
    /// would seem impossibly fast.
    pub(crate) fn discard_timings(&mut self) {
        if self.wide_area {
            let tasks = self.jobs.values_mut().flat_map(|record| record.tasks.all_attempts_mut());
            for replica in tasks.flat_map(|attempts| &mut attempts.replicas) {
                replica.spent.is_untimed = true;
            }
        }
    }

    /// Records the speed of the nodes that agree on an outcome, from the run time of each.
    pub(crate) fn record_speeds(&mut self, nodes: &[PublicKey], fuel: u64, took_ms: Vec<u64>) {
        for (node, took_ms) in nodes.iter().zip(took_ms) {
            let measurable = took_ms >= MEASURABLE_MS && fuel >= MEASURABLE_FUEL;
            if measurable && !self.is_impossible(fuel, took_ms) {
                self.workers.record_fuel_rate(node, fuel / took_ms);
            }
        }
        for node in nodes {
            if let Some(history) = self.workers.history_mut(node) {
                history.add_success();
            }
        }
    }

    /// Checks that a node can have burned this much fuel in the time that it had.
    pub(crate) fn check_speed(&mut self, node: &PublicKey, fuel: u64, took_ms: Option<u64>) {
        if took_ms.is_some_and(|took_ms| self.is_impossible(fuel, took_ms))
            && let Some(history) = self.workers.history_mut(node)
        {
            history.impossible += 1;
            history.add_fault(fault_weight::IMPOSSIBLE_SPEED);
        }
    }

    /// Counts a fault of a known node. `weight` lowers its reliability.
    pub(crate) fn record_fault(
        &mut self,
        node: &PublicKey,
        what: impl FnOnce(&mut crate::NodeHistory),
        weight: u32,
    ) {
        if let Some(history) = self.workers.history_mut(node) {
            what(history);
            history.add_fault(weight);
        }
    }

    /// Whether the speed is impossible, compared with the home's own node, the only machine that
    /// the home can trust. While the home does not know its own speed, every speed is possible.
    fn is_impossible(&self, fuel: u64, took_ms: u64) -> bool {
        let Some(own) = self.workers.fuel_ms(&self.me) else { return false };
        // Plus one, because timestamps are whole milliseconds.
        fuel / took_ms.saturating_add(1) > own.max(1).saturating_mul(MAX_SPEED_RATIO)
    }
}
