//! Tests of fetches from peers that are dead or slow, on a paused clock.

use super::{wire::write_answer, *};
use futures::{AsyncWriteExt, StreamExt};
use protocol::port::read_frame;
use sim::clock::ElapsedClock;
use std::time::Duration;
use tokio::time::{Instant, sleep};

fn fetcher(mesh: &Mesh, config: Config) -> Fetcher {
    let clock = Arc::new(ElapsedClock(Instant::now()));
    Fetcher::new(Arc::new(MemoryBlobs::new()), mesh.node(key(1)), clock, config)
}

/// A peer that sends the first blob for one request: after `silence`, and byte by byte with `pause`
/// between them.
fn slow_peer(mesh: &Mesh, seed: u8, silence: Duration, pause: Duration) -> impl Future + use<> {
    let mut incoming = mesh.node(key(seed)).accept(PROTOCOL).expect("the protocol is free");
    async move {
        let mut stream = incoming.next().await.expect("a stream").stream;
        read_frame(&mut stream, 1 << 20).await.expect("a request");
        let mut answer = Vec::new();
        write_answer(&mut answer, Some(&blob(0).1)).await.expect("written");
        sleep(silence).await;
        for byte in answer {
            sleep(pause).await;
            stream.write_all(&[byte]).await.expect("sent");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_peer_holds_no_fetch_up_and_is_then_asked_last() {
    let mesh = Mesh::new();
    let alive = node(&mesh, 2, Config::default());
    alive.blobs.put((0..3).map(blob).collect()).await.expect("kept");
    let _unanswered = mesh.node(key(3)).accept(PROTOCOL).expect("the protocol is free");
    let day = Duration::from_secs(86_400);
    let fetcher = fetcher(&mesh, Config { fetch_answer_ms: 2 * 86_400_000, ..Config::default() });
    let from = [key(3), key(2)];
    for (cid, bytes) in (0..3).map(blob) {
        let fetched = tokio::time::timeout(day, fetcher.fetch(cid, &from)).await;
        assert_eq!(fetched, Ok(Ok(bytes)), "the fetch must not wait until the dead peer fails");
    }
    assert_eq!(mesh.opened_streams(key(1)), 2, "one stream to each peer");
}

#[tokio::test(start_paused = true)]
async fn a_slow_peer_still_counts_when_the_next_one_lacks_the_blob() {
    let mesh = Mesh::new();
    let _empty = node(&mesh, 2, Config::default());
    let slow = slow_peer(&mesh, 3, Duration::from_secs(10), Duration::ZERO);
    let (fetcher, from) = (fetcher(&mesh, Config::default()), [key(3), key(2)]);
    let (fetched, _) = tokio::join!(fetcher.fetch(blob(0).0, &from), slow);
    assert_eq!((fetched, mesh.opened_streams(key(1))), (Ok(blob(0).1), 2));
}

#[tokio::test(start_paused = true)]
async fn no_other_peer_is_asked_while_an_answer_arrives() {
    let mesh = Mesh::new();
    let _other = node(&mesh, 2, Config::default());
    let slow = slow_peer(&mesh, 3, Duration::ZERO, Duration::from_millis(90));
    let (fetcher, from) = (fetcher(&mesh, Config::default()), [key(3), key(2)]);
    let (fetched, _) = tokio::join!(fetcher.fetch(blob(0).0, &from), slow);
    assert_eq!((fetched, mesh.opened_streams(key(1))), (Ok(blob(0).1), 1));
}

#[tokio::test(start_paused = true)]
async fn abandoned_requests_count_towards_the_streams_of_a_silent_peer() {
    let (mesh, config) = (Mesh::new(), Config::default());
    let _unanswered = mesh.node(key(3)).accept(PROTOCOL).expect("the protocol is free");
    let (fetcher, from) = (fetcher(&mesh, config.clone()), [key(3)]);
    for _ in 0..=config.serve_streams_per_peer {
        let fetch = fetcher.fetch(blob(0).0, &from);
        tokio::time::timeout(Duration::from_millis(1), fetch).await.expect_err("no answer");
    }
    assert_eq!(mesh.opened_streams(key(1)), config.fetch_streams_per_peer);
}
