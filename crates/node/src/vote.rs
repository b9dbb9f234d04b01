//! Decides whether this validator may vote: the same key must never vote from two journals.

use anyhow::{Context, bail};
use disk::{Disk, RealDisk};
use futures::{StreamExt, future::try_join_all};
use identity::PublicKey;
use node_core::chain::{Chain, catch_up};
use protocol::{Certificate, Distinct, Height, port::Streams};
use std::{collections::BTreeSet, path::Path, pin::pin, sync::Arc, time::Duration};
use tokio::time::MissedTickBehavior;

/// The file that marks a data directory whose node has a journal of votes.
const MARK_FILE: &str = "validator";
/// Pause before validators that did not answer are asked again: a node is connected before it
/// answers, and a busy one may take too long.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a validator that has lost its journal asks whether it was replaced, and may follow.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many followers a sole validator asks for later blocks.
const ASKED_FOLLOWERS: usize = 8;
/// How long it waits for them. By default they dial it every five seconds.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(6);

/// Prepares the journal of votes. An existing one is used. A new one is created only if the chain,
/// as enough other validators know it, has no trace of this key: otherwise the key has voted from
/// another directory and could contradict its votes. Returns false if the epoch has ended meanwhile.
///
/// # Errors
/// If this validator must not vote.
pub(crate) async fn may_vote(
    chain: &Chain,
    streams: &Arc<dyn Streams>,
    me: PublicKey,
    root: &Path,
    dir: &Path,
) -> anyhow::Result<bool> {
    if consensus::journal_exists(dir)? {
        return Ok(true);
    }
    let journal_missing = || consensus::Error::JournalMissing { dir: dir.to_path_buf() };
    let mark = root.join(MARK_FILE);
    let is_marked =
        mark.try_exists().with_context(|| format!("cannot look for {}", mark.display()))?;
    let epoch = chain.ledger().epoch();
    let asking = ask_others(chain, streams, me);
    if !is_marked {
        asking.await?;
    } else if let Ok(asked) = tokio::time::timeout(REPLACEMENT_TIMEOUT, asking).await {
        asked?;
    }
    if chain.ledger().epoch() != epoch {
        return Ok(false);
    }
    if is_marked || has_trace(chain, me).await? {
        bail!(journal_missing());
    }
    consensus::create_journal(dir)?;
    // The mark comes after the journal: if the node crashes in between, it finds the journal and
    // needs no mark.
    write_mark(root).with_context(|| format!("cannot write {}", mark.display()))?;
    Ok(true)
}

/// Lets a sole validator fetch the blocks that it has forgotten, if its disk is an old copy. Only its
/// followers can know them (decision 104).
pub(crate) async fn ask_followers(chain: &Chain, streams: &dyn Streams) -> anyhow::Result<()> {
    let (ledger, me) = (chain.ledger(), streams.me());
    let is_one_machine = chain.genesis().params.distinct == Distinct::Nodes;
    if is_one_machine || ledger.validators() != [me] || ledger.tip().height == Height(0) {
        return Ok(());
    }
    let members = ledger.roster().nodes().map(|(node, _)| *node).filter(|node| *node != me);
    let holds: Vec<_> = members.take(ASKED_FOLLOWERS).map(|node| streams.hold(node)).collect();
    let connected = || streams.peers().into_iter().filter(|peer| chain.admits(peer));
    // A follower that has moved, or is behind a router, must dial this node.
    let mut events = pin!(streams.events().take_until(tokio::time::sleep(FOLLOWER_TIMEOUT)));
    while connected().count() < holds.len() && events.next().await.is_some() {}
    let followers: Vec<_> = connected().take(ASKED_FOLLOWERS).collect();
    try_join_all(followers.into_iter().map(|follower| catch_up(chain, streams, follower))).await?;
    let blocks = chain.head().borrow().0 - ledger.tip().height.0;
    if blocks > 0 {
        tracing::warn!(blocks, "this validator had lost blocks, and got them from other nodes");
    }
    Ok(())
}

/// Writes the mark outside of the journal's directory.
fn write_mark(root: &Path) -> std::io::Result<()> {
    RealDisk.replace(
        root,
        MARK_FILE,
        b"this node votes; its journal is in the directory 'consensus'\n",
    )
}

/// Copies the chain from so many other validators that every quorum has an honest one among them, or
/// until their epoch ends.
async fn ask_others(
    chain: &Chain,
    streams: &Arc<dyn Streams>,
    me: PublicKey,
) -> anyhow::Result<()> {
    let (epoch, validators) = (chain.ledger().epoch(), chain.ledger().validators().to_vec());
    let required = Certificate::quorum(validators.len()) - 1;
    let others = validators.iter().filter(|node| **node != me);
    let _holds: Vec<_> = others.map(|node| streams.hold(*node)).collect();
    let mut answered = BTreeSet::new();
    let mut events = streams.events();
    let mut again = tokio::time::interval(RETRY_PAUSE);
    again.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut last_logged, mut round) = (None, 0_usize);
    while answered.len() < required {
        // Peers connect and disconnect often: only a new count is logged.
        if last_logged.replace(answered.len()) != Some(answered.len()) {
            let answered = answered.len();
            tracing::info!(
                answered,
                needed = required,
                "waiting until enough other validators answer"
            );
        }
        tokio::select! {
            event = events.next() => if event.is_none() { bail!("the network closed") },
            _ = again.tick() => {}
        }
        let (mut asked, followers): (Vec<_>, Vec<_>) =
            streams.peers().into_iter().partition(|peer| validators.contains(peer));
        asked.retain(|peer| *peer != me && !answered.contains(peer));
        round = round.wrapping_add(1);
        asked.extend(followers.get(round % followers.len().max(1)).copied());
        for peer in asked {
            // Any node may know that the epoch is over, but only validators count.
            if answered.len() < required
                && catch_up(chain, streams.as_ref(), peer).await?
                && validators.contains(&peer)
            {
                answered.insert(peer);
            }
            if chain.ledger().epoch() != epoch {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Whether this key proposed a block or signed a certificate, as the state of the ledger or
/// the blocks of this node show. The state also covers blocks that are deleted.
async fn has_trace(chain: &Chain, me: PublicKey) -> anyhow::Result<bool> {
    let ledger = chain.ledger();
    if ledger.has_voted(&me) {
        return Ok(true);
    }
    // A node that was just elected must not read the whole chain while the others wait for it.
    let others = ledger.past_epochs().iter().take_while(|epoch| !epoch.validators.contains(&me));
    let elected = others.last().map_or(Height(0), |epoch| epoch.last);
    for height in chain.first_block().max(elected.next()).0..=ledger.tip().height.0 {
        let Some((block, certificate)) = chain.block(Height(height)).await? else { break };
        let signed = certificate.is_some_and(|certificate| {
            let past = ledger.past_epochs().get(certificate.epoch as usize);
            let validators = past.map_or(ledger.validators(), |epoch| &epoch.validators);
            let signer = |(signer, _): &(u32, _)| validators.get(*signer as usize) == Some(&me);
            certificate.signatures.iter().any(signer)
        });
        if signed || block.header.proposer == Some(me) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{NetworkId, SecretKey, Signed};
    use node_core::chain::{Submit, serve};
    use protocol::{Founder, Genesis, Params, Time, port::Protocol};
    use sim::streams::Mesh;

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// A chain of two validators.
    async fn chain() -> Chain {
        let founder = |n: u8| {
            let node = key(100 + n).public();
            let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let founders = vec![founder(1), founder(2)];
        let genesis =
            Genesis::found("vote".into(), Time(1), founders, 2, Params::default()).unwrap();
        crate::test_chain::in_memory(genesis).await
    }

    #[tokio::test]
    async fn a_validator_that_does_not_answer_yet_is_asked_again() {
        let (mesh, ours, theirs) = (Mesh::new(), chain().await, chain().await);
        let me = key(101).public();
        let streams: Arc<dyn Streams> = mesh.node(me);
        let other = mesh.node(key(102).public());
        let mut early = other.accept(Protocol("/polity/chain/1")).unwrap();
        let asking = tokio::spawn(async move { ask_others(&ours, &streams, me).await });
        drop(early.next().await.unwrap());
        drop(early);
        let refuse: Submit<_> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        let serving = tokio::spawn(serve(theirs, other, refuse));
        asking.await.unwrap().unwrap();
        serving.abort();
    }
}
