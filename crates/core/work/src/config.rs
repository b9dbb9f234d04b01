//! The settings of a home: durations, limits and weights.

use crate::{Error, Weights};
use identity::Digest;
use protocol::{JobId, Quota, TaskIndex, limits};
use serde::{Deserialize, Serialize};

/// Maximum of `node_tasks`. A transaction has room for this many leaves even with the largest
/// number of replicas.
const MAX_SLOTS: u32 = 64;
/// Bytes of a transaction that its batches may use. The rest is for the order, the skips and the
/// commitment sets.
const BATCHES_BYTES: usize = limits::TX_BYTES - (64 << 10);
/// Bytes of a transaction that one leaf may use for each replica: its commitment, its reveal, and a
/// share of the commitments of lost replicas.
const LEAF_BYTES: usize = 200;

/// Durations, limits and weights. Nodes need not agree on any of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Time that a silent replica has beyond the job's wall time. Default 10,000.
    pub lease_ms: u64,
    /// Time that a replica has to reveal after the home showed it a commitment set. Default 30,000.
    pub reveal_ms: u64,
    /// Time that a disconnected node has to return before its replicas are lost. Long tasks add to
    /// it. Default 3,000.
    pub grace_ms: u64,
    /// Delay before the home asks skipped candidates again for the first time; it doubles each
    /// time. Default 1,000.
    pub retry_ms: u64,
    /// How often the home asks candidates again that had no result. Default 3.
    pub rounds: u32,
    /// Uncommitted replicas that one node may have, 1 to 64. Default 32.
    pub node_tasks: u32,
    /// Tasks of all jobs that may run at the same time. Default 4,096.
    pub open_tasks: u32,
    /// Tasks that each job may run even if other jobs use up `open_tasks`, so that urgent jobs can
    /// always start. Default 64.
    pub open_least: u32,
    /// Jobs whose receipts are not stored yet. Default 256.
    pub jobs: usize,
    /// Tasks of all these jobs together. A waiting task uses no memory; a started one uses about a
    /// kilobyte until the job ends. Default 4,000,000.
    pub tasks: u32,
    /// Summaries of finished jobs to keep. Default 1,000.
    pub finished_jobs: usize,
    /// Interval at which the home repeats requests to the ledger, and for the receipt, until they
    /// are answered. Default 2,000.
    pub republish_ms: u64,
    /// How long agreed tasks wait for more tasks of their job to share a transaction, counted from
    /// the previous transaction. Default 200.
    pub gather_ms: u64,
    /// Maximum number of tasks in one transaction. Default 512.
    pub batch_tasks: usize,
    /// Maximum size of one transaction. Default 983,040.
    pub tx_bytes: usize,
    /// Transactions of one job that may wait for the ledger at the same time. Default 4.
    pub outbox: usize,
    /// Total size of the outcomes of one job, in addition to `outcome_task_bytes` for each task.
    /// Default 64 MiB.
    pub outcome_bytes: u64,
    /// Size that each task of a job adds to that limit. Default 1 KiB; an outcome with a few files
    /// needs a third of it.
    pub outcome_task_bytes: u64,
    /// Maximum number of nodes to remember. Default 4,096.
    pub peers: usize,
    /// The quota of submitters that have none of their own.
    pub quota: Quota,
    /// Weights of the score that chooses the node of the first replica.
    pub weights: Weights,
    /// A task ends after this many nodes lost it or had no result. Default 5.
    pub poison: u32,
    /// Pairs of program and node class whose run times are remembered. Default 4,096.
    pub learned: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            lease_ms: 10_000,
            reveal_ms: 30_000,
            grace_ms: 3_000,
            retry_ms: 1_000,
            rounds: 3,
            node_tasks: 32,
            open_tasks: 4_096,
            jobs: 256,
            tasks: 4_000_000,
            finished_jobs: 1_000,
            republish_ms: 2_000,
            gather_ms: 200,
            batch_tasks: 512,
            tx_bytes: BATCHES_BYTES,
            outbox: 4,
            outcome_bytes: 64 << 20,
            outcome_task_bytes: 1 << 10,
            peers: 4_096,
            open_least: 64,
            quota: Quota::default(),
            weights: Weights::default(),
            poison: 5,
            learned: 4_096,
        }
    }
}

impl Config {
    /// Checks that every value is valid.
    ///
    /// # Errors
    /// [`Error::Config`] with the first invalid field.
    pub fn check(&self) -> Result<(), Error> {
        let positive = [
            ("lease_ms", self.lease_ms),
            ("reveal_ms", self.reveal_ms),
            ("retry_ms", self.retry_ms),
            ("republish_ms", self.republish_ms),
            ("open_tasks", u64::from(self.open_tasks)),
            ("jobs", self.jobs as u64),
            ("tasks", u64::from(self.tasks)),
            ("batch_tasks", self.batch_tasks as u64),
            ("outbox", self.outbox as u64),
            ("outcome_bytes", self.outcome_bytes),
            ("peers", self.peers as u64),
            ("poison", u64::from(self.poison)),
            ("learned", self.learned as u64),
        ];
        if let Some((field, _)) = positive.into_iter().find(|(_, value)| *value == 0) {
            return Err(Error::Config { field, reason: "must not be zero".into() });
        }
        if !(1..=MAX_SLOTS).contains(&self.node_tasks) {
            let reason = format!("must be 1 to {MAX_SLOTS}, not {}", self.node_tasks);
            return Err(Error::Config { field: "node_tasks", reason });
        }
        if self.tx_bytes > limits::TX_BYTES {
            let reason = format!("must be at most {}, not {}", limits::TX_BYTES, self.tx_bytes);
            return Err(Error::Config { field: "tx_bytes", reason });
        }
        self.weights.check()
    }

    /// Replaces zeros by one in fields with which time would otherwise never advance.
    pub(crate) fn without_zeros(self) -> Self {
        Self {
            lease_ms: self.lease_ms.max(1),
            reveal_ms: self.reveal_ms.max(1),
            retry_ms: self.retry_ms.max(1),
            republish_ms: self.republish_ms.max(1),
            batch_tasks: self.batch_tasks.max(1),
            outbox: self.outbox.max(1),
            ..self
        }
    }

    /// Uncommitted replicas that one node may have.
    pub(crate) fn slots(&self) -> u32 {
        self.node_tasks.clamp(1, MAX_SLOTS)
    }

    /// Maximum number of leaves in a batch of a job with up to `replicas` replicas for each task.
    pub(crate) fn max_batch_leaves(&self, replicas: u16) -> usize {
        let fitting = self.tx_bytes / (LEAF_BYTES * usize::from(replicas.max(1)));
        fitting.clamp(1, limits::BATCH_LEAVES)
    }

    /// As [`Self::backoff_ms`], plus up to a quarter, so that tasks that failed together are not
    /// retried together. The extra time is a hash of the task and the round.
    pub(crate) fn wait_ms(&self, job: &JobId, task: TaskIndex, rounds: u32) -> u64 {
        let parts: [&[u8]; 3] = [&job.0.to_bytes(), &task.0.to_be_bytes(), &rounds.to_be_bytes()];
        let digest = Digest::of("polity retry", &parts);
        let number = digest.as_bytes().iter().take(8).fold(0, |n, byte| n << 8 | u64::from(*byte));
        let wait_ms = self.backoff_ms(rounds);
        wait_ms + number % (wait_ms / 4).max(1)
    }

    /// Maximum total size of the outcomes of a job with this many tasks.
    pub(crate) fn outcome_limit_bytes(&self, tasks: u32) -> u64 {
        let of_tasks = self.outcome_task_bytes.saturating_mul(u64::from(tasks));
        self.outcome_bytes.saturating_add(of_tasks)
    }

    /// Whether a score chooses the node of a job's first replica. Lenders are never drawn.
    pub(crate) fn places_by_score(&self, job: &protocol::Job) -> bool {
        self.weights != Weights::DRAWN || job.terms.borrows
    }

    /// Delay before retry number `rounds`: doubles each time, up to a minute.
    fn backoff_ms(&self, rounds: u32) -> u64 {
        let factor = 1_u64.checked_shl(rounds.min(16)).unwrap_or(u64::MAX);
        self.retry_ms.saturating_mul(factor).min(60_000.max(self.retry_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_config_is_valid() {
        assert_eq!(Config::default().check(), Ok(()));
    }

    #[test]
    fn an_invalid_config_names_the_wrong_field() {
        let zero = Config { outbox: 0, ..Config::default() };
        assert!(zero.check().unwrap_err().to_string().contains("outbox"));
        let wide = Config { node_tasks: 65, ..Config::default() };
        assert!(wide.check().unwrap_err().to_string().contains("node_tasks"));
        let large = Config { tx_bytes: limits::TX_BYTES + 1, ..Config::default() };
        assert!(large.check().unwrap_err().to_string().contains("tx_bytes"));
    }

    #[test]
    fn full_batches_of_all_replicas_fit_into_a_transaction() {
        let config = Config::default();
        for replicas in 1..=limits::REPLICAS {
            let leaves = config.max_batch_leaves(replicas);
            assert!(leaves >= MAX_SLOTS as usize, "{replicas}");
            assert!(leaves * LEAF_BYTES * usize::from(replicas) <= config.tx_bytes);
        }
    }

    #[test]
    fn retry_delays_double_up_to_a_minute() {
        let config = Config::default();
        let waits: Vec<_> = [0, 1, 2, 6, 40].map(|n| config.backoff_ms(n)).into();
        assert_eq!(waits, [1_000, 2_000, 4_000, 60_000, 60_000]);
    }
}
