//! A member behind a slow link of 20 Mbit/s. Time is simulated.

use super::{
    key,
    test_cluster::{Member, TestCluster, until},
    test_log::TestLog,
    test_machine::Input,
};
use crate::{Begin, Config};
use futures::{AsyncReadExt, AsyncWriteExt, FutureExt, StreamExt};
use identity::PublicKey;
use protocol::port::{
    Answer, Events, Incoming, Offence, PeerEvent, Protocol, Stream, StreamError, Streams,
};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::duplex,
    sync::mpsc,
    task::JoinSet,
    time::{Instant, timeout},
};
use tokio_util::compat::TokioAsyncReadCompatExt;

const BYTES_PER_S: u32 = 20_000_000 / 8;
/// What each stream gets of a crowded link: a tenth of 5 Mbit/s.
const CROWDED_BYTES_PER_S: u32 = 62_500;
/// Size of the chunks on the link, and how many may be on their way: 8 MiB in total, which a
/// transport accepts before the other end has them.
const CHUNK_BYTES: usize = 16 << 10;
const WINDOW: usize = 512;

/// One direction of the link, shared by all streams.
#[derive(Clone)]
struct Direction {
    free_at: Arc<Mutex<Instant>>,
    delay: Duration,
    bytes_per_s: u32,
}

impl Direction {
    fn new(delay: Duration) -> Self {
        Self { free_at: Arc::new(Mutex::new(Instant::now())), delay, bytes_per_s: BYTES_PER_S }
    }

    /// When data of this size arrives that is sent now.
    fn carry(&self, bytes: usize) -> Instant {
        let mut free = self.free_at.lock().unwrap();
        let time = Duration::from_secs(1) * u32::try_from(bytes).unwrap() / self.bytes_per_s;
        *free = (*free).max(Instant::now()) + time;
        *free + self.delay
    }
}

/// The network of a node behind the link.
struct SlowStreams {
    network: Arc<dyn Streams>,
    link: Link,
}

impl SlowStreams {
    /// The network of node `n`, with this delay each way.
    fn new(test_cluster: &TestCluster, n: u8, delay_ms: u64) -> Arc<Self> {
        let [up, down] = [delay_ms; 2].map(Duration::from_millis).map(Direction::new);
        let link = Link { up, down, is_crowded: false, carrying: Arc::default() };
        Arc::new(Self { network: test_cluster.mesh.node(key(n)), link })
    }
}

#[derive(Clone)]
struct Link {
    up: Direction,
    down: Direction,
    is_crowded: bool,
    carrying: Arc<Mutex<JoinSet<()>>>,
}

impl Link {
    /// The near end of a stream over the link.
    fn carry(&self, far: Stream) -> Stream {
        let (near, middle) = duplex(CHUNK_BYTES);
        let (from_near, to_near) = middle.compat().split();
        let (from_far, to_far) = far.split();
        let share = |whole: &Direction| match self.is_crowded {
            true => Direction { bytes_per_s: CROWDED_BYTES_PER_S, ..Direction::new(whole.delay) },
            false => whole.clone(),
        };
        let mut carrying = self.carrying.lock().unwrap();
        carrying.spawn(carry(from_near, to_far, share(&self.up)));
        carrying.spawn(carry(from_far, to_near, share(&self.down)));
        Box::new(near.compat())
    }
}

/// Copies data until either end is closed.
async fn carry(
    mut from: impl futures::AsyncRead + Unpin,
    mut to: impl futures::AsyncWrite + Unpin,
    direction: Direction,
) {
    let (sent, mut arriving) = mpsc::channel::<(Instant, Vec<u8>)>(WINDOW);
    let sending = async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = from.read(&mut chunk).await {
            if sent.send((direction.carry(count), chunk[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let receiving = async move {
        while let Some((at, bytes)) = arriving.recv().await {
            tokio::time::sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() || to.flush().await.is_err() {
                return;
            }
        }
        // The other end may be closed already.
        let _gone = to.close().await;
    };
    tokio::join!(sending, receiving);
}

impl Streams for SlowStreams {
    fn me(&self) -> PublicKey {
        self.network.me()
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        let (opened, link) = (self.network.open(peer, protocol), self.link.clone());
        async move {
            // One round trip to agree on the protocol.
            tokio::time::sleep(link.up.delay + link.down.delay).await;
            Ok(link.carry(opened.await?))
        }
        .boxed()
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        let link = self.link.clone();
        let over = move |Incoming { peer, stream }| Incoming { peer, stream: link.carry(stream) };
        Ok(self.network.accept(protocol)?.map(over).boxed())
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.network.peers()
    }

    fn events(&self) -> Events<PeerEvent> {
        self.network.events()
    }

    fn know(&self, peer: PublicKey, addresses: Vec<String>) {
        self.network.know(peer, addresses);
    }

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        self.network.penalise(peer, offence);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_behind_a_slow_link_catches_up_without_an_election() {
    // The member must catch up by entries, without a snapshot.
    let config =
        Config { snapshot_entries: 1_000_000, keep_entries: 1_000_000, ..Config::default() };
    let test_cluster = TestCluster::with(config);
    let mut members = vec![test_cluster.found().await, test_cluster.join(2).await];
    let slow = SlowStreams::new(&test_cluster, 3, 50);
    let begin = Begin::Join { seeds: vec![key(1)] };
    members.push(test_cluster.start_over(slow, 3, begin, TestLog::new()).await);
    until(&members, || members.iter().all(|member| member.voters() == 3)).await;

    test_cluster.part(&[3], &[1, 2]);
    let text = |bytes: usize| Input::Text("x".repeat(bytes));
    for bytes in [1 << 20; 6].into_iter().chain([4 << 20]) {
        members[0].cluster.propose_with_retry(text(bytes), u64::MAX).await.unwrap();
    }
    let (last, term) = (members[0].cluster.status().last, members[0].cluster.status().term);
    test_cluster.heal(&[3], &[1, 2]);
    members[1].add(7).await;
    until(&members, || members[2].cluster.status().applied > last).await;
    assert_eq!(members[0].cluster.status().term, term, "nobody else had to lead");
}

#[tokio::test(start_paused = true)]
async fn a_large_input_crosses_a_crowded_link_in_both_directions() {
    let test_cluster = TestCluster::with(Config::default());
    let mut members = vec![test_cluster.found().await, test_cluster.join(2).await];
    let mut slow = SlowStreams::new(&test_cluster, 3, 50);
    Arc::get_mut(&mut slow).unwrap().link.is_crowded = true;
    let begin = Begin::Join { seeds: vec![key(1)] };
    members.push(test_cluster.start_over(slow, 3, begin, TestLog::new()).await);
    until(&members, || members.iter().all(|member| member.voters() == 3)).await;
    let input = Input::Text("x".repeat(512 << 10));
    members[2].cluster.propose_with_retry(input, 60_000).await.unwrap();
}

/// Three voters. The first one leads, and has this delay each way.
pub(super) async fn with_distant_leader(test_cluster: &TestCluster, delay_ms: u64) -> [Member; 3] {
    let slow = SlowStreams::new(test_cluster, 1, delay_ms);
    let begin = Begin::Found { name: "home".into() };
    let founder = test_cluster.start_over(slow, 1, begin, TestLog::new()).await;
    let joining = async { [founder, test_cluster.join(2).await, test_cluster.join(3).await] };
    let members = timeout(Duration::from_secs(60), joining).await.expect("the others join");
    until(&members, || members.iter().all(|member| member.voters() == 3)).await;
    members
}

#[tokio::test(start_paused = true)]
async fn a_leader_works_although_answers_take_longer_than_the_pause_between_heartbeats() {
    for delay_ms in [55, 75, 100] {
        let test_cluster = TestCluster::with(Config::default());
        let members = with_distant_leader(&test_cluster, delay_ms).await;
        let term = members[0].cluster.status().term;
        for number in 0..3 {
            // At rest, only the answers to heartbeats show the leader that it has a majority.
            tokio::time::sleep(Duration::from_secs(2)).await;
            members[0].add(number).await;
        }
        assert_eq!(members[0].cluster.status().term, term, "{delay_ms} ms");
    }
}
