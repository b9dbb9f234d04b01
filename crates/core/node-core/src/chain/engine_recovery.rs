//! Helps a consensus engine that is stuck because it lacks old blocks. The engines of other
//! validators keep blocks only for a while, but their ledgers for longer. So this node's ledger
//! fetches the missing blocks from theirs, and the engine continues from there.

use super::{
    Chain,
    block_sync::{BlockSync, Request},
};
use anyhow::bail;
use api::LedgerSync;
use consensus::{Stage, ValidatorProgress};
use protocol::{
    Block, Certificate, Distinct, Height,
    port::{Answer, Streams},
};
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::MissedTickBehavior};

/// How often a validator checks whether its engine makes progress, and asks others for their
/// heights.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The number of checks between two requests to nodes that are not validators.
const FAR_CHECKS: usize = 10;
/// The same while the ledger rests. It is prime, so that all validators get their turns.
const RESTING_FAR_CHECKS: usize = 19;

/// Makes the engine continue from a block that the ledger has, with its certificate.
pub(crate) type Advance =
    Box<dyn Fn(Block, Certificate) -> Answer<'static, Result<(), consensus::Error>> + Send + Sync>;

/// Watches the engine of this validator until the journal fails.
///
/// # Errors
/// Failures that stop the node: its journal fails, or blocks are lost that no other node has.
pub async fn unblock_engine(
    chain: Chain,
    streams: Arc<dyn Streams>,
    progress: watch::Receiver<ValidatorProgress>,
    advance: Advance,
) -> anyhow::Result<()> {
    let mut check = tokio::time::interval(CHECK_INTERVAL);
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sync = BlockSync::new(chain.clone(), streams);
    let mut engine =
        EngineMonitor { chain, progress, advance, last_heights: None, is_warned: false };
    let (mut round, mut far_round) = (0_usize, 0_usize);
    loop {
        tokio::select! {
            _ = check.tick() => {
                round = round.wrapping_add(1);
                let is_resting = sync.check_rest();
                let far_checks = if is_resting { RESTING_FAR_CHECKS } else { FAR_CHECKS };
                // If the validators of this epoch are gone, other nodes know what came after it.
                if engine.check().await? || round.is_multiple_of(far_checks) {
                    far_round = far_round.wrapping_add(1);
                    sync.ask_next_validator(round, Request::Blocks);
                    sync.ask_next_neighbour(far_round);
                } else if !is_resting {
                    sync.ask_next_validator(round, Request::Head);
                }
                sync.ask_next_stranger(round);
            }
            advanced = sync.advance() => advanced?,
        }
    }
}

struct EngineMonitor {
    chain: Chain,
    progress: watch::Receiver<ValidatorProgress>,
    advance: Advance,
    /// The heights of the ledger and of the engine at the last check.
    last_heights: Option<(Height, Height)>,
    /// Whether the node has logged a warning that this validator is behind.
    is_warned: bool,
}

impl EngineMonitor {
    /// Whether the ledger has to fetch blocks from other nodes. If the ledger has more blocks than
    /// an engine that makes no progress, this moves the engine to them.
    async fn check(&mut self) -> anyhow::Result<bool> {
        let ValidatorProgress { applied, tip, stage } = *self.progress.borrow();
        self.chain.peer_heights().report_certified(tip);
        let head = *self.chain.head().borrow();
        let before = self.last_heights.replace((head, applied));
        if let Stage::Lacking(block) = stage {
            self.check_has_peers(block)?;
            self.warn_behind(head, "the ledger lacks blocks that this validator confirmed");
            return Ok(true);
        }
        let is_stuck = before.is_some_and(|seen| seen.1 == applied);
        if stage == Stage::Voting && is_stuck && head > applied {
            self.advance_engine(head, applied).await?;
        }
        let is_behind = is_stuck && self.chain.peer_heights().are_ahead();
        let tip = self.chain.peer_heights().tip();
        if is_behind && tip.0 > head.0 + LedgerSync::IN_TRANSIT_BLOCKS {
            self.warn_behind(head, "this validator is behind, and its engine makes no progress");
        }
        if tip <= head && applied >= head && std::mem::take(&mut self.is_warned) {
            tracing::info!(block = %head, "this validator has all blocks again, and votes");
        }
        Ok(is_behind)
    }

    /// Moves the engine to the last block of the ledger that has a certificate of its own.
    async fn advance_engine(&mut self, head: Height, applied: Height) -> anyhow::Result<()> {
        for height in (applied.next().max(self.chain.first_block()).0..=head.0).rev().map(Height) {
            let Some((block, certificate)) = self.chain.block(height).await? else { continue };
            if let Some(certificate) = certificate {
                if let Err(error) = (self.advance)(block, certificate).await {
                    // The task that waits for the engine's end reports why the engine ended.
                    tracing::debug!(%error, "the engine could not be moved to a later block");
                }
                return Ok(());
            }
        }
        Ok(())
    }

    /// Fails in a polity of one machine, which has no peers that could have the block.
    fn check_has_peers(&self, block: Height) -> anyhow::Result<()> {
        let genesis = self.chain.genesis();
        if genesis.params.distinct == Distinct::Nodes && genesis.validators.len() == 1 {
            bail!(
                "block {block} is missing from the directory 'chain', and this node is the only one \
                 that had it: restore 'chain'; if it is lost, move the whole data \
                 directory away and begin a new one"
            );
        }
        Ok(())
    }

    fn warn_behind(&mut self, head: Height, reason: &str) {
        if !std::mem::replace(&mut self.is_warned, true) {
            let tip = self.chain.peer_heights().tip();
            tracing::warn!(
                block = %head, last = %tip,
                "{reason}. This node fetches the missing blocks from its peers, and votes once it has them"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::follow::tests::{chain, grow},
        *,
    };
    use std::sync::Mutex;

    /// An engine whose progress the test sets, and the heights to which it was moved.
    async fn engine() -> (EngineMonitor, watch::Sender<ValidatorProgress>, Arc<Mutex<Vec<u64>>>) {
        let stage = Stage::Voting;
        let (reported, progress) =
            watch::channel(ValidatorProgress { stage, ..ValidatorProgress::default() });
        let moved = Arc::new(Mutex::new(Vec::new()));
        let moves = moved.clone();
        let advance: Advance = Box::new(move |block, certificate| {
            assert_eq!(certificate.payload, block.header.digest());
            moves.lock().unwrap().push(block.header.height.0);
            Box::pin(async { Ok(()) })
        });
        let engine = EngineMonitor {
            chain: chain().await,
            progress,
            advance,
            last_heights: None,
            is_warned: false,
        };
        (engine, reported, moved)
    }

    #[tokio::test]
    async fn a_stuck_engine_behind_the_ledger_moves_to_its_last_block() {
        let (mut engine, _reported, moved) = engine().await;
        for _ in 0..3 {
            grow(&engine.chain).await;
        }
        assert!(!engine.check().await.unwrap());
        assert!(moved.lock().unwrap().is_empty(), "the engine may be about to continue by itself");
        assert!(!engine.check().await.unwrap());
        assert_eq!(*moved.lock().unwrap(), [3]);
    }

    #[tokio::test]
    async fn an_engine_with_progress_is_left_alone_and_a_stuck_one_makes_the_ledger_fetch_blocks() {
        let (mut engine, reported, moved) = engine().await;
        for height in 1..=3 {
            grow(&engine.chain).await;
            let applied = Height(height);
            reported
                .send_modify(|progress| (progress.applied, progress.tip) = (applied, Height(9)));
            assert!(!engine.check().await.unwrap());
        }
        assert!(
            engine.check().await.unwrap(),
            "other validators have nine blocks, and none arrived"
        );
        assert!(moved.lock().unwrap().is_empty());
        reported.send_modify(|progress| progress.stage = Stage::Lacking(Height(4)));
        assert!(engine.check().await.unwrap());
    }
}
