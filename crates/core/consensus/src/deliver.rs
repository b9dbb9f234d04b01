//! Delivers final blocks from the engine to the application, in order, and waits for the
//! confirmation of each.

use crate::{
    Application, Stage, ValidatorProgress, convert, convert::Finalized,
    encoded_block::EncodedBlock, mempool::Mempool, retention::RetentionWindow, scheme::Scheme,
};
use commonware_actor::Feedback;
use commonware_codec::EncodeSize;
use commonware_consensus::{
    Heightable, Reporter,
    marshal::{Update, core::Mailbox, standard::Standard},
    types::Height,
};
use commonware_cryptography::Digested;
use commonware_runtime::Clock;
use commonware_utils::{Acknowledgement, NZUsize, acknowledgement::Exact};
use std::{
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// The maximum number of blocks that the engine delivers before the first one is confirmed.
pub(crate) const MAX_UNCONFIRMED: NonZeroUsize = NZUsize!(16);

/// Pause between two looks for a finalization that must come.
const FINALIZATION_PAUSE: Duration = Duration::from_millis(20);

/// A block that the application got elsewhere, with its finalization. The application has every
/// block before it.
pub(crate) type Floor = (Digested<EncodedBlock>, Finalized);

/// The engine's store of final blocks.
type Store = Mailbox<Scheme, Standard<EncodedBlock>>;

/// Takes the engine's reports.
#[derive(Clone)]
pub(crate) struct BlockInbox {
    blocks: mpsc::Sender<(Digested<EncodedBlock>, Exact)>,
    progress: watch::Sender<ValidatorProgress>,
}

impl BlockInbox {
    /// Creates the inbox and the receiver of its blocks. After a new floor the engine repeats all
    /// unconfirmed blocks, so the queue has space for twice as many. [`advance`] sets the next
    /// floor only when that space is free again.
    pub(crate) fn new(
        progress: watch::Sender<ValidatorProgress>,
    ) -> (Self, mpsc::Receiver<(Digested<EncodedBlock>, Exact)>) {
        let (blocks, receiver) = mpsc::channel(2 * MAX_UNCONFIRMED.get());
        (Self { blocks, progress }, receiver)
    }
}

impl Reporter for BlockInbox {
    type Activity = Update<EncodedBlock>;

    fn report(&mut self, update: Update<EncodedBlock>) -> Feedback {
        match update {
            Update::Tip(_, height, _) => {
                self.progress.send_modify(|p| p.tip = p.tip.max(protocol::Height(height.get())));
                Feedback::Ok
            }
            // If the queue is full, the block and its acknowledgement are dropped, which stops the
            // engine.
            Update::Block(block, done) => match self.blocks.try_send((block, done)) {
                Ok(()) => Feedback::Ok,
                Err(_) => Feedback::Closed,
            },
        }
    }
}

/// Passes final blocks to the application.
pub(crate) struct Delivery {
    pub(crate) app: Arc<dyn Application>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) applied: Arc<AtomicU64>,
    pub(crate) progress: watch::Sender<ValidatorProgress>,
    pub(crate) store: Store,
    pub(crate) retention: RetentionWindow,
}

impl Delivery {
    /// Runs until the engine closes or the application fails. Returns the reason, and the
    /// acknowledgement of the failed block: dropping it earlier would stop the engine without the
    /// reason.
    ///
    /// The engine does not repeat blocks up to `processed`, which were confirmed before. If the
    /// ledger lacks some of them, it gets them first; only then may this validator vote.
    pub(crate) async fn run(
        mut self,
        clock: impl Clock,
        processed: Height,
        mut blocks: mpsc::Receiver<(Digested<EncodedBlock>, Exact)>,
    ) -> (String, Option<Exact>) {
        if let Err(reason) = self.restore(&clock, processed).await {
            return (reason, None);
        }
        self.progress.send_modify(|p| p.stage = Stage::Voting);
        while let Some((encoded, done)) = blocks.recv().await {
            let height = encoded.height();
            if height > Height::zero()
                && let Err(reason) = self.deliver(&clock, height, &encoded).await
            {
                return (reason, Some(done));
            }
            done.acknowledge();
            self.confirm(height.get(), encoded.encode_size() as u64);
            // This comes after the height was updated, because a waiting leader reads both.
            self.mempool.set_block_wanted(self.app.wants_block());
        }
        ("the engine has stopped delivering blocks".into(), None)
    }

    /// Gives the ledger the blocks up to this height that it lacks, as far as the engine still has
    /// them, and waits until it got the others from elsewhere.
    async fn restore(&self, clock: &impl Clock, processed: Height) -> Result<(), String> {
        let lacking = processed.get().saturating_sub(self.app.height().0);
        if lacking > 0 {
            tracing::warn!(lacking, "the ledger lacks blocks that this validator confirmed");
        }
        while self.app.height().0 < processed.get() {
            let next = self.app.height().next();
            match self.store.get_block(Height::new(next.0)).await {
                Some(block) => self.deliver(clock, Height::new(next.0), &block).await?,
                None => {
                    self.progress.send_modify(|p| p.stage = Stage::Lacking(next));
                    self.app.reaches(next).await;
                }
            }
        }
        self.applied.fetch_max(self.app.height().0, Ordering::AcqRel);
        Ok(())
    }

    async fn deliver(
        &self,
        clock: &impl Clock,
        height: Height,
        encoded: &Digested<EncodedBlock>,
    ) -> Result<(), String> {
        let block = encoded.inner().block();
        // If a later block became final in another view first, this height has no certificate of
        // its own.
        let mut finalization = self.store.get_finalization(height).await;
        // The ledger needs the certificate of the last block of an epoch. After a crash the store
        // may have the block alone, until the engine has finalized it again.
        while finalization.is_none()
            && block.header.next_validators.is_some()
            && self.app.height().0 < height.get()
        {
            clock.sleep(FINALIZATION_PAUSE).await;
            finalization = self.store.get_finalization(height).await;
        }
        let certificate = finalization.as_ref().map(convert::certificate);
        let certificate = certificate.filter(|c| c.payload == block.header.digest());
        let taken = self.app.finalized(block.clone(), certificate).await;
        taken.map_err(|reason| format!("block {height} cannot be applied: {reason}"))?;
        self.mempool.finalize(height.get(), block.tx_digests().iter().copied());
        Ok(())
    }

    fn confirm(&mut self, height: u64, size_bytes: u64) {
        // After a restart the engine repeats some confirmed heights.
        self.applied.fetch_max(height, Ordering::AcqRel);
        self.progress.send_modify(|p| p.applied = p.applied.max(protocol::Height(height)));
        if let Some(keep) = self.retention.add(height, size_bytes) {
            self.store.prune(Height::new(keep));
        }
    }
}

/// Moves the engine's store forward to blocks that the application got elsewhere. It takes one such
/// block at a time, `first` before all others, and waits until the application has confirmed it.
pub(crate) async fn advance(
    mut first: Option<Floor>,
    mut floors: mpsc::Receiver<Floor>,
    store: Store,
    applied: Arc<AtomicU64>,
    mut progress: watch::Receiver<ValidatorProgress>,
) -> &'static str {
    loop {
        let floor = match first.take() {
            Some(first) => first,
            None => match floors.recv().await {
                Some(floor) => floor,
                None => return "the channel for checkpoints is closed",
            },
        };
        let (block, finalization) = floor;
        let height = protocol::Height(block.height().get());
        if height <= progress.borrow_and_update().applied {
            continue;
        }
        applied.fetch_max(height.0.saturating_sub(1), Ordering::AcqRel);
        // The engine has the block now, so it does not request it from other validators.
        if !store.verified(finalization.round(), block).await {
            return "the store of blocks closed";
        }
        store.set_floor(finalization);
        if progress.wait_for(|progress| progress.applied >= height).await.is_err() {
            return "the channel for block confirmations is closed";
        }
    }
}
