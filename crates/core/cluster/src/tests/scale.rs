//! Counts the messages of clusters of 50 and 1,000 members.

use super::{key, test_cluster::TestCluster, test_machine::Input, workers::eventually};
use crate::{Config, MEMBERS, engine::Member, start};
use futures::{AsyncRead, AsyncWrite, FutureExt, StreamExt, TryFutureExt};
use identity::PublicKey;
use protocol::port::{
    Answer, Events, Incoming, Offence, PeerEvent, Protocol, Stream, StreamError, Streams,
};
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

const ENTRIES: usize = 100;
/// Longer than the pause of every periodic task of a worker.
const IDLE_SECONDS: usize = 6;

#[tokio::test(start_paused = true)]
async fn a_cluster_of_a_thousand_sends_no_more_than_one_of_fifty() {
    let (small, large) = (measure(50).await, measure(MEMBERS).await);
    println!("{:<44}{:>10}{MEMBERS:>10}", "members", 50);
    let mut grown = Vec::new();
    for ((what, small), (_, large)) in small.into_iter().zip(large) {
        println!("{what:<44}{small:>10.2}{large:>10.2}");
        // A join whose cost followed the size of the cluster would cost twenty times as much.
        let limit = if what.contains("join") { 3.0 } else { 1.3 };
        grown.extend((large > small * limit).then_some(what));
    }
    assert!(grown.is_empty(), "{grown:?}");
}

async fn measure(count: usize) -> Vec<(String, f64)> {
    let test_cluster = TestCluster::with(Config::default());
    let (mut members, mut sent) = (Vec::new(), Vec::<Arc<Sent>>::new());
    for n in 0..count {
        let node = test_cluster.mesh.node(if n == 0 { key(1) } else { Member::from(n as u64).0 });
        sent.push(Arc::default());
        let streams = Arc::new(Counted { inner: node as Arc<dyn Streams>, sent: sent[n].clone() });
        members.push(start(test_cluster.parts_of(streams)).await.unwrap());
    }
    let leader = &members[0].0;
    let voters = || leader.status().members.iter().filter(|it| it.votes).count();
    eventually("five members vote", || voters() == 5 && leader.status().at_rest).await;
    assert_eq!(leader.workers().len(), count - 7);

    let bytes: usize = sent.iter().map(|it| it.bytes.load(Relaxed)).sum();
    let mut rows =
        vec![("bytes for each join, all nodes".to_string(), bytes as f64 / count as f64)];
    let mut record = |what: &str, times: usize| {
        let counts: Vec<_> = sent.iter().map(|it| it.messages.swap(0, Relaxed)).collect();
        let all = counts.iter().sum::<usize>() as f64;
        let parts =
            [("leader", counts[0] as f64), ("all nodes", all), ("per node", all / count as f64)];
        for (who, messages) in parts {
            rows.push((format!("messages for each {what}, {who}"), messages / times as f64));
        }
        counts[7..].iter().sum::<usize>()
    };
    record("join", count);
    for _ in 0..ENTRIES {
        leader.propose(Input::Text("entry".into())).await.unwrap();
    }
    assert_eq!(record("entry", ENTRIES), 0, "workers send nothing");
    tokio::time::sleep(Duration::from_secs(IDLE_SECONDS as u64)).await;
    assert_eq!(record("idle second", IDLE_SECONDS), 0, "workers send nothing");

    members[count - 1].0.propose_with_retry(Input::Add(7), 5_000).await.unwrap();
    assert!(members[count / 2].0.read(|it| it.added.contains(&7)).await.unwrap());
    rows
}

#[derive(Default)]
struct Sent {
    messages: AtomicUsize,
    bytes: AtomicUsize,
}

/// The streams of a node, or one of them.
struct Counted<T> {
    inner: T,
    sent: Arc<Sent>,
}

impl Streams for Counted<Arc<dyn Streams>> {
    fn me(&self) -> PublicKey {
        self.inner.me()
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        let sent = self.sent.clone();
        self.inner
            .open(peer, protocol)
            .map_ok(|inner| Box::new(Counted { inner, sent }) as Stream)
            .boxed()
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        let sent = self.sent.clone();
        let count = move |Incoming { peer, stream }| Incoming {
            peer,
            stream: Box::new(Counted { inner: stream, sent: sent.clone() }),
        };
        Ok(self.inner.accept(protocol)?.map(count).boxed())
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.inner.peers()
    }

    fn events(&self) -> Events<PeerEvent> {
        self.inner.events()
    }

    fn know(&self, peer: PublicKey, addresses: Vec<String>) {
        self.inner.know(peer, addresses);
    }

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        self.inner.penalise(peer, offence);
    }
}

impl AsyncRead for Counted<Stream> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(context, out)
    }
}

impl AsyncWrite for Counted<Stream> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = std::task::ready!(Pin::new(&mut self.inner).poll_write(context, bytes))?;
        self.sent.bytes.fetch_add(written, Relaxed);
        Poll::Ready(Ok(written))
    }

    /// Each message ends with one flush.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = std::task::ready!(Pin::new(&mut self.inner).poll_flush(context));
        self.sent.messages.fetch_add(1, Relaxed);
        Poll::Ready(flushed)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(context)
    }
}
