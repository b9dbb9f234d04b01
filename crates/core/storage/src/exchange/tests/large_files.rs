//! Tests of fetches from several holders, and of compression.

use super::{wire::decode_request, wire::write_answer, *};
use futures::StreamExt;
use objects::Codec;
use protocol::port::{read_frame, write_frame};
use std::sync::{Mutex, atomic::AtomicU64};

const MIB: usize = 1 << 20;
const BLOCKS: usize = 12;

/// Every reading adds the first field, in milliseconds, and no wait ends.
struct SteppingClock(u64, AtomicU64);

impl Clock for SteppingClock {
    fn now(&self) -> Time {
        Time(self.1.fetch_add(self.0, Ordering::Relaxed))
    }

    fn until(&self, _: Time) -> Answer<'static, ()> {
        Box::pin(future::pending())
    }
}

/// A large file that compresses well, and a node that has only its root.
struct World {
    mesh: Mesh,
    content: Bytes,
    root: Cid,
    all: MemoryBlobs,
    own: MemoryBlobs,
    fetcher: Fetcher,
}

impl World {
    async fn new(fetch_window: usize, step_ms: u64) -> Self {
        let parts: Vec<_> = (0..BLOCKS).map(|index| vec![index as u8; MIB]).collect();
        let content = Bytes::from(parts.concat());
        let (root, blocks) = objects::file(&content);
        let (mesh, all, own) = (Mesh::new(), MemoryBlobs::new(), MemoryBlobs::new());
        let mut blocks: Vec<_> = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
        all.put(blocks.clone()).await.expect("kept");
        blocks.retain(|(cid, _)| *cid == root.cid);
        own.put(blocks).await.expect("kept");
        let clock = Arc::new(SteppingClock(step_ms, 0.into()));
        let config = Config { fetch_window, ..Config::default() };
        let fetcher = Fetcher::new(Arc::new(own.clone()), mesh.node(key(1)), clock, config);
        Self { mesh, content, root: root.cid, all, own, fetcher: fetcher.passing_on() }
    }

    /// A server with the file, and the CIDs that it was asked for.
    fn holder(&self, seed: u8) -> (Server, Arc<Mutex<Vec<Cid>>>) {
        let asked = Arc::new(Mutex::new(Vec::new()));
        let log = asked.clone();
        let gate = Arc::new(move |_: PublicKey, cid: &Cid| {
            concurrency::lock(&log).push(*cid);
            true
        });
        let (blobs, clock) = (Arc::new(self.all.clone()), Arc::new(TestClock::default()));
        let server = serve(blobs, self.mesh.node(key(seed)), clock, gate, Config::default());
        (server.expect("the protocol is free"), asked)
    }

    async fn assert_fetches(&self) {
        let size_bytes = self.content.len() as u64;
        let fetched = self.fetcher.fetch_file_unchecked(self.root, &[key(2)], size_bytes).await;
        assert_eq!(fetched, Ok(size_bytes));
        let stored = self.fetcher.read_file(self.root, &[], size_bytes).await.expect("all is here");
        assert!(stored == self.content);
    }
}

#[tokio::test(start_paused = true)]
async fn holders_share_a_large_file_and_empty_or_dead_peers_do_no_harm() {
    let world = World::new(1, 0).await;
    let holders = [2, 3, 4].map(|seed| world.holder(seed));
    let _empty = node(&world.mesh, 5, Config::default());
    let _unanswered = world.mesh.node(key(6)).accept(PROTOCOL).expect("the protocol is free");
    world.assert_fetches().await;
    let is_block = |cid: &&Cid| **cid != referrals::marker();
    let counts =
        holders.map(|(_, asked)| concurrency::lock(&asked).iter().filter(is_block).count());
    assert!(counts.iter().all(|count| (2..BLOCKS - 3).contains(count)), "{counts:?}");
}

#[tokio::test]
async fn blocks_beyond_the_stated_size_are_not_fetched() {
    let world = World::new(1, 0).await;
    let _holders = [2, 3].map(|seed| world.holder(seed));
    let cids: Vec<_> = world.content.chunks(MIB).map(|part| Cid::of(Codec::Raw, part)).collect();
    let understated: Vec<_> = cids.iter().map(|cid| (*cid, 1)).collect();
    let fetched = world.fetcher.fetch_sized(&understated, &[key(2)], 9).await;
    assert!(matches!(fetched, Err(FetchError::Content(_))), "{fetched:?}");
    let stored = world.own.has(cids).await.expect("memory answers");
    assert!(stored.iter().filter(|is_here| **is_here).count() <= 2, "{stored:?}");
}

#[tokio::test]
async fn only_a_slow_link_asks_for_compression() {
    for (step_ms, is_slow) in [(1, false), (1_000, true)] {
        let world = World::new(4, step_ms).await;
        let (_server, asked) = world.holder(2);
        world.assert_fetches().await;
        assert_eq!(concurrency::lock(&asked).contains(&compression::marker()), is_slow);
    }
}

#[tokio::test]
async fn a_server_of_an_earlier_release_serves_a_slow_link() {
    let world = World::new(4, 1_000).await;
    let incoming = world.mesh.node(key(2)).accept(PROTOCOL).expect("the protocol is free");
    let all = &world.all;
    let earlier = incoming.for_each_concurrent(None, |mut next| async move {
        while let Some(request) = read_frame(&mut next.stream, MIB).await.expect("whole") {
            for cid in decode_request(&request).expect("only CIDs") {
                let blob = all.get(cid).await.expect("memory answers");
                write_answer(&mut next.stream, blob.as_ref()).await.expect("sent");
            }
        }
    });
    tokio::select! {
        () = world.assert_fetches() => {}
        () = earlier => panic!("the mesh has closed"),
    }
}

#[tokio::test]
async fn a_server_compresses_only_when_asked_and_only_what_shrinks() {
    let mesh = Mesh::new();
    let holder = node(&mesh, 2, Config::default());
    let noise = (0..4_096_u32).flat_map(|n| identity::Digest::of("noise", &[&n.to_le_bytes()]).0);
    let blobs = [vec![7; MIB], noise.collect()].map(|it| (Cid::of(Codec::Raw, &it), it.into()));
    holder.blobs.put(blobs.to_vec()).await.expect("kept");
    let mut stream = mesh.node(key(1)).open(key(2), PROTOCOL).await.expect("open");
    let wants = [compression::marker(), blobs[0].0, blobs[1].0];
    for (wants, tags) in [(&wants[..], &[0, 2, 1][..]), (&wants[1..], &[1, 1])] {
        write_frame(&mut stream, &wire::encode_request(wants)).await.expect("sent");
        for tag in tags {
            let frame = read_frame(&mut stream, 2 * MIB).await.expect("whole").expect("an answer");
            assert_eq!(frame[0], *tag);
        }
    }
}

#[tokio::test]
async fn decompression_is_bounded() {
    let blob = Bytes::from(vec![7; MIB]);
    let frame = compression::compress(blob.clone()).await.expect("done").expect("it shrinks");
    assert!(compression::decompress(&frame, MIB) == Some(blob.clone()));
    assert!(compression::decompress(&frame, MIB - 1).is_none());
    let without_size = zstd::encode_all(&blob[..], 1).expect("done");
    for wrong in [&frame[..frame.len() - 1], &frame.repeat(2), &without_size, &[]] {
        assert!(compression::decompress(wrong, 4 * MIB).is_none());
    }
}
