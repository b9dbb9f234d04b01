//! Checkpoints: at some heights the header commits to the whole state, also to what the roots of
//! other blocks leave out because it follows from earlier blocks. With such a state and the proof
//! that its block is final, a node needs no earlier block.

use crate::Ledger;
use identity::{Digest, PublicKey, canonical};
use protocol::{Error, Header, Height, Time, limits, proofs::state_hash};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// The first rules with checkpoints.
pub const CHECKPOINT_RULES: u32 = 4;
/// The maximum number of nodes in all kept rosters together. A checkpoint has every roster in full,
/// and validators must make it while the others wait.
const MAX_ROSTER_ENTRIES: usize = 50_000;
/// Bytes of transactions after which a busy ledger has a checkpoint, however few blocks hold them.
/// A new node has to fetch and check up to this many.
const TX_BYTES: u64 = 16 << 20;
/// The same for each job in the state, if that is more. The work for a checkpoint grows with the
/// state, and so stays a fixed share of the work for the transactions.
const TX_BYTES_PER_JOB: u64 = 512;

/// What the state keeps for the sake of checkpoints, under rules that have them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckpointTracking {
    /// Bytes of transactions until the next checkpoint.
    remaining_bytes: u64,
    /// See [`Ledger::has_voted`].
    voters: Arc<BTreeSet<PublicKey>>,
}

impl CheckpointTracking {
    /// Counts the transactions of a block.
    pub(crate) fn count(&mut self, tx_bytes: usize) {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(tx_bytes as u64);
    }
}

pub(crate) fn content_digest(content: &[u8]) -> Digest {
    Digest::of("polity checkpoint content", &[content])
}

fn digest(root: &Digest, content: &[u8]) -> Digest {
    state_hash::with_checkpoint(*root, content_digest(content))
}

/// The whole state after a block, except for the header, which commits to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The root that the header of any other block would have.
    pub root: Digest,
    pub content: Vec<u8>,
}

impl Ledger {
    /// The state root in the header of the block that this state is after.
    pub(crate) fn root_of_block(&self) -> Digest {
        match self.checkpoint() {
            Some(Checkpoint { root, content }) => digest(&root, &content),
            None => self.root(),
        }
    }

    /// Updates the tracking at the start of the block that follows the state `before`.
    pub(crate) fn track_for_checkpoints(&mut self, before: &Self, proposer: Option<PublicKey>) {
        if self.rules.current < CHECKPOINT_RULES {
            return;
        }
        let tracking = self.checkpoints.get_or_insert_with(|| {
            // Nobody has recorded who voted under older rules, so all validators count.
            let voters = before.validators.iter().filter(|_| before.tip.height > Height(0));
            let voters = Arc::new(voters.copied().collect());
            CheckpointTracking { remaining_bytes: TX_BYTES, voters }
        });
        if let Some(proposer) = proposer.filter(|key| !tracking.voters.contains(key)) {
            Arc::make_mut(&mut tracking.voters).insert(proposer);
        }
        if before.is_checkpoint_due() {
            let jobs = (before.jobs.count() + before.orders.count()) as u64;
            tracking.remaining_bytes = TX_BYTES.max(jobs * TX_BYTES_PER_JOB);
            self.drop_unused_rosters();
        }
    }

    /// Whether the state shows that a key has voted: it has proposed a final block, or was a
    /// validator when the network adopted checkpoints. Validators propose in turn, so this misses
    /// only a key that voted for less than one round.
    pub fn has_voted(&self, key: &PublicKey) -> bool {
        self.checkpoints.as_ref().is_some_and(|tracking| tracking.voters.contains(key))
    }

    fn is_checkpoint_due(&self) -> bool {
        self.checkpoints.as_ref().is_some_and(|tracking| {
            tracking.remaining_bytes == 0
                || self.tip.height.0.is_multiple_of(self.params.checkpoint_blocks)
        })
    }

    /// Whether the header of the last block commits to a checkpoint.
    pub fn is_checkpoint(&self) -> bool {
        self.is_checkpoint_due() && self.roster_entries() <= MAX_ROSTER_ENTRIES
    }

    /// The checkpoint after the last block, if there is one.
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        if !self.is_checkpoint() {
            return None;
        }
        let mut state = self.clone();
        state.tip = Header {
            network: self.network,
            height: self.tip.height,
            parent: Digest::default(),
            time: Time(0),
            proposer: None,
            beacon: Digest::default(),
            beacon_proof: Vec::new(),
            tx_root: Digest::default(),
            state_root: Digest::default(),
            validators: Digest::default(),
            next_validators: None,
            rules: None,
            members_root: None,
        };
        Some(Checkpoint { root: self.root(), content: state.encode() })
    }

    /// The state after a final block, from its checkpoint. The caller has checked that `header` is
    /// final.
    ///
    /// # Errors
    /// If the header does not commit to these bytes.
    pub fn from_checkpoint(checkpoint: &Checkpoint, header: Header) -> Result<Self, Error> {
        let Checkpoint { root, content } = checkpoint;
        // This comes first, because invented bytes could take much more memory once they are read.
        if digest(root, content) != header.state_root {
            let reason = "its block commits to another state".into();
            return Err(Error::Invalid { noun: "checkpoint", reason });
        }
        let mut state = Self::decode(content, limits::CHECKPOINT_BYTES)?;
        state.tip = header;
        Ok(state)
    }

    /// The canonical bytes. Not generic or inlined, so only this crate compiles the large encoder.
    #[inline(never)]
    pub fn encode(&self) -> Vec<u8> {
        canonical::encode(self)
    }

    /// The inverse of [`Self::encode`].
    #[inline(never)]
    pub fn decode(bytes: &[u8], limit_bytes: usize) -> Result<Self, identity::Error> {
        canonical::decode(bytes, limit_bytes)
    }
}
