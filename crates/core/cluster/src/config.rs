//! The settings of a node's cluster: sizes, queues and timeouts, with their defaults and checks.

use crate::{Error, MEMBERS, record::MAX_INPUT_BYTES, voters::VoterPolicy};
use openraft::SnapshotPolicy;
use protocol::DAY_MS;
use serde::{Deserialize, Serialize};

/// Longest time for sending a snapshot to a member, in milliseconds.
const SNAPSHOT_MS: u64 = 120_000;
pub(crate) const MAX_FOLLOW_MS: u64 = DAY_MS;

/// Sizes, queues and timeouts. Members of one cluster may have different settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The name of a cluster that this node founds. Default `home`.
    pub name: String,
    /// Entries between two snapshots. Default 10,000.
    pub snapshot_entries: u64,
    /// Entries that stay in the log after a snapshot covers them, for members that lag. Default
    /// 1,000.
    pub keep_entries: u64,
    /// Maximum number of entries that one write makes durable. Default 1,024.
    pub max_batch: usize,
    /// Bytes of durable recent entries that stay in memory. Entries that are being written come on
    /// top. Default 16 MiB.
    pub recent_bytes: usize,
    /// Maximum size of one input. Default 16 MiB, at most 64 MiB.
    pub input_bytes: usize,
    /// Maximum size of all inputs that wait to be durable and applied; further callers wait.
    /// Default 64 MiB.
    pub queue_bytes: usize,
    /// Batches of effects that wait for their receiver; when the queue is full the state machine
    /// waits. Default 1,024.
    pub effect_queue: usize,
    /// Shortest time between two ticks, in milliseconds. Default 5.
    pub tick_ms: u64,
    /// Time between two heartbeats of the leader, in milliseconds. Default 100.
    pub heartbeat_ms: u64,
    /// Base of the election timeout, in milliseconds: a member starts an election when the leader
    /// has been silent for two and a half to three times this. It should be above three round trips
    /// between the members. Default 250.
    pub election_ms: u64,
    /// Maximum number of members that vote: 1, 3, 5 or 7. Default 5.
    pub voters: usize,
    /// Members that hold the log without a vote. All further members are workers. Default 2.
    pub spares: usize,
    /// How long a worker keeps asking for the log after it last needed it, in milliseconds. Default
    /// 30,000.
    pub follow_ms: u64,
    /// Labels that name failure domains, the widest first. Default `zone`, `rack`, `host`.
    pub domains: Vec<String>,
    /// How long a voter may be silent before another member replaces it, in milliseconds. Default
    /// 30,000.
    pub replace_ms: u64,
    /// The machines that should lead, the best first, each by its label `name`, its key, or the end
    /// of its key. Default: none.
    pub prefer: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            name: "home".into(),
            snapshot_entries: 10_000,
            keep_entries: 1_000,
            max_batch: 1_024,
            recent_bytes: 16 << 20,
            input_bytes: 16 << 20,
            queue_bytes: 64 << 20,
            effect_queue: 1_024,
            tick_ms: 5,
            heartbeat_ms: 100,
            election_ms: 250,
            voters: 5,
            spares: 2,
            follow_ms: 30_000,
            domains: ["zone", "rack", "host"].map(String::from).into(),
            replace_ms: 30_000,
            prefer: Vec::new(),
        }
    }
}

impl Config {
    /// Checks every value.
    ///
    /// # Errors
    /// [`Error::Config`] with the first field that is out of range.
    pub fn check(&self) -> Result<(), Error> {
        let positive = [
            ("snapshot_entries", self.snapshot_entries),
            ("max_batch", self.max_batch as u64),
            ("input_bytes", self.input_bytes as u64),
            ("effect_queue", self.effect_queue as u64),
            ("tick_ms", self.tick_ms),
            ("heartbeat_ms", self.heartbeat_ms),
        ];
        if let Some((field, _)) = positive.into_iter().find(|(_, value)| *value == 0) {
            return Err(Error::Config { field, reason: "must not be zero".into() });
        }
        if self.input_bytes > MAX_INPUT_BYTES {
            let reason = format!("must be at most {MAX_INPUT_BYTES}, not {}", self.input_bytes);
            return Err(Error::Config { field: "input_bytes", reason });
        }
        if self.queue_bytes < self.input_bytes || self.queue_kib() > u32::MAX as usize {
            let reason = format!("must be {} (input_bytes) to 4 TiB", self.input_bytes);
            return Err(Error::Config { field: "queue_bytes", reason });
        }
        if self.election_ms <= self.heartbeat_ms || self.election_ms > 3_600_000 {
            let reason = format!("must be more than {} (heartbeat_ms), at most an hour", {
                self.heartbeat_ms
            });
            return Err(Error::Config { field: "election_ms", reason });
        }
        if !matches!(self.voters, 1 | 3 | 5 | 7) {
            let reason = format!("must be 1, 3, 5 or 7, not {}", self.voters);
            return Err(Error::Config { field: "voters", reason });
        }
        if !(1..=MEMBERS).contains(&self.spares) {
            let reason = format!("must be 1 to {MEMBERS}, not {}", self.spares);
            return Err(Error::Config { field: "spares", reason });
        }
        if !(100..=MAX_FOLLOW_MS).contains(&self.follow_ms) {
            let reason = format!("must be 100 to {MAX_FOLLOW_MS}, not {}", self.follow_ms);
            return Err(Error::Config { field: "follow_ms", reason });
        }
        Ok(())
    }

    /// How the leader chooses voters.
    pub(crate) fn voter_policy(&self) -> VoterPolicy {
        VoterPolicy {
            max_voters: self.voters,
            spares: self.spares,
            domains: self.domains.clone().into(),
            replace_ms: self.replace_ms,
            silence_ms: self.election_ms * 4,
            election_ms: self.election_ms,
        }
    }

    /// The size of the input queue in KiB, the unit of its permits.
    pub(crate) fn queue_kib(&self) -> usize {
        self.queue_bytes.div_ceil(1024)
    }

    /// The settings of the Raft engine.
    pub(crate) fn engine(&self) -> Result<openraft::Config, Error> {
        let config = openraft::Config {
            cluster_name: "polity".into(),
            // The timeout of a heartbeat, which must be below that of elections. See `heartbeats`.
            heartbeat_interval: self.election_ms.saturating_sub(1),
            enable_heartbeat: false,
            election_timeout_min: self.election_ms,
            election_timeout_max: self.election_ms + self.election_ms / 2,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            max_in_snapshot_log_to_keep: self.keep_entries,
            install_snapshot_timeout: SNAPSHOT_MS,
            max_append_entries: Some(self.max_batch as u64),
            api_batch_capacity: self.max_batch as u64,
            enable_pre_vote: Some(true),
            // A restarted node leads under a new term. So the replica can tell that an earlier
            // process carried out the effects of the old term.
            enable_leader_restore: Some(false),
            ..openraft::Config::default()
        };
        let wrong = |e: openraft::ConfigError| Error::Config {
            field: "election_ms",
            reason: e.to_string(),
        };
        config.validate().map_err(wrong)
    }
}
