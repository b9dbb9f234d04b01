//! Fetches what the ledger lacks from a peer: blocks with their certificates, or a checkpoint.

use super::{
    Chain, ChainError, ask, checkpoint_exchange::Offer, network_height, peers::ASKED_PEERS,
    run_to_end,
};
use futures::future::join_all;
use identity::{Digest, PublicKey};
use ledger::Ledger;
use protocol::{
    Block, Certificate, ChainReply, ChainRequest, CheckpointRequest, HashedBlock, Height,
    port::{Offence, Streams, reachable},
};
use std::time::{Duration, Instant};

/// Blocks in one write to disk: each write waits for the disk.
pub(super) const WRITE_BLOCKS: usize = 256;
/// Maximum number of consecutive replies of one peer that came too late to be of use.
const MAX_LATE_REPLIES: usize = 4;
/// Shortest time between two attempts to get past blocks that peers have deleted.
const GAP_INTERVAL: Duration = Duration::from_secs(10);
/// How long fetched blocks wait for the validators to report their heights.
const HEIGHT_TIMEOUT: Duration = Duration::from_millis(400);

/// How far a peer has brought this node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fetched {
    /// This node has all blocks of the peer.
    All,
    /// The peer has later blocks, but not the next one.
    Gap,
    /// The peer did not answer, or its answer was of no use.
    Failed,
}

/// Fetches all blocks that `peer` has and this node lacks. True if the peer answered for its whole
/// chain.
///
/// # Errors
/// A [`ChainError`] that stops the node.
pub async fn catch_up(
    chain: &Chain,
    streams: &dyn Streams,
    peer: PublicKey,
) -> Result<bool, ChainError> {
    take_first_checkpoint(chain, streams, peer).await?;
    let mut fetched = fetch_blocks(chain, streams, peer).await?;
    if fetched == Fetched::Gap && close_gap(chain, streams).await? {
        fetched = fetch_blocks(chain, streams, peer).await?;
    }
    Ok(fetched == Fetched::All)
}

/// Lets a node without blocks begin at the latest checkpoint of a peer, if it needs no earlier
/// blocks.
async fn take_first_checkpoint(
    chain: &Chain,
    streams: &dyn Streams,
    peer: PublicKey,
) -> Result<(), ChainError> {
    let is_new = || chain.takes_checkpoints() && *chain.head().borrow() == Height(0);
    if is_new()
        && let Some(offer) = Offer::ask(chain, streams, peer, CheckpointRequest::Latest).await
    {
        // Several peers answer at the same time, and one state is enough.
        let _one_at_a_time = chain.0.fetching_checkpoint.lock().await;
        if is_new() {
            offer.take(chain, streams).await?;
        }
    }
    Ok(())
}

/// Gets past blocks that a peer has deleted: with the blocks of another peer, or else with the
/// oldest checkpoint of any peer. True if the ledger has grown.
async fn close_gap(chain: &Chain, streams: &dyn Streams) -> Result<bool, ChainError> {
    let Ok(mut last_attempt) = chain.0.last_gap_attempt.try_lock() else { return Ok(false) };
    if last_attempt.is_some_and(|at| at.elapsed() < GAP_INTERVAL) {
        return Ok(false);
    }
    *last_attempt = Some(Instant::now());
    let (tip, peers) = (*chain.head().borrow(), chain.best_peers(streams));
    let mut lacking = Vec::new();
    if fetch_from_any(chain, streams, &peers, &mut lacking).await? {
        return Ok(true);
    }
    // The present validators, and the nodes that keep all blocks, may not be connected.
    let latest = ask_for_offers(chain, streams, &lacking, CheckpointRequest::Latest).await;
    let newest = latest.into_iter().max_by_key(|offer| offer.header().height);
    let mut others = newest.map(|offer| offer.validators).unwrap_or_default();
    others.extend(chain.ledger().roster().nodes().map(|(node, _)| *node));
    others.retain(|node| *node != streams.me() && !peers.contains(node));
    others.truncate(ASKED_PEERS);
    let others = Vec::from_iter(reachable(streams, others).await);
    if fetch_from_any(chain, streams, &others, &mut lacking).await? || *chain.head().borrow() > tip
    {
        return Ok(true);
    }
    // A checkpoint costs this node all its blocks, so an honest validator must lack the next one
    // too. The validators of the oldest checkpoint may all be gone. A sole validator has no other
    // to ask.
    let is_confirmed = |Offer { validators, .. }: &Offer| {
        let liars =
            if tip == Height(0) { 0 } else { Certificate::tolerated_faults(validators.len()) };
        validators.iter().filter(|node| lacking.contains(node)).count() > liars
            || *validators == [streams.me()]
    };
    let mut offers = Vec::new();
    if ask_for_offers(chain, streams, &lacking, CheckpointRequest::Latest)
        .await
        .iter()
        .any(is_confirmed)
    {
        offers = ask_for_offers(chain, streams, &lacking, CheckpointRequest::Oldest).await;
    }
    if !offers.is_empty() && tip > Height(0) && chain.0.retention_ms.is_none() {
        tracing::warn!(
            block = %tip.next(),
            "this node keeps all blocks of the ledger, and no connected node has the next one. Start \
             a node that has it; or stop this one, set its directory 'chain' aside, and start it again"
        );
        return Ok(false);
    }
    offers.sort_by_key(|offer| offer.header().height);
    for offer in offers {
        if offer.take(chain, streams).await? {
            return Ok(true);
        }
    }
    tracing::info!(block = %tip.next(), "waiting for validators, or another node with this block");
    Ok(false)
}

/// Asks one peer after the other until the ledger grows, and tells whether it has. Adds the peers
/// that have deleted the next block to `lacking`.
async fn fetch_from_any(
    chain: &Chain,
    streams: &dyn Streams,
    peers: &[PublicKey],
    lacking: &mut Vec<PublicKey>,
) -> Result<bool, ChainError> {
    let tip = *chain.head().borrow();
    for peer in peers {
        if fetch_blocks(chain, streams, *peer).await? == Fetched::Gap {
            lacking.push(*peer);
        }
        if *chain.head().borrow() > tip {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn ask_for_offers(
    chain: &Chain,
    streams: &dyn Streams,
    peers: &[PublicKey],
    request: CheckpointRequest,
) -> Vec<Offer> {
    let asked: Vec<_> =
        peers.iter().map(|peer| Offer::ask(chain, streams, *peer, request)).collect();
    join_all(asked).await.into_iter().flatten().collect()
}

async fn fetch_blocks(
    chain: &Chain,
    streams: &dyn Streams,
    peer: PublicKey,
) -> Result<Fetched, ChainError> {
    let (mut late_replies, mut has_asked_validators) = (0, false);
    while late_replies < MAX_LATE_REPLIES {
        let from = chain.head().borrow().next();
        let (head, blocks) = match ask(streams, peer, &ChainRequest::Blocks { from }).await {
            Ok(ChainReply::Blocks { head, blocks }) => (head, blocks),
            Ok(_) => {
                streams.penalise(peer, Offence::Malformed);
                return Ok(Fetched::Failed);
            }
            Err(error) => {
                tracing::debug!(%error, "the peer did not answer a request for blocks");
                return Ok(Fetched::Failed);
            }
        };
        chain.peer_heights().report(peer, head);
        if blocks.is_empty() {
            return Ok(if head < from { Fetched::All } else { Fetched::Gap });
        }
        let mut blocks = until_hand_over(blocks);
        blocks.pop_if(|(block, _)| !chain.may_follow(&block.header));
        let Some((first, _)) = blocks.first() else { return Ok(Fetched::Failed) };
        if first.header.height != from {
            streams.penalise(peer, Offence::Malformed);
            return Ok(Fetched::Failed);
        }
        let ledger = chain.ledger();
        // Other peers may have sent blocks meanwhile. The rest still counts, or a liar could spoil
        // each long reply with a single block.
        let known = ledger.tip().height.next().0.saturating_sub(from.0);
        blocks.drain(..blocks.len().min(known as usize));
        let Some((first, _)) = blocks.first() else {
            late_replies += 1;
            continue;
        };
        let epoch = blocks.last().and_then(|(_, certificate)| Some(certificate.as_ref()?.epoch));
        let parent = first.header.parent;
        let is_forked = parent != ledger.tip().digest();
        if is_forked && epoch.is_some_and(|of| of != ledger.epoch()) {
            // The peer may be honest, and on the other side of a recovery.
            chain.0.recovery.send_modify(|state| state.needs_survey = true);
            return Ok(Fetched::Failed);
        }
        let blocks = blocks.into_iter().map(|(block, proof)| (HashedBlock::new(block), proof));
        let blocks: Vec<_> = blocks.collect();
        if let Err(offence) = check(&ledger, parent, &blocks) {
            streams.penalise(peer, offence);
            return Ok(Fetched::Failed);
        }
        if is_forked {
            let block = ledger.tip().height;
            if blocks[0].0.header.height != block.next() {
                streams.penalise(peer, Offence::BadContent);
            } else if chain.peer_heights().report_fork(block) {
                tracing::error!(%block, "the ledger has forked; see: polity doctor");
            }
            return Ok(Fetched::Failed);
        }
        late_replies = 0;
        let last = Height(ledger.tip().height.0 + blocks.len() as u64);
        chain.peer_heights().report_certified(last);
        // A device must know that it is behind before it acts on these blocks, and only the word of
        // validators counts for that.
        if head > last && chain.peer_heights().tip() <= last && !has_asked_validators {
            has_asked_validators = true;
            let _answered =
                tokio::time::timeout(HEIGHT_TIMEOUT, network_height(chain, streams)).await;
        }
        write(chain, streams.me(), blocks).await?;
        if *chain.head().borrow() >= head {
            return Ok(Fetched::All);
        }
    }
    Ok(Fetched::Failed)
}

/// Applies blocks in groups.
async fn write(
    chain: &Chain,
    me: PublicKey,
    blocks: Vec<(HashedBlock, Option<Certificate>)>,
) -> Result<(), ChainError> {
    let chain = chain.clone();
    run_to_end(async move {
        for group in blocks.chunks(WRITE_BLOCKS) {
            let group: Vec<_> = group.iter().map(|(block, proof)| (block, proof.clone())).collect();
            chain.extend_all(&group, Some(me)).await?;
        }
        Ok(())
    })
    .await
}

/// The blocks up to the end of the epoch. Other validators certify the later ones, and the ledger
/// has to know them first.
fn until_hand_over(
    mut blocks: Vec<(Block, Option<Certificate>)>,
) -> Vec<(Block, Option<Certificate>)> {
    let end = blocks.iter().position(|(block, _)| block.header.next_validators.is_some());
    blocks.truncate(end.map_or(blocks.len(), |end| end + 1));
    blocks
}

/// Checks that the blocks form a chain from `parent` and that the last one has a certificate. That
/// certificate also covers the blocks before; certificates in between must be valid too.
fn check(
    ledger: &Ledger,
    mut parent: Digest,
    blocks: &[(HashedBlock, Option<Certificate>)],
) -> Result<(), Offence> {
    let mut is_parent_certified = true;
    for (block, certificate) in blocks {
        // Receipts cannot prove a block with the certificate of a recovery that follows it.
        if block.header.recovery_id().is_some() && !is_parent_certified {
            return Err(Offence::Malformed);
        }
        is_parent_certified = certificate.is_some();
        if block.header.parent != parent || block.check_root().is_err() {
            return Err(Offence::BadContent);
        }
        parent = block.header.digest();
        if let Some(certificate) = certificate {
            let (network, validators) = (ledger.network(), ledger.validators());
            let holds = certificate.epoch == ledger.epoch()
                && block.header.check_certificate(certificate, network, validators).is_ok();
            if !holds {
                return Err(Offence::BadSignature);
            }
        }
    }
    match blocks.last() {
        Some((_, Some(_))) => Ok(()),
        _ => Err(Offence::Malformed),
    }
}
