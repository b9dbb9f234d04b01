//! Tests of many fetches and many nodes that need the same blobs, on a paused clock.

use super::*;
use futures::{AsyncRead, AsyncWrite, FutureExt};
use objects::Codec;
use protocol::port::Stream;
use sim::clock::ElapsedClock;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep, timeout};

const BLOB_BYTES: usize = 600 << 10;
const BLOBS: usize = 8;
const HOME: u8 = 1;
const FAST: usize = 1_000_000;
/// Just above the rate of a stalled transfer: a blob takes two minutes.
const SLOW: usize = 5_000;

/// A stream that delivers at a fixed rate, and counts the bytes.
struct Line {
    stream: Stream,
    bytes_per_s: usize,
    pause: Pin<Box<Sleep>>,
    count: Arc<AtomicUsize>,
}

impl AsyncRead for Line {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.pause.as_mut().poll(cx));
        let limit = buffer.len().min(self.bytes_per_s / 10);
        let bytes = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer[..limit]))?;
        self.count.fetch_add(bytes, Ordering::Relaxed);
        self.pause = Box::pin(sleep(Duration::from_secs(bytes as u64) / self.bytes_per_s as u32));
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncWrite for Line {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

/// A home with blobs that do not compress.
struct World {
    mesh: Mesh,
    _home: Node,
    blobs: Vec<(Cid, u64)>,
    /// The bytes that have come from the home, and from other nodes.
    counts: [Arc<AtomicUsize>; 2],
}

impl World {
    async fn new() -> Self {
        let mesh = Mesh::new();
        let home = node(&mesh, HOME, Config::default());
        let noise = |n: usize| identity::Digest::of("noise", &[&n.to_le_bytes()]).0;
        let mut bytes: Vec<u8> = (0..BLOB_BYTES / 32).flat_map(noise).collect();
        let mut blobs = Vec::new();
        for _ in 0..BLOBS {
            bytes.rotate_left(1);
            let cid = Cid::of(Codec::Raw, &bytes);
            home.blobs.put(vec![(cid, bytes.clone().into())]).await.expect("kept");
            blobs.push((cid, BLOB_BYTES as u64));
        }
        Self { mesh, _home: home, blobs, counts: Default::default() }
    }

    /// A node that receives at these rates from the home and from other nodes.
    fn worker(&self, seed: u8, rates: [usize; 2]) -> (Fetcher, Node) {
        let node = node(&self.mesh, seed, Config::default());
        let streams = node.streams.clone();
        let counts = self.counts.clone();
        let open: OpenExchange = Box::new(move |peer| {
            let index = usize::from(peer != key(HOME));
            let count = counts[index].clone();
            let pause = Box::pin(sleep(Duration::ZERO));
            let slow_down = move |stream| -> Stream {
                Box::new(Line { stream, bytes_per_s: rates[index], pause, count })
            };
            streams.open(peer, PROTOCOL).map(|opened| opened.map(slow_down)).boxed()
        });
        let blobs = Arc::new(node.blobs.clone());
        let clock = Arc::new(ElapsedClock(Instant::now()));
        let fetcher = Fetcher::through(open, blobs, node.streams.clone(), clock, Config::default());
        (fetcher.passing_on(), node)
    }

    async fn fetch(&self, fetcher: &Fetcher) {
        assert_eq!(fetcher.fetch_sized(&self.blobs, &[key(HOME)], u64::MAX).await, Ok(()));
    }

    /// The whole blobs that have come from the home, and from other nodes.
    fn sent(&self) -> [usize; 2] {
        self.counts.each_ref().map(|count| count.load(Ordering::Relaxed) / BLOB_BYTES)
    }
}

#[tokio::test(start_paused = true)]
async fn the_home_sends_one_copy_and_each_node_receives_one_however_many_tasks_ask() {
    let world = World::new().await;
    let workers: Vec<_> = (2..8).map(|seed| world.worker(seed, [FAST, FAST])).collect();
    let tasks = workers.iter().cycle().take(30);
    future::join_all(tasks.map(|(fetcher, _)| world.fetch(fetcher))).await;
    assert_eq!(world.sent(), [BLOBS, 5 * BLOBS]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_transfer_completes_and_counts_each_blob_once() {
    let world = World::new().await;
    let progress = Arc::new(FetchProgress::default());
    let fetcher = world.worker(2, [SLOW, SLOW]).0.reporting_to(progress.clone());
    timeout(Duration::from_secs(130), world.fetch(&fetcher)).await.expect_err("three blobs arrive");
    assert_eq!([progress.done_bytes(), progress.total_bytes()], [3 * BLOB_BYTES as u64; 2]);
    let within_a_blob = sleep(Duration::from_secs(10)).map(|()| progress.done_bytes());
    let (.., done_bytes) =
        tokio::join!(world.fetch(&fetcher), world.fetch(&fetcher), within_a_blob);
    assert!((3 * BLOB_BYTES + 1..4 * BLOB_BYTES).contains(&(done_bytes as usize)), "{done_bytes}");
    assert_eq!([progress.done_bytes(), progress.total_bytes()], [(BLOBS * BLOB_BYTES) as u64; 2]);
    assert_eq!(world.sent(), [BLOBS, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_fetch_gives_up_on_a_peer_that_trickles() {
    let world = World::new().await;
    let fetched = world.worker(2, [1_000, FAST]).0.fetch(world.blobs[0].0, &[key(HOME)]).await;
    assert!(matches!(fetched, Err(FetchError::NotFound { .. })));
}

#[tokio::test(start_paused = true)]
async fn the_home_sends_what_a_slow_empty_or_dead_peer_does_not_pass_on() {
    for kind in ["slow", "empty", "dead"] {
        let world = World::new().await;
        let (mut first, _node) = world.worker(2, [FAST, FAST]);
        match kind {
            "empty" => first = first.with_blobs(Arc::new(MemoryBlobs::new())),
            "dead" => world.mesh.cut(key(2), key(3)),
            _ => {}
        }
        world.fetch(&first).await;
        world.fetch(&world.worker(3, [FAST, SLOW]).0).await;
        assert_eq!(world.sent(), [2 * BLOBS, 0], "{kind}");
        assert_eq!(world.mesh.offences(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_does_not_wait_for_another_that_is_paused_or_has_a_slow_source_of_its_own() {
    let world = World::new().await;
    let (other_home, _node) = world.worker(2, [FAST, FAST]);
    world.fetch(&other_home).await;
    let (fetcher, _node) = world.worker(3, [FAST, SLOW]);
    let [home, other_home] = [[key(HOME)], [key(2)]];
    let mut paused = fetcher.fetch(world.blobs[0].0, &home).boxed();
    assert!(futures::poll!(&mut paused).is_pending());
    tokio::select! {
        biased;
        _ = fetcher.fetch(world.blobs[1].0, &other_home) => panic!("the slow source came first"),
        () = world.fetch(&fetcher) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_patient_fetch_outlasts_an_outage_and_keeps_what_has_arrived() {
    let world = World::new().await;
    let fetcher = world.worker(2, [FAST, FAST]).0.with_patience(Duration::from_secs(180));
    let outage = async {
        sleep(Duration::from_millis(750)).await;
        world.mesh.cut(key(HOME), key(2));
        sleep(Duration::from_secs(120)).await;
        world.mesh.heal(key(HOME), key(2));
    };
    tokio::join!(world.fetch(&fetcher), world.fetch(&fetcher), outage);
    assert_eq!(world.sent(), [BLOBS, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_fetch_leaves_a_slow_source_for_its_next_one() {
    let world = World::new().await;
    let (holder, _node) = world.worker(2, [FAST, FAST]);
    world.fetch(&holder).await;
    let (fetcher, _node) = world.worker(3, [SLOW, FAST]);
    let fetcher = Fetcher { passes_on: false, ..fetcher };
    fetcher.fetch(world.blobs[0].0, &[key(HOME), key(2)]).await.expect("fetched");
    assert_eq!(world.sent(), [BLOBS, 1]);
}
