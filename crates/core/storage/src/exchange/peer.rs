//! What all fetches of a node share about one peer: its streams, and how fast it answers.

use super::referrals::MIN_REFERRED_BYTES;
use concurrency::lock;
use identity::PublicKey;
use protocol::port::Stream;
use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit},
    task::JoinSet,
    time::{Instant, sleep},
};

/// A new stream costs a round trip, but an unused one keeps its connection open.
const IDLE_STREAM_LIFETIME: Duration = Duration::from_secs(10);
/// How long other peers are preferred to one that was silent or much slower.
const AVOIDED_TIME: Duration = Duration::from_secs(15);
/// For each of three streams. On a faster link, compression takes longer than it saves.
const FAST_BYTES_PER_MS: u64 = 13_000;
/// A longer delay indicates a peer outside the local network.
const FAST_DELAY_MS: u64 = 20;

pub(super) struct Peer {
    pub(super) key: PublicKey,
    /// On all streams.
    pub(super) received_bytes: AtomicU64,
    streams: Arc<Semaphore>,
    /// Large transfers leave one stream to the small ones.
    bulk_streams: Semaphore,
    max_bulk_streams: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The oldest first, each with the timer that closes it.
    idle: VecDeque<(Stream, JoinSet<()>)>,
    speed: Speed,
    bulk_time: Option<Duration>,
    delivered_at: Option<Instant>,
    avoided_until: Option<Instant>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Speed {
    #[default]
    Unknown,
    Slow,
    Fast,
}

/// The right to use one stream to a peer.
pub(super) struct Slot<'a> {
    pub(super) peer: &'a Arc<Peer>,
    pub(super) permit: OwnedSemaphorePermit,
    pub(super) _bulk: Option<SemaphorePermit<'a>>,
}

impl Peer {
    pub(super) fn new(key: PublicKey, max_streams: usize) -> Self {
        let max_bulk_streams = (max_streams - 1).max(1);
        Self {
            key,
            received_bytes: AtomicU64::new(0),
            streams: Arc::new(Semaphore::new(max_streams)),
            bulk_streams: Semaphore::new(max_bulk_streams),
            max_bulk_streams,
            state: Mutex::default(),
        }
    }

    /// Callers get their slots in order, so the first task's input is complete first.
    pub(super) async fn slot(self: &Arc<Self>, is_bulk: bool) -> Slot<'_> {
        let _bulk = if is_bulk { self.bulk_streams.acquire().await.ok() } else { None };
        let permit = self.streams.clone().acquire_owned().await;
        Slot { peer: self, permit: permit.expect("the semaphore is never closed"), _bulk }
    }

    pub(super) fn is_sending_bulk(&self) -> bool {
        self.bulk_streams.available_permits() < self.max_bulk_streams
    }

    pub(super) fn take_idle(&self) -> Option<Stream> {
        lock(&self.state).idle.pop_back().map(|(stream, _timer)| stream)
    }

    pub(super) fn keep_idle(self: &Arc<Self>, stream: Stream) {
        let Ok(runtime) = Handle::try_current() else { return };
        let peer = Arc::downgrade(self);
        let close = async move {
            sleep(IDLE_STREAM_LIFETIME).await;
            drop(peer.upgrade().and_then(|peer| lock(&peer.state).idle.pop_front()));
        };
        let mut timer = JoinSet::new();
        timer.spawn_on(close, &runtime);
        lock(&self.state).idle.push_back((stream, timer));
    }

    /// Records that the answers to a request had `bytes` and took `elapsed_ms`.
    pub(super) fn measure(&self, bytes: u64, elapsed_ms: u64) {
        let mut state = lock(&self.state);
        if bytes > 0 {
            state.delivered_at = Some(Instant::now());
        }
        if bytes >= MIN_REFERRED_BYTES as u64 {
            let earlier = state.bulk_time.unwrap_or_default() * 3 / 4;
            state.bulk_time = Some(earlier.max(Duration::from_millis(elapsed_ms)));
            state.speed = Speed::Fast;
        }
        if elapsed_ms > FAST_DELAY_MS + bytes / FAST_BYTES_PER_MS {
            state.speed = Speed::Slow;
        }
    }

    pub(super) fn delivered_at(&self) -> Option<Instant> {
        lock(&self.state).delivered_at
    }

    pub(super) fn speed(&self) -> Speed {
        lock(&self.state).speed
    }

    /// How long the slower of the recent large requests took.
    pub(super) fn bulk_time(&self) -> Option<Duration> {
        lock(&self.state).bulk_time
    }

    pub(super) fn set_avoided(&self, is_avoided: bool) {
        lock(&self.state).avoided_until = is_avoided.then(|| Instant::now() + AVOIDED_TIME);
    }

    pub(super) fn avoided_until(&self) -> Option<Instant> {
        lock(&self.state).avoided_until.filter(|until| Instant::now() < *until)
    }
}

pub(super) fn total_bytes(peers: &[Arc<Peer>]) -> u64 {
    peers.iter().map(|peer| peer.received_bytes.load(Relaxed)).sum()
}
