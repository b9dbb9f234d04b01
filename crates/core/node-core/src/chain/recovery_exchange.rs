//! Exchanges recoveries of the ledger with peers, and completes the one that the owner has agreed
//! to once enough validators have signed it.

use super::{Chain, ChainError, catch_up, peers::first_turn, run_to_end};
use api::RecoveryInfo;
use concurrency::StreamLimits;
use futures::{AsyncWriteExt, future::join_all};
use identity::{Digest, PublicKey, SecretKey, Signature, canonical};
use ledger::Ledger;
use protocol::{
    Block, HandOver, HashedBlock, ProvenValidators, Recovery, RecoveryReport, limits,
    port::{Clock, Incoming, Offence, Protocol, StreamError, Streams, read_frame, write_frame},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::timeout};

pub const RECOVERIES: Protocol = Protocol("/polity/recovery/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 64, strangers: 8, per_peer: 4 };
/// How long a peer may take for its report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Neighbours that a periodic survey asks beside the validators.
const SURVEYED_NEIGHBOURS: usize = 12;
/// How often a validator asks its peers while the ledger has stalled.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);

/// A recovery that the ledger of this node has not gone through.
#[derive(Clone)]
pub struct OpenRecovery {
    pub recovery: Recovery,
    /// The valid signatures of old validators.
    pub signatures: BTreeMap<PublicKey, Signature>,
    pub needed: usize,
}

impl OpenRecovery {
    /// A proposal to recover after the last block of a ledger.
    pub fn unsigned(recovery: Recovery, ledger: &Ledger) -> Self {
        let needed = Recovery::threshold(ledger.validators().len());
        Self { recovery, signatures: BTreeMap::new(), needed }
    }

    pub fn has_enough_signatures(&self) -> bool {
        self.signatures.len() >= self.needed
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub struct RecoveryExchange {
    chain: Chain,
    streams: Arc<dyn Streams>,
    key: SecretKey,
    /// Held from asking peers to using their answers, so that the agreement does not change
    /// between.
    survey_lock: Arc<Mutex<()>>,
}

impl RecoveryExchange {
    pub fn new(chain: Chain, streams: Arc<dyn Streams>, key: SecretKey) -> Self {
        Self { chain, streams, key, survey_lock: Arc::default() }
    }

    /// Answers peers, and asks them while the ledger has stalled.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn run(self, clock: Arc<dyn Clock>) -> anyhow::Result<()> {
        tokio::select! {
            served = self.serve() => Ok(served?),
            error = self.watch(clock.as_ref()) => Err(error.into()),
        }
    }

    /// The open recoveries, those with most signatures first. This first fetches the blocks of the
    /// validators and all connected peers, because a recovery must follow the last one of them.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn list(&self) -> Result<Vec<OpenRecovery>, ChainError> {
        self.chain.reach_validators(self.streams.as_ref()).await;
        let _surveying = self.survey_lock.lock().await;
        self.fetch_blocks().await?;
        Ok(self.survey(self.chain.best_peers(self.streams.as_ref())).await)
    }

    /// Agrees to a recovery, and goes through it if it has enough signatures. Returns it with the
    /// signatures that it has now.
    ///
    /// # Errors
    /// If the journal fails.
    pub async fn agree(&self, open: OpenRecovery) -> Result<OpenRecovery, ChainError> {
        let _surveying = self.survey_lock.lock().await;
        self.chain.store_agreement(open.recovery.clone()).await?;
        let now_open = self.survey(self.chain.best_peers(self.streams.as_ref())).await;
        self.complete(&now_open).await?;
        self.fetch_blocks().await?;
        Ok(now_open.into_iter().find(|other| other.recovery == open.recovery).unwrap_or(open))
    }

    pub fn describe(&self, open: &OpenRecovery) -> RecoveryInfo {
        let id = open.recovery.id();
        RecoveryInfo {
            id,
            after: open.recovery.after,
            validators: open.recovery.validators.clone(),
            signed_by: open.signatures.keys().copied().collect(),
            needed: u32::try_from(open.needed).unwrap_or(u32::MAX),
            // An id from the start of the node lets it follow a recovery, but not sign one.
            agreed: match open.has_enough_signatures() {
                true => self.chain.has_agreed_to(id),
                false => self.chain.agreed_recovery().as_ref() == Some(&open.recovery),
            },
        }
    }

    async fn fetch_blocks(&self) -> Result<(), ChainError> {
        let streams = self.streams.as_ref();
        let peers = self.chain.best_peers(streams).into_iter();
        let fetched = join_all(peers.map(|peer| catch_up(&self.chain, streams, peer))).await;
        fetched.into_iter().try_for_each(|result| result.map(drop))
    }

    /// Runs until the journal fails.
    async fn watch(&self, clock: &dyn Clock) -> ChainError {
        let (mut logged, mut round) = (None, first_turn(self.key.public()));
        loop {
            tokio::time::sleep(SURVEY_INTERVAL).await;
            round = round.wrapping_add(1);
            let ledger = self.chain.ledger();
            let is_stalled =
                clock.now().since_ms(ledger.tip().time) / 2 > ledger.params().heartbeat_ms;
            let needs_survey = self.chain.0.recovery.borrow().needs_survey;
            let is_known = self.chain.recovery_to_report().is_some();
            let is_turn = || {
                ledger.validators().contains(&self.key.public())
                    || self.chain.is_turn_to_dial(round)
            };
            let peers = if needs_survey && !is_known {
                // The peer that has sent the recovery may not be a neighbour.
                self.chain.best_peers(self.streams.as_ref())
            } else if (is_stalled || is_known) && is_turn() {
                self.validators_and_neighbours().await
            } else {
                continue;
            };
            let _surveying = self.survey_lock.lock().await;
            let open = self.survey(peers).await;
            let id = open.first().map(|open| open.recovery.id());
            if let Some(id) = id.filter(|id| logged != Some(*id) && !self.chain.has_agreed_to(*id))
            {
                logged = Some(id);
                tracing::warn!(
                    "other owners say that the ledger has lost its validators, and continue it with \
                     new ones. Ask them; to agree, run: polity validator recover {id} (or, if this \
                     node is still starting: polity up --accept-recovery {id})"
                );
            }
            if let Err(error) = self.complete(&open).await {
                return error;
            }
        }
    }

    async fn validators_and_neighbours(&self) -> Vec<PublicKey> {
        let mut peers = self.chain.reach_validators(self.streams.as_ref()).await;
        peers.remove(&self.key.public());
        // Strangers may be members by blocks that follow the recovery. A newcomer has no
        // neighbours.
        let (mut others, mut connected) = (self.streams.neighbours(), self.streams.peers());
        connected.retain(|peer| others.is_empty() || !self.chain.admits(peer));
        others.extend(connected);
        peers.extend(others.into_iter().take(SURVEYED_NEIGHBOURS));
        peers.into_iter().collect()
    }

    /// Appends the block of the recovery that this validator has signed, if enough others have too.
    /// All other nodes fetch that block like any other.
    async fn complete(&self, open: &[OpenRecovery]) -> Result<(), ChainError> {
        let ledger = self.chain.ledger();
        let Some((recovery, block)) = self.own_proposal(&ledger) else { return Ok(()) };
        let signed =
            open.iter().find(|open| open.recovery == recovery && open.has_enough_signatures());
        let Some(OpenRecovery { signatures, .. }) = signed else { return Ok(()) };
        let validators = ledger.validators();
        let certificate =
            Recovery::certificate(&block.header, (ledger.epoch(), validators), signatures);
        // A peer may have reported signatures for another block with the same id.
        if let Err(error) =
            block.header.check_certificate(&certificate, ledger.network(), validators)
        {
            tracing::warn!(%error, "the signatures of a recovery are not for this ledger");
            return Ok(());
        }
        let chain = self.chain.clone();
        run_to_end(async move { chain.extend(&HashedBlock::new(block), Some(certificate)).await })
            .await
    }

    /// The recovery that this node signs as a validator, and its block.
    fn own_proposal(&self, ledger: &Ledger) -> Option<(Recovery, Block)> {
        let recovery = self.chain.agreed_recovery()?;
        let is_voting = self.chain.0.recovery.borrow().is_voting;
        if is_voting || !ledger.validators().contains(&self.key.public()) {
            return None;
        }
        block_of(&recovery, ledger).map(|block| (recovery, block))
    }

    fn own_signature(&self) -> Option<(Recovery, Signature)> {
        let (recovery, block) = self.own_proposal(&self.chain.ledger())?;
        Some((recovery, Recovery::sign(&block.header, &self.key)))
    }

    /// Asks peers. No signature is kept from one survey to the next, because its validator may
    /// agree to another recovery meanwhile.
    async fn survey(&self, peers: Vec<PublicKey>) -> Vec<OpenRecovery> {
        let reports = join_all(peers.iter().map(|peer| self.ask(*peer))).await;
        let own = RecoveryReport { hand_overs: Vec::new(), signed: self.own_signature() };
        let ledger = self.chain.ledger();
        let mut found = BTreeMap::<Digest, OpenRecovery>::new();
        for (node, report) in peers.into_iter().zip(reports).chain([(self.key.public(), own)]) {
            let proposed = report
                .signed
                .and_then(|(recovery, signature)| proposed_by(node, recovery, signature, &ledger));
            for open in self
                .recovery_in_hand_overs(node, &report.hand_overs, &ledger)
                .into_iter()
                .chain(proposed)
            {
                let known = found.entry(open.recovery.id()).or_insert_with(|| open.clone());
                known.signatures.extend(open.signatures);
            }
        }
        let mut open: Vec<_> = found.into_values().collect();
        open.sort_by_key(|open| std::cmp::Reverse(open.signatures.len()));
        let reported = open.first().map(|open| open.recovery.id());
        self.chain.0.recovery.send_modify(|state| {
            (state.reported, state.needs_survey) = (reported, false);
        });
        open
    }

    /// The first recovery in the hand-overs of a peer that the owner of this node has not agreed
    /// to, or else the first that the ledger lacks.
    fn recovery_in_hand_overs(
        &self,
        peer: PublicKey,
        hand_overs: &[HandOver],
        ledger: &Ledger,
    ) -> Option<OpenRecovery> {
        let recoveries = hand_overs.iter().enumerate();
        let (epoch, recovery) = recoveries
            .filter_map(|(epoch, hand_over)| Some((epoch, hand_over.recovery()?)))
            // Validators that have handed over long ago have no say.
            .filter(|(epoch, _)| *epoch as u64 + 1 >= ledger.epoch())
            .filter(|(_, recovery)| ledger.recoveries().all(|done| done != recovery.id()))
            .min_by_key(|(_, recovery)| self.chain.has_agreed_to(recovery.id()))?;
        let proven = ProvenValidators::new(self.chain.genesis(), &hand_overs[..=epoch]);
        let proven = proven.inspect_err(|error| {
            tracing::warn!(peer = %peer.short(), %error, "refused a recovery of the ledger");
            self.streams.penalise(peer, Offence::BadSignature);
        });
        let validators = proven.ok()?.epochs()[epoch].clone();
        let signatures = hand_overs[epoch].certificate.signatures.iter();
        let signatures = signatures.map(|(at, signature)| (validators[*at as usize], *signature));
        let needed = Recovery::threshold(validators.len());
        Some(OpenRecovery { recovery, signatures: signatures.collect(), needed })
    }

    /// The report of a peer; an empty one if the peer gives none, as older versions do.
    async fn ask(&self, peer: PublicKey) -> RecoveryReport {
        let exchange = async {
            let mut stream = self.streams.open(peer, RECOVERIES).await?;
            let frame = read_frame(&mut stream, limits::MESSAGE_BYTES).await?;
            anyhow::Ok(canonical::decode(&frame.unwrap_or_default(), limits::MESSAGE_BYTES)?)
        };
        let report =
            timeout(REPORT_TIMEOUT, exchange).await.unwrap_or_else(|late| Err(late.into()));
        report.unwrap_or_else(|error| {
            tracing::debug!(?peer, %error, "the peer did not report its recoveries");
            RecoveryReport::default()
        })
    }

    async fn serve(&self) -> Result<(), StreamError> {
        let exchange = self.clone();
        let answer = move |Incoming { peer, mut stream }| {
            let exchange = exchange.clone();
            async move {
                let send = async {
                    let account = exchange.chain.account(peer);
                    account.pay_for_sending(0).await;
                    let report = exchange.report().await.map_err(ChainError::for_peer)?;
                    let report = canonical::encode(&report);
                    account.pay_for_sending(report.len()).await;
                    write_frame(&mut stream, &report).await?;
                    stream.close().await
                };
                timeout(REPORT_TIMEOUT, send).await?.map_err(anyhow::Error::from)
            }
        };
        self.chain.serve_peers(self.streams.clone(), RECOVERIES, STREAM_LIMITS, answer)?.await
    }

    async fn report(&self) -> Result<RecoveryReport, ChainError> {
        let signed = self.own_signature();
        let ledger = self.chain.ledger();
        let last = ledger.past_epochs().iter().rposition(|epoch| epoch.recovery.is_some());
        let hand_overs = self.chain.hand_overs(last.map_or(0, |last| last as u64 + 1)).await?;
        Ok(RecoveryReport { hand_overs, signed })
    }
}

/// The block of a recovery, if that can follow the last block of the ledger.
fn block_of(recovery: &Recovery, ledger: &Ledger) -> Option<Block> {
    let block = ledger.recovery_block(&recovery.validators).ok()?;
    (block.header.recovery_id() == Some(recovery.id())).then_some(block)
}

/// The recovery that a node has signed, if the node is a validator and has the same last block.
fn proposed_by(
    node: PublicKey,
    recovery: Recovery,
    signature: Signature,
    ledger: &Ledger,
) -> Option<OpenRecovery> {
    let is_valid = ledger.validators().contains(&node)
        && Recovery::is_signed_by(&block_of(&recovery, ledger)?.header, node, signature);
    let signatures = BTreeMap::from([(node, signature)]);
    is_valid.then(|| OpenRecovery { signatures, ..OpenRecovery::unsigned(recovery, ledger) })
}
