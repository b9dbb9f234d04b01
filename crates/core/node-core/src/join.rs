//! Joins a polity with an invitation, and creates invitations for others.

use crate::chain::{self, Chain, Submit};
use anyhow::Context;
use api::{Exclusion, JoinLine, KnownPeer};
use consensus::SubmitError;
use identity::{NetworkId, PublicKey, SecretKey, Signed};
use ledger::{Ledger, Refusal};
use protocol::{
    Admission, Consent, Invitation, InvitationKind, Time, Tx, Voucher,
    port::{Clock, Streams},
};
use std::{sync::Arc, time::Duration};

/// Pause before an admission is submitted again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Lifetime of an invitation that a machine creates for itself, unless the genesis allows less.
const OWN_INVITATION_MS: u64 = 3_600_000;
/// Maximum number of peers that an invitation names.
const MAX_PEERS: usize = 4;

/// Creates an invitation with a fresh one-time key.
pub fn invite(
    chain: &Chain,
    sponsor: &SecretKey,
    one_time: SecretKey,
    kind: InvitationKind,
    expires: Time,
    peers: Vec<KnownPeer>,
) -> JoinLine {
    let ledger = chain.ledger();
    let owner = ledger.owner_of_key(&sponsor.public()).filter(|owner| *owner != sponsor.public());
    let invitation = Invitation { kind, key: one_time.public(), expires, owner };
    let invitation = Signed::new(invitation, chain.network(), sponsor);
    let peers = peers.into_iter().take(MAX_PEERS).collect();
    let recoveries = ledger.recoveries().collect();
    JoinLine { genesis: chain.genesis().clone(), invitation, key: one_time, peers, recoveries }
}

/// Waits until the ledger says which owner has this key.
///
/// # Errors
/// If this node has all blocks, and none names the key.
pub async fn wait_for_owner(
    chain: &Chain,
    streams: &dyn Streams,
    key: PublicKey,
) -> Result<(), JoinError> {
    let is_known = || chain.ledger().owner_of_key(&key).is_some();
    if !is_known() {
        tracing::info!("fetching the ledger from members of the network to find your key");
    }
    let mut head = chain.head();
    while tokio::time::timeout(RETRY_PAUSE, head.wait_for(|_| is_known())).await.is_err() {
        if has_all_blocks(chain, streams).await && !is_known() {
            return Err(JoinError::Refused(Refusal::NotAnOwner(key)));
        }
    }
    Ok(())
}

/// Creates an invitation for a machine that has the owner's key, for immediate use.
///
/// # Errors
/// If the system gives no randomness.
pub fn invite_own(chain: &Chain, clock: &dyn Clock, owner: &SecretKey) -> anyhow::Result<JoinLine> {
    let ledger = chain.ledger();
    let lifetime_ms = ledger.params().invitation_lifetime_ms.min(OWN_INVITATION_MS);
    let expires = ledger.next_time(clock.now()).after_ms(lifetime_ms);
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).context("no randomness")?;
    let (one_time, kind) = (SecretKey::from_seed(seed), InvitationKind::Machine);
    Ok(invite(chain, owner, one_time, kind, expires, Vec::new()))
}

/// The signed request of a new node to be admitted, made with its invitation.
pub fn admission(
    line: &JoinLine,
    owner: Option<&SecretKey>,
    node: &SecretKey,
    name: String,
) -> anyhow::Result<Signed<Admission>> {
    let network: NetworkId = line.genesis.network();
    let one_time = &line.key;
    let (owner_key, voucher_by) = match line.invitation.payload.kind {
        InvitationKind::Machine | InvitationKind::Temporary => {
            (Invitation::sponsor(&line.invitation), one_time)
        }
        InvitationKind::Owner => {
            let owner = owner.ok_or_else(|| {
                anyhow::anyhow!("a new owner needs an owner key; first run: polity key show")
            })?;
            (owner.public(), owner)
        }
    };
    let voucher = Voucher { owner: owner_key, node: node.public(), name };
    let consent = Consent { owner: owner_key };
    let admission = Admission {
        invitation: line.invitation.clone(),
        voucher: Signed::new(voucher, network, voucher_by),
        consent: Signed::new(consent, network, node),
    };
    Ok(Signed::new(admission, network, one_time))
}

/// Why a node could not join.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("the polity does not admit this node: {0}")]
    Refused(Refusal),
    #[error(
        "owner {0} is a member already, and this invitation is for a new owner. To add this \
         machine, use a line that 'polity invite --mine' prints on another machine of yours. If you \
         have none left: polity up --owner-key FILE --join -"
    )]
    Member(PublicKey),
    #[error(
        "the key that invites this node was replaced; ask for a new invitation, or give --owner-key \
         your newest key"
    )]
    ReplacedKey,
    #[error(transparent)]
    Invalid(#[from] protocol::Error),
    #[error("the invitation expired at {0} before it was used; ask for another one")]
    Expired(Time),
    #[error("stopped before the polity admitted this node")]
    FrozenClock,
}

impl JoinError {
    /// Whether another try with the same invitation would end in the same way.
    pub fn is_final(&self) -> bool {
        !matches!(self, Self::FrozenClock)
    }
}

/// Submits the admission to the validators until the ledger has it.
///
/// # Errors
/// If the ledger can never admit the node.
pub async fn join(
    chain: &Chain,
    clock: &dyn Clock,
    streams: &Arc<dyn Streams>,
    submit: &Submit,
    admission: Signed<Admission>,
) -> Result<(), JoinError> {
    let voucher = &admission.payload.voucher.payload;
    let (node, owner) = (voucher.node, voucher.owner);
    let expires = admission.payload.invitation.payload.expires;
    let tx = Tx::Admit(Box::new(admission));
    let checked = chain.check(&tx)?;
    let mut head = chain.head();
    let mut again = tokio::time::interval(RETRY_PAUSE);
    let (mut reported, mut tries) = (None, 0_u32);
    loop {
        head.borrow_and_update();
        let ledger = chain.ledger();
        if ledger.roster().node(&node).is_some() {
            return Ok(());
        }
        match ledger.check_tx(&checked, clock.now()) {
            Err(Refusal::Admitted(key)) if key == owner => return Err(JoinError::Member(owner)),
            Err(Refusal::ReplacedKey(_)) => return Err(JoinError::ReplacedKey),
            Err(refusal) if is_final(&refusal, &ledger, clock.now()) => {
                return Err(JoinError::Refused(refusal));
            }
            _ => {}
        }
        // The loop looks at every new block at once, and submits the admission again at intervals.
        tokio::select! {
            changed = head.changed() => changed.map_err(|_| JoinError::FrozenClock)?,
            _ = again.tick() => {
                tries += 1;
                let why = submit_admission(chain, streams.as_ref(), submit, &tx).await;
                let why = why.or(stall_after(chain, &ledger));
                // A block that this node has not fetched yet may hold the admission.
                if clock.now() > expires && has_all_blocks(chain, streams.as_ref()).await {
                    let is_in = chain.admits(&node);
                    return if is_in { Ok(()) } else { Err(JoinError::Expired(expires)) };
                }
                let lapsing = || chain.ledger().check_tx(&checked, clock.now()).err().filter(can_lapse);
                if lapsing().is_some()
                    && has_all_blocks(chain, streams.as_ref()).await
                    && let Some(refusal) = lapsing()
                {
                    return Err(JoinError::Refused(refusal));
                }
                // The first try often comes before the first connection. That is not worth a log
                // line.
                if why != reported && (tries > 1 || why.as_deref() != Some(NO_PEER)) {
                    if let Some(why) = &why {
                        tracing::info!("waiting to join the network: {why}");
                    }
                    reported = why;
                }
            }
        }
    }
}

/// Whether every later state of the ledger refuses this admission as well. The local state may be
/// old: a new node starts with the genesis, and compared with that time every invitation seems to
/// last too long.
fn is_final(refusal: &Refusal, ledger: &Ledger, now: Time) -> bool {
    match refusal {
        Refusal::Lifetime { expires } => {
            let params = ledger.params();
            expires.since_ms(now) > params.invitation_lifetime_ms + params.clock_drift_ms
        }
        refusal => !refusal.is_temporary() && !can_lapse(refusal),
    }
}

/// Whether a refusal may hold for an old state of the ledger, and not for the newest.
fn can_lapse(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::Barred { .. }
            | Refusal::OverQuota { .. }
            | Refusal::LongSponsorChain(_)
            | Refusal::OlderRules(_)
    )
}

/// Notes that the admission waits for a block, and gives the reason to report if none comes.
fn stall_after(chain: &Chain, ledger: &Ledger) -> Option<String> {
    let heights = chain.peer_heights();
    heights.expect_block_after(ledger.tip().height);
    let is_stalled = heights.sync_status(&Default::default()).block_is_overdue();
    is_stalled.then(|| data_dir::stall::Stall::NoBlock.cause())
}

/// The reason why an admission waits while no peer is connected.
const NO_PEER: &str = "no member of the network can be reached yet";

/// Submits an admission to the validators. Gives the reason if it still waits.
async fn submit_admission(
    chain: &Chain,
    streams: &dyn Streams,
    submit: &Submit,
    tx: &Tx,
) -> Option<String> {
    // A node that votes submits to its own engine.
    let reason = submit(tx.clone()).await.err()?;
    if streams.peers().is_empty() {
        return Some(NO_PEER.into());
    }
    // The validators may refuse the admission because their ledger has it already. The local ledger
    // will show that.
    let refused = SubmitError::Refused(String::new()).to_string();
    if reason.starts_with(&refused) {
        let fetches = "fetching the ledger, which has the answer".to_string();
        return is_behind(chain, streams).await.then_some(fetches);
    }
    Some(reason)
}

/// Whether connected validators have blocks that this node lacks.
async fn is_behind(chain: &Chain, streams: &dyn Streams) -> bool {
    chain::network_height(chain, streams)
        .await
        .is_some_and(|newest| newest > chain.ledger().tip().height)
}

/// Whether this node has all blocks that connected validators have; `false` while none is
/// connected.
async fn has_all_blocks(chain: &Chain, streams: &dyn Streams) -> bool {
    chain::network_height(chain, streams)
        .await
        .is_some_and(|newest| newest <= chain.ledger().tip().height)
}

/// Logs whether a node without an invitation is admitted, as soon as its ledger shows that.
pub async fn log_whether_admitted(chain: &Chain, streams: &dyn Streams, node: PublicKey) {
    if chain.admits(&node) {
        return;
    }
    tracing::info!("fetching the ledger to see whether this node is a member of the network");
    let mut head = chain.head();
    let mut again = tokio::time::interval(RETRY_PAUSE);
    loop {
        tokio::select! {
            changed = head.changed() => if changed.is_err() { return },
            _ = again.tick() => {
                if let Some(exclusion) = Exclusion::of(&node, chain.ledger().roster()) {
                    return tracing::warn!("{}; {}", exclusion.reason(), exclusion.advice());
                }
                if has_all_blocks(chain, streams).await && !chain.admits(&node) {
                    tracing::warn!(
                        "this node is not a member of the network; ask a member for a join line from \
                         'polity invite', then run: polity up --join -"
                    );
                    return;
                }
            }
        }
        if chain.admits(&node) {
            tracing::info!("this node is a member of the network");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::serve;
    use protocol::{Founder, Genesis, HashedBlock, Params};
    use sim::{clock::FrozenClock, streams::Mesh};

    /// A month after the founding.
    const NOW: Time = Time(30 * 86_400_000);

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// A chain of one founder that holds only the genesis.
    async fn chain() -> Chain {
        let founder = Founder { node: key(101).public(), name: "1".into(), addresses: Vec::new() };
        let founder = Signed::new(founder, NetworkId::FOUNDING, &key(1));
        let genesis =
            Genesis::found("join".into(), Time(1), vec![founder], 1, Params::default()).unwrap();
        Chain::in_memory(genesis).await
    }

    /// The admission of an owner and its node, with an invitation by the founder that has this
    /// one-time key.
    fn admission_of(chain: &Chain, one_time: u8, owner: u8) -> Signed<Admission> {
        let (kind, expires) = (InvitationKind::Owner, NOW.after_ms(86_400_000));
        let line = invite(chain, &key(1), key(one_time), kind, expires, Vec::new());
        admission(&line, Some(&key(owner)), &key(100 + owner), "guest".into()).unwrap()
    }

    /// Appends a block with this transaction to a chain.
    async fn take(chain: &Chain, tx: &Tx) {
        let checked = chain.check(tx).unwrap();
        let (block, refused) = chain.ledger().propose(&key(101), NOW, [checked.as_ref()]);
        assert_eq!((block.txs.len(), refused.len()), (1, 0));
        chain.extend(&HashedBlock::new(block), None).await.unwrap();
    }

    #[tokio::test]
    async fn a_new_node_joins_a_polity_that_was_founded_long_ago() {
        let (chain, mesh) = (chain().await, Mesh::new());
        let streams: Arc<dyn Streams> = mesh.node(key(102).public());
        let validator = chain.clone();
        let submit: Submit = Arc::new(move |tx| {
            let validator = validator.clone();
            Box::pin(async move {
                take(&validator, &tx).await;
                Ok(())
            })
        });
        let admission = admission_of(&chain, 50, 2);
        join(&chain, &FrozenClock::at(NOW), &streams, &submit, admission).await.unwrap();
        assert!(chain.admits(&key(102).public()));

        // An invitation admits one owner, and trying again does not change that.
        let admission = admission_of(&chain, 50, 3);
        let error =
            join(&chain, &FrozenClock::at(NOW), &streams, &submit, admission).await.unwrap_err();
        assert!(matches!(error, JoinError::Refused(Refusal::Spent)) && error.is_final(), "{error}");
        // An owner cannot join twice.
        let admission = admission_of(&chain, 51, 2);
        let mine = admission.payload.voucher.payload.owner;
        let mut other = admission.payload.clone();
        other.consent = Signed::new(Consent { owner: mine }, chain.network(), &key(103));
        let voucher = Voucher { owner: mine, node: key(103).public(), name: "guest".into() };
        other.voucher = Signed::new(voucher, chain.network(), &key(2));
        let admission = Signed::new(other, chain.network(), &key(51));
        let error =
            join(&chain, &FrozenClock::at(NOW), &streams, &submit, admission).await.unwrap_err();
        assert!(matches!(error, JoinError::Member(owner) if owner == mine), "{error}");
    }

    #[tokio::test]
    async fn a_temporary_node_does_not_give_up_at_the_rules_of_the_genesis() {
        let chain = chain().await;
        let line = invite(&chain, &key(1), key(50), InvitationKind::Temporary, NOW, Vec::new());
        let admission = admission(&line, None, &key(102), "worker".into()).unwrap();
        let checked = chain.check(&Tx::Admit(Box::new(admission))).unwrap();
        let refusal = chain.ledger().check_tx(&checked, NOW).unwrap_err();
        assert!(matches!(refusal, Refusal::OlderRules(_)), "{refusal}");
        assert!(!is_final(&refusal, &chain.ledger(), NOW));
    }

    #[tokio::test]
    async fn a_node_that_used_its_invitation_is_not_told_that_it_is_spent() {
        let (ours, theirs, mesh) = (chain().await, chain().await, Mesh::new());
        let tx = Tx::Admit(Box::new(admission_of(&ours, 50, 2)));
        let answer = |reason: String| -> Submit {
            Arc::new(move |_| {
                let reason = reason.clone();
                Box::pin(async move { Err(reason) })
            })
        };
        let spent = answer(SubmitError::Refused(Refusal::Spent.to_string()).to_string());
        let full = answer("no room".into());
        let me = mesh.node(key(102).public());
        assert_eq!(
            submit_admission(&ours, me.as_ref(), &spent, &tx).await.as_deref(),
            Some(NO_PEER)
        );
        take(&theirs, &tx).await;
        let validator = mesh.node(key(101).public());
        let refuse: Submit<_> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        let asking = async {
            let why = submit_admission(&ours, me.as_ref(), &spent, &tx).await.unwrap();
            assert!(why.contains("fetching the ledger"), "{why}");
            let why = submit_admission(&ours, me.as_ref(), &full, &tx).await;
            assert_eq!(why.as_deref(), Some("no room"));
            take(&ours, &tx).await;
            assert_eq!(submit_admission(&ours, me.as_ref(), &spent, &tx).await, None);
        };
        tokio::select! {
            biased;
            _ = serve(theirs, validator, refuse) => panic!("the chain is served until the test ends"),
            () = asking => {}
        }
    }
}
