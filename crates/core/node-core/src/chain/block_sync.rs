//! Asks peers for their heights, and fetches blocks from one that is ahead.

use super::{Chain, ChainError, catch_up, network_height::ask_head, stopwatch::Stopwatch};
use identity::PublicKey;
use ledger::propagation::Fetcher;
use protocol::{
    Height,
    port::{Presence, Streams},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{task::JoinSet, time::Instant};

/// Members that are asked for their heights at the same time, and as many strangers. A validator
/// is always asked.
const MAX_PROBES: usize = 8;
/// Blocks closer together than this indicate work. The ledger is idle after this long without work.
const QUIET: Duration = Duration::from_secs(30);

/// What this node wants from a peer.
#[derive(Clone, Copy)]
pub(super) enum Request {
    /// Its height, and then the blocks that this node lacks.
    Blocks,
    /// Only its height.
    Head,
}

enum Done {
    /// With the height up to which to fetch.
    Probe(Option<Height>),
    Fetch(Result<bool, ChainError>),
}

/// Runs the requests. Each `ask_next_…` method asks another peer in each round.
pub(super) struct BlockSync {
    chain: Chain,
    streams: Arc<dyn Streams>,
    fetcher: Fetcher,
    stopwatch: Stopwatch,
    tasks: JoinSet<(PublicKey, Done)>,
    /// The peers that are being asked for their heights, and whether each is in the roster.
    probes: BTreeMap<PublicKey, bool>,
    /// The head at the last check for rest, and when a check first saw it.
    last_block: (Height, Instant),
    last_work: Instant,
}

impl BlockSync {
    pub(super) fn new(chain: Chain, streams: Arc<dyn Streams>) -> Self {
        let (fetcher, tasks, probes) = Default::default();
        let last_work = Instant::now();
        let last_block = (chain.ledger().tip().height, last_work);
        let stopwatch = Stopwatch::start();
        Self { chain, streams, fetcher, stopwatch, tasks, probes, last_block, last_work }
    }

    /// Whether the ledger makes only its heartbeats, and this node waits for no block. It must be
    /// called every few seconds.
    pub(super) fn check_rest(&mut self) -> bool {
        let ledger = self.chain.ledger();
        let head = ledger.tip().height;
        let (known, since) = self.last_block;
        let is_busy = head > known.next() || head > known && since.elapsed() < QUIET;
        let is_stalled = since.elapsed() / 2 > Duration::from_millis(ledger.params().heartbeat_ms);
        let is_waiting = self.chain.peer_heights().sync_status(&BTreeSet::new()).pending_ms > 0;
        if is_busy || is_stalled || is_waiting || !self.chain.admits(&self.streams.me()) {
            self.last_work = Instant::now();
        }
        if head > known {
            self.last_block = (head, Instant::now());
        }
        self.last_work.elapsed() >= QUIET
    }

    /// Records that a peer claims to have the blocks up to `height`.
    pub(super) fn hear(&mut self, peer: PublicKey, height: Height) {
        let ledger = self.chain.ledger();
        if ledger.validators().contains(&peer) {
            self.fetcher.hear_validator(peer, height, ledger.validators().len());
        } else {
            self.fetcher.hear(peer, height, self.chain.admits(&peer));
        }
        self.fetch();
    }

    /// Waits until a request ends or stalls, and starts the next one. Safe to cancel.
    pub(super) async fn advance(&mut self) -> Result<(), ChainError> {
        tokio::select! {
            () = self.stopwatch.until(self.fetcher.wake_at()) => {}
            Some(done) = self.tasks.join_next() => match done {
                Ok((peer, Done::Probe(height))) => {
                    self.probes.remove(&peer);
                    if let Some(height) = height {
                        self.hear(peer, height);
                    }
                }
                Ok((peer, Done::Fetch(fetched))) => {
                    self.fetcher.finish(peer);
                    fetched?;
                }
                // Otherwise the task was cancelled, because the node is stopping.
                Err(error) => if let Ok(panic) = error.try_into_panic() {
                    std::panic::resume_unwind(panic)
                },
            },
        }
        self.fetch();
        Ok(())
    }

    fn fetch(&mut self) {
        let head = *self.chain.head().borrow();
        let Some(peer) = self.fetcher.poll(self.stopwatch.now(), head) else { return };
        let (chain, streams) = (self.chain.clone(), self.streams.clone());
        self.tasks.spawn(async move {
            (peer, Done::Fetch(catch_up(&chain, streams.as_ref(), peer).await))
        });
    }

    /// Starts a request unless the limits are reached.
    pub(super) fn ask(&mut self, peer: PublicKey, request: Request) {
        let is_member = self.chain.admits(&peer);
        let alike = self.probes.values().filter(|other| **other == is_member).count();
        let is_full = alike >= MAX_PROBES && !self.chain.ledger().validators().contains(&peer);
        if is_full || self.probes.insert(peer, is_member).is_some() {
            return;
        }
        let (chain, streams) = (self.chain.clone(), self.streams.clone());
        self.tasks.spawn(async move {
            let height = ask_head(&chain, streams.as_ref(), peer).await;
            (peer, Done::Probe(height.filter(|_| matches!(request, Request::Blocks))))
        });
    }

    /// Returns false if there is no peer to ask.
    fn ask_one_of(&mut self, peers: &[PublicKey], round: usize, request: Request) -> bool {
        let Some(peer) = peers.get(round % peers.len().max(1)) else { return false };
        self.ask(*peer, request);
        true
    }

    /// Asks a neighbour of the roster, or any connected member if there is none.
    pub(super) fn ask_next_neighbour(&mut self, round: usize) {
        for mut peers in [self.streams.neighbours(), self.streams.peers()] {
            peers.retain(|peer| self.chain.admits(peer));
            if self.ask_one_of(&peers, round, Request::Blocks) {
                return;
            }
        }
    }

    /// Asks a connected validator. Returns false if there is none.
    pub(super) fn ask_next_validator(&mut self, round: usize, request: Request) -> bool {
        self.ask_one_of(&self.validators(Presence::Online), round, request)
    }

    /// Asks a validator that has no connection, and may be online.
    pub(super) fn dial_next_validator(&mut self, round: usize) {
        self.ask_one_of(&self.validators(Presence::Unknown), round, Request::Blocks);
    }

    fn validators(&self, presence: Presence) -> Vec<PublicKey> {
        let (me, mut validators) = (self.streams.me(), self.chain.ledger().validators().to_vec());
        validators.retain(|node| *node != me && self.streams.presence(node) == presence);
        validators
    }

    /// Asks a peer outside the roster. It may be a member, or even a validator, by blocks that this
    /// node lacks.
    pub(super) fn ask_next_stranger(&mut self, round: usize) {
        let mut peers = self.streams.peers();
        peers.retain(|peer| !self.chain.admits(peer));
        self.ask_one_of(&peers, round, Request::Blocks);
    }
}
