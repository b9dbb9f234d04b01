//! Follows the chain without voting: decides when to ask which peer for blocks.

use super::{Chain, ChainError, ask, catch_up};
use bytes::Bytes;
use futures::StreamExt;
use identity::PublicKey;
use protocol::{
    ChainReply, ChainRequest, Height,
    port::{Gossip, PeerEvent, Streams, Topic},
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::{JoinError, JoinSet};

/// Topic on which nodes announce the height of their last final block.
const HEADS: Topic = Topic("polity/heads/1");
/// How often a follower asks for blocks even if no peer announced one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A node gets no announcements before its admission, so it asks this often at first.
const JOINING_INTERVAL: Duration = Duration::from_millis(200);
const JOINING_CHECKS: usize = 150;
/// Requests to peers at the same time.
const MAX_REQUESTS: usize = 4;
/// Requests to peers that are not in the roster, out of [`MAX_REQUESTS`].
const MAX_STRANGER_REQUESTS: usize = 1;
/// How long the current requests may bring no block before the next peer with a new block is asked
/// too.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// Announces every new head to peers until the chain closes.
pub async fn announce(chain: Chain, gossip: Arc<dyn Gossip>) {
    let mut head = chain.head();
    while head.changed().await.is_ok() {
        let height = *head.borrow_and_update();
        // No peer is subscribed, or the gossip queue is full: followers also ask without an
        // announcement.
        if let Err(error) = gossip.publish(HEADS, Bytes::copy_from_slice(&height.0.to_be_bytes())) {
            tracing::trace!(%error, %height, "head not announced");
        }
    }
}

/// Fetches final blocks from peers until the journal fails.
///
/// # Errors
/// A [`ChainError`] that stops the node.
pub async fn follow(
    chain: Chain,
    streams: Arc<dyn Streams>,
    gossip: Arc<dyn Gossip>,
) -> Result<(), ChainError> {
    let mut heads = gossip.subscribe(HEADS);
    let mut peers = streams.events();
    let mut check = tokio::time::interval(CHECK_INTERVAL);
    let mut joining = tokio::time::interval(JOINING_INTERVAL);
    let (mut round, mut joining_round) = (0_usize, 0);
    let mut sync = BlockSync::new(chain, streams.clone());
    loop {
        let is_joining = joining_round < JOINING_CHECKS && !sync.chain.admits(&streams.me());
        tokio::select! {
            _ = joining.tick(), if is_joining => {
                joining_round += 1;
                if sync.requests.is_empty() {
                    sync.ask_next_validator(joining_round, Request::Blocks);
                }
            }
            message = heads.next() => match message {
                Some(message) => if let Some(height) = height_of(&message.bytes) {
                    sync.on_new_height(message.source, height);
                },
                None => return Ok(()),
            },
            event = peers.next() => match event {
                Some(PeerEvent::Up(peer)) => sync.on_new_height(peer, Height(u64::MAX)),
                Some(PeerEvent::Down(_)) => {}
                None => return Ok(()),
            },
            _ = check.tick() => {
                round = round.wrapping_add(1);
                sync.ask_next_peers(round);
            }
            Some(done) = sync.tasks.join_next() => sync.finish(done)?,
        }
    }
}

fn height_of(bytes: &[u8]) -> Option<Height> {
    bytes.try_into().ok().map(u64::from_be_bytes).map(Height)
}

/// A request to a peer.
#[derive(Clone, Copy)]
pub(super) enum Request {
    /// All blocks that the peer has and this node lacks.
    Blocks,
    /// The height of the peer's last final block.
    Head,
}

/// Sends requests to several peers at the same time, one for each peer.
pub(super) struct BlockSync {
    chain: Chain,
    streams: Arc<dyn Streams>,
    pub(super) tasks: JoinSet<(PublicKey, Result<bool, ChainError>)>,
    /// The peers with a request, and whether each one is outside the roster.
    requests: BTreeMap<PublicKey, bool>,
    /// The head, and when it last grew or a request last began.
    last_progress: (Height, Instant),
    /// A peer that announced a new block while others were asked.
    next_peer: Option<(PublicKey, Height)>,
}

impl BlockSync {
    pub(super) fn new(chain: Chain, streams: Arc<dyn Streams>) -> Self {
        let last_progress = (*chain.head().borrow(), Instant::now());
        let (tasks, requests) = (JoinSet::new(), BTreeMap::new());
        Self { chain, streams, tasks, requests, last_progress, next_peer: None }
    }

    fn head(&self) -> Height {
        *self.chain.head().borrow()
    }

    /// Whether no request is open, or the open ones have brought no block for a while.
    fn is_idle_or_stalled(&mut self) -> bool {
        let head = self.head();
        if head > self.last_progress.0 {
            self.last_progress = (head, Instant::now());
        }
        self.requests.is_empty() || self.last_progress.1.elapsed() > STALL_TIMEOUT
    }

    /// Handles the news that a peer has blocks up to `height`. Many peers announce the same block
    /// and one request is enough if it is answered; the next peer is asked only if that did not
    /// help.
    fn on_new_height(&mut self, peer: PublicKey, height: Height) {
        if height <= self.head() || (self.is_idle_or_stalled() && self.start(peer, Request::Blocks))
        {
            return;
        }
        // An announcement of a stranger does not replace one of a node of the roster.
        if self.next_peer.is_none() || self.chain.admits(&peer) {
            self.next_peer = Some((peer, height));
        }
    }

    /// Starts a request to a peer unless the limits are reached. Most requests are reserved for
    /// nodes of the roster.
    fn start(&mut self, peer: PublicKey, request: Request) -> bool {
        let is_stranger = !self.chain.admits(&peer);
        let strangers = self.requests.values().filter(|stranger| **stranger).count();
        let is_full = self.requests.len() >= MAX_REQUESTS
            || (is_stranger && strangers >= MAX_STRANGER_REQUESTS);
        if is_full || self.requests.contains_key(&peer) {
            return false;
        }
        self.requests.insert(peer, is_stranger);
        self.last_progress = (self.head(), Instant::now());
        let (chain, streams) = (self.chain.clone(), self.streams.clone());
        self.tasks.spawn(async move {
            let answered = match request {
                Request::Blocks => catch_up(&chain, streams.as_ref(), peer).await,
                Request::Head => Ok(ask_head(&chain, streams.as_ref(), peer).await),
            };
            (peer, answered)
        });
        true
    }

    /// Asks one validator, one other node of the roster and one stranger for blocks; each round
    /// asks others.
    pub(super) fn ask_next_peers(&mut self, round: usize) {
        let ledger = self.chain.ledger();
        let (mut ranks, peers) = ([Vec::new(), Vec::new(), Vec::new()], self.streams.peers());
        for peer in peers {
            let rank = match () {
                () if ledger.validators().contains(&peer) => 0,
                () if ledger.roster().node(&peer).is_some() => 1,
                () => 2,
            };
            ranks[rank].push(peer);
        }
        for rank in ranks {
            if let Some(peer) = rank.get(round % rank.len().max(1)) {
                self.start(*peer, Request::Blocks);
            }
        }
    }

    /// Sends a request to one validator; each round asks another one.
    pub(super) fn ask_next_validator(&mut self, round: usize, request: Request) {
        let ledger = self.chain.ledger();
        let mut peers = self.streams.peers();
        peers.retain(|peer| ledger.validators().contains(peer));
        if let Some(peer) = peers.get(round % peers.len().max(1)) {
            self.start(*peer, request);
        }
    }

    /// Asks one peer outside the roster for blocks; each round asks another one. The peer may be a
    /// member, or even a validator, by blocks that this node lacks.
    pub(super) fn ask_next_stranger(&mut self, round: usize) {
        let mut peers = self.streams.peers();
        peers.retain(|peer| !self.chain.admits(peer));
        if let Some(peer) = peers.get(round % peers.len().max(1)) {
            self.start(*peer, Request::Blocks);
        }
    }

    /// Ends a request. If a peer announced a new block meanwhile, it may be asked now.
    pub(super) fn finish(
        &mut self,
        done: Result<(PublicKey, Result<bool, ChainError>), JoinError>,
    ) -> Result<(), ChainError> {
        match done {
            Ok((peer, caught_up)) => {
                self.requests.remove(&peer);
                caught_up?;
                if let Some((peer, height)) = self.next_peer.take() {
                    self.on_new_height(peer, height);
                }
                Ok(())
            }
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                // The task was cancelled: the node is stopping.
                Err(_) => Ok(()),
            },
        }
    }
}

/// Asks a peer for the height of its last block. True if it answered.
async fn ask_head(chain: &Chain, streams: &dyn Streams, peer: PublicKey) -> bool {
    // No such block exists, so the answer is short.
    let from = Height(u64::MAX);
    match ask(streams, peer, &ChainRequest::Blocks { from }).await {
        Ok(ChainReply::Blocks { head, .. }) => {
            chain.peer_heights().report(peer, head);
            true
        }
        _ => false,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::chain::{Config, SNAPSHOT, catch_up::WRITE_BLOCKS, serve};
    use futures::AsyncReadExt;
    use identity::{NetworkId, SecretKey, Signed};
    use protocol::{
        Block, Certificate, Founder, Genesis, HashedBlock, Params, Time, limits,
        port::{Log, Offence, Protocol, read_frame, write_frame},
    };
    use sim::{log::MemoryLog, streams::Mesh};

    const CHAIN: Protocol = Protocol("/polity/chain/1");

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// A chain of two founders. The first one is the validator.
    pub(in crate::chain) async fn chain() -> Chain {
        let founder = |n: u8| {
            let node = key(100 + n).public();
            let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let founders = vec![founder(1), founder(2)];
        let genesis =
            Genesis::found("follow".into(), Time(1), founders, 1, Params::default()).unwrap();
        Chain::in_memory(genesis).await
    }

    /// Appends a certified block to a chain.
    pub(in crate::chain) async fn grow(chain: &Chain) -> (Block, Option<Certificate>) {
        let (block, certificate) = certified_block(chain);
        chain.extend(&HashedBlock::new(block.clone()), certificate.clone()).await.unwrap();
        (block, certificate)
    }

    /// The next block of a chain.
    pub(in crate::chain) fn certified_block(chain: &Chain) -> (Block, Option<Certificate>) {
        let ledger = chain.ledger();
        let (block, _) = ledger.propose(&key(101), ledger.tip().time.after_ms(100), &[]);
        let height = block.header.height.0;
        let mut certificate = Certificate {
            epoch: 0,
            view: height,
            parent_view: height - 1,
            payload: block.header.digest(),
            signatures: Vec::new(),
        };
        let message = certificate.signing_bytes(chain.network());
        certificate.signatures.push((0, key(101).sign(&message)));
        (block, Some(certificate))
    }

    #[tokio::test]
    async fn a_reply_with_other_blocks_than_requested_is_an_offence() {
        let (mesh, ours, longer_chain) = (Mesh::new(), chain().await, chain().await);
        grow(&longer_chain).await;
        let reply = ChainReply::Blocks { head: Height(2), blocks: vec![grow(&longer_chain).await] };
        let reply = identity::canonical::encode(&reply);
        let (me, liar) = (mesh.node(key(102).public()), mesh.node(key(9).public()));
        let mut incoming = liar.accept(CHAIN).unwrap();
        // Without a limit on replies, a peer that always answers like this would keep the node busy
        // for ever.
        let lying = tokio::spawn(async move {
            for _ in 0..100 {
                let mut stream = incoming.next().await.unwrap().stream;
                read_frame(&mut stream, limits::MESSAGE_BYTES).await.unwrap();
                write_frame(&mut stream, &reply).await.unwrap();
            }
        });
        assert!(!catch_up(&ours, me.as_ref(), key(9).public()).await.unwrap());
        let offence = (key(102).public(), key(9).public(), Offence::Malformed);
        assert_eq!(mesh.offences(), [offence]);
        lying.abort();
    }

    #[tokio::test]
    async fn blocks_with_a_gap_are_all_refused() {
        let (ours, longer_chain) = (chain().await, chain().await);
        let mut blocks = Vec::new();
        for _ in 0..3 {
            let (block, certificate) = grow(&longer_chain).await;
            blocks.push((HashedBlock::new(block), certificate));
        }
        let with_a_gap = [0, 2].map(|at| (&blocks[at].0, blocks[at].1.clone()));
        let refused = ours.extend_all(&with_a_gap).await;
        assert!(matches!(refused, Err(ChainError::Gap { .. })), "{refused:?}");
        assert_eq!(ours.ledger().tip().height, Height(0));
    }

    #[tokio::test]
    async fn fetched_blocks_are_there_after_a_restart() {
        let (mesh, longer_chain) = (Mesh::new(), chain().await);
        let log = Arc::new(MemoryLog::new());
        let ours = Chain::open(longer_chain.genesis().clone(), log.clone(), &Config::default())
            .await
            .unwrap();
        // One block ahead, so that no group ends at the height of a snapshot.
        let (block, certificate) = grow(&longer_chain).await;
        ours.extend(&HashedBlock::new(block), certificate).await.unwrap();
        for _ in 0..2 * WRITE_BLOCKS {
            grow(&longer_chain).await;
        }
        let tip = longer_chain.ledger().tip().clone();
        let (me, server) = (mesh.node(key(102).public()), mesh.node(key(101).public()));
        let refuse: crate::chain::Submit = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        tokio::select! {
            biased;
            _ = serve(longer_chain, server, refuse) => panic!("the server ended"),
            taken = catch_up(&ours, me.as_ref(), key(101).public()) => assert!(taken.unwrap()),
        }
        assert_eq!(*ours.ledger().tip(), tip);
        assert!(log.value(SNAPSHOT).await.unwrap().is_some());
        let again = Chain::open(ours.genesis().clone(), log, &Config::default()).await.unwrap();
        assert_eq!(*again.ledger().tip(), tip);
    }

    #[tokio::test]
    async fn a_silent_peer_does_not_delay_others() {
        let (mesh, ours, longer_chain) = (Mesh::new(), chain().await, chain().await);
        grow(&longer_chain).await;
        let me = mesh.node(key(102).public());
        let silent = mesh.node(key(9).public());
        let mut requests = silent.accept(CHAIN).unwrap();
        let following = tokio::spawn(follow(ours.clone(), me.clone(), me));
        let mut waiting = requests.next().await.unwrap().stream;
        let honest = mesh.node(key(101).public());
        let refuse: crate::chain::Submit = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        let serving = tokio::spawn(serve(longer_chain, honest, refuse));
        let mut head = ours.head();
        let mut request = vec![0; 1024];
        loop {
            tokio::select! {
                biased;
                grown = head.wait_for(|head| *head == Height(1)) => {
                    grown.unwrap();
                    break;
                }
                read = waiting.read(&mut request) => {
                    assert_ne!(read.unwrap(), 0, "the node gave up the silent peer too early");
                }
            }
        }
        following.abort();
        serving.abort();
    }
}
