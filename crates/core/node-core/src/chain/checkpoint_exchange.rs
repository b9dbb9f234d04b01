//! Gives checkpoints of the ledger to peers, and takes over one instead of all earlier blocks.

use super::{
    Chain, ChainError, History,
    checkpoint::{StoredCheckpoint, all_nodes},
    run_to_end,
    throttle::cost_of_sending,
};
use concurrency::{StallGuard, StreamLimits};
use futures::{AsyncWriteExt, io::BufReader};
use identity::{PublicKey, canonical};
use ledger::{Checkpoint, Ledger};
use protocol::{
    Admission, CheckpointHead, CheckpointRequest, Header, Height, Invitation, NodeRecord,
    ProvenValidators, limits,
    port::{Incoming, Offence, Protocol, Stream, StreamError, Streams, read_frame, write_frame},
};
use std::{io, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

pub const CHECKPOINTS: Protocol = Protocol("/polity/checkpoint/1");
/// Checkpoints that are sent at the same time. New nodes are not in the roster.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 16, strangers: 8, per_peer: 4 };
const REQUEST_BYTES: usize = 64;
const FRAME_BYTES: usize = 1 << 20;
/// Sending bytes costs a stranger as much as reading them from disk this many times.
const READS_PER_SEND: usize = 16;
/// How long a peer may take for a request or a head, and be silent while the state travels.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// A state may take this long, plus [`FRAME_TIMEOUT`] for each frame.
const STATE_HEAD_START: Duration = Duration::from_secs(300);

/// Sends checkpoints to new nodes until the network closes.
///
/// # Errors
/// If the protocol is in use already.
pub async fn serve_checkpoints(chain: Chain, streams: Arc<dyn Streams>) -> Result<(), StreamError> {
    let served = chain.clone();
    let answer = move |Incoming { peer, stream }| {
        let chain = served.clone();
        async move { send(&chain, peer, stream).await.map_err(anyhow::Error::from) }
    };
    chain.serve_peers(streams, CHECKPOINTS, STREAM_LIMITS, answer)?.await
}

async fn send(chain: &Chain, peer: PublicKey, mut stream: Stream) -> io::Result<()> {
    let request = timeout(FRAME_TIMEOUT, read_frame(&mut stream, REQUEST_BYTES)).await??;
    let request = request.ok_or(io::ErrorKind::UnexpectedEof)?;
    let request = canonical::decode(&request, REQUEST_BYTES).map_err(io::Error::other)?;
    let account = chain.account(peer);
    timeout(FRAME_TIMEOUT, account.pay_for_sending(0)).await?;
    let found = chain.checkpoint(request).await.map_err(ChainError::for_peer)?;
    if let Some((head, state)) = found {
        if account.is_stranger {
            // The whole state was read, even if the peer takes none of it.
            account.charge(cost_of_sending(state.len() / READS_PER_SEND));
        }
        let head = canonical::encode(&head);
        let mut guarded = StallGuard::new(&mut stream, FRAME_TIMEOUT);
        for frame in [head.as_slice()].into_iter().chain(state.chunks(FRAME_BYTES)) {
            timeout(FRAME_TIMEOUT, account.pay_for_sending(frame.len())).await?;
            write_frame(&mut guarded, frame).await?;
        }
    }
    stream.close().await
}

/// Why a peer's checkpoint cannot be used.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error(transparent)]
    Broken(#[from] io::Error),
    #[error(transparent)]
    Invalid(#[from] protocol::Error),
}

impl From<tokio::time::error::Elapsed> for Unusable {
    fn from(error: tokio::time::error::Elapsed) -> Self {
        Self::Broken(error.into())
    }
}

fn invalid(reason: &str) -> Unusable {
    protocol::Error::Invalid { noun: "checkpoint", reason: reason.into() }.into()
}

impl Unusable {
    fn report(self, streams: &dyn Streams, peer: PublicKey) {
        match self {
            Self::Broken(error) => tracing::debug!(?peer, %error, "the peer gave no checkpoint"),
            Self::Invalid(error) => {
                tracing::warn!(peer = %peer.short(), %error, "refused a checkpoint");
                streams.penalise(peer, Offence::BadContent);
            }
        }
    }
}

/// A checkpoint whose header is proven to be final, and whose state a peer is about to send.
pub(super) struct Offer {
    peer: PublicKey,
    stream: BufReader<Stream>,
    head: CheckpointHead,
    /// The validators at the checkpoint.
    pub(super) validators: Vec<PublicKey>,
    /// The last block of this node when it checked the offer.
    tip: Header,
}

impl Offer {
    /// Asks a peer for a checkpoint; `None` if it has none that this node can continue from.
    pub(super) async fn ask(
        chain: &Chain,
        streams: &dyn Streams,
        peer: PublicKey,
        request: CheckpointRequest,
    ) -> Option<Self> {
        let offer = Self::read_head(chain, streams, peer, request).await;
        offer.map_err(|unusable| unusable.report(streams, peer)).ok().flatten()
    }

    pub(super) fn header(&self) -> &Header {
        &self.head.header
    }

    /// Receives the state, and continues from it. False if the peer did not send it.
    ///
    /// # Errors
    /// If the journal fails.
    pub(super) async fn take(
        self,
        chain: &Chain,
        streams: &dyn Streams,
    ) -> Result<bool, ChainError> {
        let (peer, tip, chain) = (self.peer, self.tip.clone(), chain.clone());
        match self.read_state().await {
            Ok((ledger, history, checkpoint)) => {
                run_to_end(async move { chain.begin_at(&tip, ledger, history, checkpoint).await })
                    .await?
            }
            Err(unusable) => {
                unusable.report(streams, peer);
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn read_head(
        chain: &Chain,
        streams: &dyn Streams,
        peer: PublicKey,
        request: CheckpointRequest,
    ) -> Result<Option<Self>, Unusable> {
        let exchange = async {
            let mut stream = streams.open(peer, CHECKPOINTS).await.map_err(io::Error::other)?;
            write_frame(&mut stream, &canonical::encode(&request)).await?;
            let mut stream = BufReader::new(stream);
            read_frame(&mut stream, limits::MESSAGE_BYTES).await.map(|frame| (stream, frame))
        };
        let (stream, Some(frame)) = timeout(FRAME_TIMEOUT, exchange).await?? else {
            return Ok(None);
        };
        let head: CheckpointHead = canonical::decode(&frame, limits::MESSAGE_BYTES)
            .map_err(|error| Unusable::Invalid(error.into()))?;
        let CheckpointHead { header, finality, hand_overs, .. } = &head;
        let proven = ProvenValidators::new(chain.genesis(), hand_overs)?;
        let validators = proven.of_header(header, hand_overs.len() as u64)?.to_vec();
        finality.check(header, chain.network(), &validators)?;
        if head.state_bytes > limits::CHECKPOINT_BYTES as u64 {
            return Err(invalid("its state is too large"));
        }
        let ledger = chain.ledger();
        let is_followed = hand_overs.iter().all(|hand_over| chain.may_follow(&hand_over.header));
        if header.height <= ledger.tip().height || !is_followed {
            return Ok(None);
        }
        // The keys of former validators could certify a chain in which they never handed over.
        let known = ledger.past_epochs().iter().map(|epoch| epoch.validators.clone());
        let known: Vec<_> = known.chain([ledger.validators().to_vec()]).collect();
        if !proven.epochs().starts_with(&known) {
            // Not an offence: after a recovery an honest peer has such a chain too.
            tracing::warn!(peer = %peer.short(), "refused a checkpoint of other validators");
            return Ok(None);
        }
        Ok(Some(Self { peer, stream, head, validators, tip: ledger.tip().clone() }))
    }

    async fn read_state(self) -> Result<(Ledger, History, StoredCheckpoint), Unusable> {
        let CheckpointHead { header, finality, hand_overs, admissions, root, state_bytes } =
            self.head;
        let mut stream = StallGuard::new(self.stream, FRAME_TIMEOUT);
        // Nothing can be checked before the end, and other offers wait meanwhile.
        let mut deadline = Instant::now() + STATE_HEAD_START;
        let mut content: Vec<u8> = Vec::new();
        while (content.len() as u64) < state_bytes {
            let missing = state_bytes - content.len() as u64;
            deadline += FRAME_TIMEOUT;
            match timeout_at(deadline, read_frame(&mut stream, FRAME_BYTES)).await?? {
                // Only the last frame is shorter: otherwise empty ones could go on forever.
                Some(frame) if frame.len() as u64 == missing.min(FRAME_BYTES as u64) => {
                    content.extend_from_slice(&frame);
                }
                Some(_) => return Err(invalid("a part of its state has the wrong size")),
                None => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            }
        }
        let checkpoint = Checkpoint { root, content };
        let ledger = Ledger::from_checkpoint(&checkpoint, header.clone())?;
        let ends = hand_overs.iter().map(|hand_over| hand_over.header.height);
        if !ends.eq(ledger.past_epochs().iter().map(|epoch| epoch.last)) {
            return Err(invalid("the proofs of its validators are not complete"));
        }
        for admission in &admissions {
            Admission::check(admission, ledger.network())?;
            let invitation = &admission.payload.invitation;
            if ledger.owner_of_key(&invitation.by) != Some(Invitation::sponsor(invitation)) {
                return Err(invalid("no owner has signed one of its admissions"));
            }
        }
        let history = History::new(hand_overs, admissions);
        let is_known = |(node, record): (&PublicKey, &NodeRecord)| {
            let admission = history.admission(node);
            let owner = admission.map(|admission| admission.payload.voucher.payload.owner);
            // Founders have no admission.
            owner == Some(record.owner).filter(|_| record.since > Height(0))
        };
        if !all_nodes(&ledger).all(is_known) {
            return Err(invalid("its admissions are not those of its nodes"));
        }
        let (finality, content) = (Some(finality), checkpoint.content.into());
        Ok((ledger, history, StoredCheckpoint { header, finality, root, content }))
    }
}
