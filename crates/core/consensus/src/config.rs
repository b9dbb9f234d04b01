//! The settings of a validator: those that a node may choose, and those that the genesis fixes.

use crate::Error;
use identity::{Digest, NetworkId, PublicKey};
use protocol::{Block, Certificate, Genesis, Height};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The settings that a node may choose. They do not affect which blocks become final.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The maximum number of transactions that may wait for a block.
    pub pool_txs: usize,
    /// The maximum number of bytes of all waiting transactions.
    pub pool_bytes: usize,
    /// Final blocks that the engine keeps for validators that were away, in addition to the ledger.
    /// A validator that was away for longer gets its blocks elsewhere ([`crate::Handle::advance`]).
    pub retain_blocks: u64,
    /// The maximum number of bytes of these blocks on the disk. The limit is exact to 64 MiB, or to
    /// a 256th of it if that is more. The newest 64 to 128 blocks are stored twice, and stay in any
    /// case. After this validator was away for long, the disk holds up to twice as much for a
    /// while.
    pub retain_bytes: u64,
    /// Worker threads of the engine.
    pub threads: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            pool_txs: protocol::PoolSize::DEFAULT_LIMIT.txs,
            pool_bytes: protocol::PoolSize::DEFAULT_LIMIT.bytes,
            retain_blocks: 16_384,
            retain_bytes: 1 << 30,
            threads: 2,
        }
    }
}

impl Config {
    /// Refuses settings with which a validator could not work.
    ///
    /// # Errors
    /// [`Error::Settings`].
    pub fn check(&self) -> Result<(), Error> {
        let least = protocol::limits::TX_BYTES;
        if self.pool_txs == 0 || self.pool_bytes < least {
            return Err(Error::Settings(format!(
                "the pool must have room for one transaction of {least} bytes"
            )));
        }
        if self.threads == 0 || self.retain_blocks == 0 {
            return Err(Error::Settings("threads and retain_blocks are at least 1".into()));
        }
        Ok(())
    }
}

/// An epoch that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierEpoch {
    /// Its last block.
    pub last: Height,
    /// As in [`Settings::validators`].
    pub validators: Vec<PublicKey>,
    /// Whether it ended with a [`protocol::Recovery`], so that no engine made its last block.
    pub is_recovered: bool,
}

/// The last block of the epoch before the present one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Anchor {
    Block(Box<Block>, Certificate),
    /// Only the digest of its header, because the ledger no longer has the block. An engine that is
    /// not past it waits for [`crate::Handle::advance`].
    Pruned(Digest),
}

impl Anchor {
    pub(crate) fn digest(&self) -> Digest {
        match self {
            Self::Block(block, _) => block.header.digest(),
            Self::Pruned(digest) => *digest,
        }
    }
}

/// The settings that all validators of an epoch share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The id of the network, which is part of every signature.
    pub network: NetworkId,
    /// The validators in strictly ascending order. Certificates name a validator by its index here.
    pub validators: Vec<PublicKey>,
    /// The epochs that have ended, each with its own validators, in order.
    pub earlier: Vec<EarlierEpoch>,
    /// None in the first epoch.
    pub anchor: Option<Anchor>,
    /// How long a leader may take while there is work.
    pub leader_timeout_ms: u64,
    /// Time between blocks while there is no work; at least two thirds of the leader timeout.
    pub heartbeat_ms: u64,
}

impl Settings {
    /// The settings of the first epoch, which the genesis fixes.
    pub fn of(genesis: &Genesis) -> Self {
        Self {
            network: genesis.network(),
            validators: genesis.validators.clone(),
            earlier: Vec::new(),
            anchor: None,
            leader_timeout_ms: genesis.params.leader_timeout_ms,
            heartbeat_ms: genesis.params.heartbeat_ms,
        }
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.validators.is_empty() || self.validators.windows(2).any(|pair| pair[0] >= pair[1]) {
            return Err(Error::Settings("validators must be given, ascending and distinct".into()));
        }
        let is_anchored = match (&self.anchor, self.earlier.last()) {
            (Some(Anchor::Block(block, _)), Some(epoch)) => block.header.height == epoch.last,
            (anchor, epoch) => anchor.is_some() == epoch.is_some(),
        };
        if !is_anchored {
            return Err(Error::Settings("the last block of the epoch before is missing".into()));
        }
        if self.leader_timeout_ms < 10 {
            return Err(Error::Settings("a leader needs 10 ms at least".into()));
        }
        Ok(())
    }

    /// The number of this epoch.
    pub fn epoch(&self) -> u64 {
        self.earlier.len() as u64
    }

    pub(crate) fn timing(&self) -> Timing {
        let leader = Duration::from_millis(self.leader_timeout_ms);
        let idle = leader * 2 / 3;
        let heartbeat = Duration::from_millis(self.heartbeat_ms);
        let slowdown = heartbeat.as_micros() / idle.as_micros().max(1);
        let slowdown = u32::try_from(slowdown).unwrap_or(u32::MAX).max(1);
        Timing { leader, idle, slowdown }
    }
}

/// The engine's timeouts, in engine time (see [`crate::time_scale`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timing {
    /// How long the other validators wait for a leader's proposal.
    pub(crate) leader: Duration,
    /// How long a leader waits for work before it proposes an empty block. This is two thirds of
    /// `leader`, so that an idle leader does not look like a dead one.
    pub(crate) idle: Duration,
    /// Factor by which engine time is slower while there is no work.
    pub(crate) slowdown: u32,
}

impl Timing {
    /// How long the other validators wait for a proposal to be certified.
    pub(crate) fn certification(&self) -> Duration {
        self.leader * 2
    }

    /// Time between repetitions of a vote to skip a view.
    pub(crate) fn retry(&self) -> Duration {
        self.leader * 2
    }

    /// After this much silence of a leader, its views are skipped at once.
    pub(crate) fn skip(&self) -> Duration {
        self.leader * 2 + Duration::from_millis(500)
    }
}
