//! Stores checkpoints of the ledger, and deletes the blocks that they make unnecessary.
//!
//! A node keeps three checkpoints: the oldest, at which its blocks begin, the latest, and one in
//! the middle. When the middle one is old enough, it becomes the oldest, the blocks before it go,
//! and the latest becomes the middle one. So the node has the blocks of one to two retention
//! periods.

use super::{Chain, ChainError, HISTORY, History, SNAPSHOT, START};
use bytes::Bytes;
use identity::{Digest, PublicKey, canonical};
use ledger::{Checkpoint, Ledger};
use protocol::{CheckpointHead, CheckpointRequest, Finality, Header, NodeRecord, limits};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

// The names of the checkpoints in the journal.
const OLDEST: &str = "checkpoint-oldest";
const MIDDLE: &str = "checkpoint-middle";
const LATEST: &str = "checkpoint-latest";

/// A checkpoint on the disk.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StoredCheckpoint {
    pub(super) header: Header,
    /// Only a checkpoint from a peer has this. The journal has the proofs for the others.
    pub(super) finality: Option<Finality>,
    pub(super) root: Digest,
    pub(super) content: Bytes,
}

impl Chain {
    /// Whether a block stays on this node for longer than this.
    pub(crate) fn keeps_blocks_for(&self, time_ms: u64) -> bool {
        self.0.retention_ms.is_none_or(|retention_ms| time_ms < retention_ms)
    }

    /// Stores the checkpoint after a block of the journal, and deletes old blocks. The caller is
    /// the only writer, and has stored a snapshot of this state or of a later one.
    pub(super) async fn store_checkpoint(&self, after: &Ledger) -> Result<(), ChainError> {
        let header = after.tip().clone();
        let Some(Checkpoint { root, content }) = after.checkpoint() else { return Ok(()) };
        // Validators need the last block of an epoch itself to start the next one.
        if header.next_validators.is_some() {
            return Ok(());
        }
        if content.len() > limits::CHECKPOINT_BYTES {
            tracing::warn!(
                "the state is too large for a checkpoint, so this node deletes no blocks"
            );
            return Ok(());
        }
        let now = header.time;
        let latest = StoredCheckpoint { header, finality: None, root, content: content.into() };
        let latest = Bytes::from(canonical::encode(&latest));
        self.0.log.set(LATEST, latest.clone()).await?;
        let Some(retention_ms) = self.0.retention_ms else { return Ok(()) };
        if let Some(middle) = self.stored_checkpoint(MIDDLE).await? {
            if now.since_ms(middle.header.time) < retention_ms {
                return Ok(());
            }
            self.delete_blocks_before(&middle).await?;
        }
        Ok(self.0.log.set(MIDDLE, latest).await?)
    }

    /// After a crash at any point, the next checkpoint repeats this.
    async fn delete_blocks_before(&self, oldest: &StoredCheckpoint) -> Result<(), ChainError> {
        let ledger = self.ledger();
        let nodes = all_nodes(&ledger).map(|(node, _)| *node).collect();
        let admissions = self.vouchers(&nodes, &[]).await?;
        let history = History::new(self.hand_overs(ledger.epoch()).await?, admissions);
        self.0.log.set(HISTORY, canonical::encode(&history).into()).await?;
        self.state().history = Arc::new(history);
        self.0.log.set(OLDEST, canonical::encode(oldest).into()).await?;
        self.0.log.purge(oldest.header.height.0).await?;
        tracing::info!(first = %oldest.header.height, "deleted old blocks of the ledger");
        Ok(())
    }

    /// A checkpoint after which the journal has all blocks.
    async fn stored_checkpoint(
        &self,
        name: &'static str,
    ) -> Result<Option<StoredCheckpoint>, ChainError> {
        let stored: Option<StoredCheckpoint> = super::read_value(self.0.log.as_ref(), name).await?;
        Ok(stored.filter(|stored| stored.header.height.next() >= self.first_block()))
    }

    /// A checkpoint for a peer, with everything that the peer needs besides.
    pub(super) async fn checkpoint(
        &self,
        request: CheckpointRequest,
    ) -> Result<Option<(CheckpointHead, Bytes)>, ChainError> {
        let name = match request {
            CheckpointRequest::Latest => LATEST,
            CheckpointRequest::Oldest => OLDEST,
        };
        let Some(stored) = self.stored_checkpoint(name).await? else { return Ok(None) };
        let StoredCheckpoint { header, finality, root, content } = stored;
        let height = header.height;
        let Some(finality) = finality.or(self.finality(height).await?) else { return Ok(None) };
        let ledger = self.ledger();
        let admitted = all_nodes(&ledger).filter(|(_, record)| record.since <= height);
        let nodes = admitted.map(|(node, _)| *node).collect();
        let head = CheckpointHead {
            header,
            finality,
            hand_overs: self.hand_overs(self.epoch_of(height)).await?,
            admissions: self.vouchers(&nodes, &[]).await?,
            root,
            state_bytes: content.len() as u64,
        };
        Ok(Some((head, content)))
    }

    /// Continues from the checkpoint of a peer, whose state is `ledger`, and deletes all blocks.
    /// Changes nothing if the ledger has grown beyond `tip` meanwhile. The caller must wait for the
    /// end: journal and state would differ.
    pub(super) async fn begin_at(
        &self,
        tip: &Header,
        ledger: Ledger,
        history: History,
        checkpoint: StoredCheckpoint,
    ) -> Result<(), ChainError> {
        let _writing = self.0.writing.lock().await;
        if self.ledger().tip() != tip {
            return Ok(());
        }
        let (height, epoch) = (ledger.tip().height, ledger.epoch());
        self.0.log.set(HISTORY, canonical::encode(&history).into()).await?;
        self.state().history = Arc::new(history);
        self.0.log.set(START, canonical::encode(&height).into()).await?;
        self.0.log.set(SNAPSHOT, ledger.encode().into()).await?;
        self.0.log.purge(height.next().0).await?;
        let checkpoint = Bytes::from(canonical::encode(&checkpoint));
        self.0.log.set(OLDEST, checkpoint.clone()).await?;
        self.0.log.set(LATEST, checkpoint).await?;
        self.0.peer_heights.set_validators(ledger.validators());
        {
            let mut state = self.state();
            state.proposals.clear();
            state.ledger = Arc::new(ledger);
        }
        self.0.peer_heights.set_head(height);
        self.0.head.send_replace(height);
        tracing::info!(block = %height, epoch, "this node begins at a checkpoint of the ledger");
        Ok(())
    }
}

/// All nodes that are or were in the network: receipts need the admission of each.
pub(super) fn all_nodes(ledger: &Ledger) -> impl Iterator<Item = (&PublicKey, &NodeRecord)> {
    ledger.roster().nodes().chain(ledger.roster().removed_nodes())
}
