//! A network in memory, with streams and gossip between nodes, for tests.

use bytes::Bytes;
use futures::{
    FutureExt, StreamExt, future,
    io::{AsyncRead, AsyncWrite},
    stream,
};
use identity::PublicKey;
use protocol::port::{
    Answer, Events, Gossip, GossipError, Incoming, Message, Offence, PeerEvent, Presence, Protocol,
    Stream, StreamError, Streams, Topic,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};
use tokio::{
    io::{DuplexStream, duplex},
    sync::{broadcast, mpsc, watch},
};
use tokio_util::{
    compat::{Compat, TokioAsyncReadCompatExt},
    sync::{CancellationToken, WaitForCancellationFutureOwned},
};

/// Buffer of a stream. A writer waits when it is full.
const STREAM_BYTES: usize = 64 << 10;
/// Streams that can wait to be accepted.
const ACCEPT_QUEUE: usize = 64;
/// Events that a slow subscriber can lag behind before it misses some.
const EVENT_QUEUE: usize = 1024;
/// Maximum size of a gossip message.
const GOSSIP_BYTES: usize = 64 << 10;

/// A set of nodes that can all reach each other, except for cut links.
#[derive(Clone, Default)]
pub struct Mesh(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    nodes: BTreeMap<PublicKey, Node>,
    /// In a sparse mesh, the pairs that are connected without a dial.
    neighbours: Option<BTreeSet<(PublicKey, PublicKey)>>,
    dialled: BTreeSet<(PublicKey, PublicKey)>,
    /// Pairs without a link, the smaller key first.
    cut: BTreeSet<(PublicKey, PublicKey)>,
    /// Cancels the streams of a pair when its link is cut.
    links: HashMap<(PublicKey, PublicKey), CancellationToken>,
    /// Directions, from one node to another, in which all bytes are lost.
    cut_directions: BTreeSet<(PublicKey, PublicKey)>,
    /// Makes writers in a direction lose their bytes once it is cut.
    directions: HashMap<(PublicKey, PublicKey), CancellationToken>,
    offences: Vec<(PublicKey, PublicKey, Offence)>,
    offence_count: Option<watch::Sender<usize>>,
}

struct Node {
    acceptors: HashMap<Protocol, mpsc::Sender<Incoming>>,
    events: broadcast::Sender<PeerEvent>,
    topics: HashMap<Topic, broadcast::Sender<Message>>,
    opened: usize,
}

/// One node of a [`Mesh`], with its streams and its gossip.
#[derive(Clone)]
pub struct MeshNode {
    me: PublicKey,
    mesh: Mesh,
}

impl Mesh {
    pub fn new() -> Self {
        Self::default()
    }

    /// A mesh in which only these pairs are neighbours. Others connect when one dials the other.
    pub fn sparse(neighbours: impl IntoIterator<Item = (PublicKey, PublicKey)>) -> Self {
        let mesh = Self::new();
        mesh.state().neighbours = Some(neighbours.into_iter().map(|(a, b)| pair(a, b)).collect());
        mesh
    }

    /// The node with this key, which joins the mesh if it is new.
    pub fn node(&self, key: PublicKey) -> Arc<MeshNode> {
        let mut state = self.state();
        if !state.nodes.contains_key(&key) {
            state.notify(key, PeerEvent::Up);
            let (events, _) = broadcast::channel(EVENT_QUEUE);
            let node =
                Node { acceptors: HashMap::new(), events, topics: HashMap::new(), opened: 0 };
            state.nodes.insert(key, node);
        }
        Arc::new(MeshNode { me: key, mesh: self.clone() })
    }

    /// Removes a node. It can join again with [`Self::node`].
    pub fn remove(&self, key: PublicKey) {
        let mut state = self.state();
        state.nodes.remove(&key);
        state.notify(key, PeerEvent::Down);
    }

    /// Cuts the link between two nodes. Their streams fail, and new ones cannot be opened.
    pub fn cut(&self, a: PublicKey, b: PublicKey) {
        let mut state = self.state();
        if state.cut.insert(pair(a, b)) {
            if let Some(link) = state.links.remove(&pair(a, b)) {
                link.cancel();
            }
            state.notify_pair(a, b, PeerEvent::Down);
        }
    }

    pub fn heal(&self, a: PublicKey, b: PublicKey) {
        let mut state = self.state();
        if state.cut.remove(&pair(a, b)) {
            state.notify_pair(a, b, PeerEvent::Up);
        }
    }

    /// Cuts one direction. Everything that `from` writes is lost silently, and it cannot open
    /// streams to `to`.
    pub fn cut_one_way(&self, from: PublicKey, to: PublicKey) {
        let mut state = self.state();
        if state.cut_directions.insert((from, to)) {
            state.direction(from, to).cancel();
        }
    }

    /// Restores a direction. All streams of the pair fail, because they have lost bytes.
    pub fn heal_one_way(&self, from: PublicKey, to: PublicKey) {
        let mut state = self.state();
        if state.cut_directions.remove(&(from, to)) {
            state.directions.remove(&(from, to));
            if let Some(link) = state.links.remove(&pair(from, to)) {
                link.cancel();
            }
        }
    }

    /// All offences so far: the reporter, the offender, and the offence.
    pub fn offences(&self) -> Vec<(PublicKey, PublicKey, Offence)> {
        self.state().offences.clone()
    }

    /// Waits until there are at least `count` offences.
    pub async fn wait_for_offences(&self, count: usize) {
        let mut offended = self.state().offence_count().subscribe();
        // The sender lives as long as the mesh, which `self` holds.
        let reached = offended.wait_for(|have| *have >= count).await.is_ok();
        assert!(reached, "the mesh went away while it was in use");
    }

    /// The number of streams that a node has opened.
    pub fn opened_streams(&self, by: PublicKey) -> usize {
        self.state().nodes.get(&by).map_or(0, |node| node.opened)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // The state is consistent between any two statements, even after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn pair(a: PublicKey, b: PublicKey) -> (PublicKey, PublicKey) {
    (a.min(b), a.max(b))
}

impl State {
    fn is_linked(&self, a: PublicKey, b: PublicKey) -> bool {
        a != b && self.nodes.contains_key(&b) && !self.cut.contains(&pair(a, b))
    }

    fn are_neighbours(&self, a: PublicKey, b: PublicKey) -> bool {
        self.neighbours.as_ref().is_none_or(|pairs| pairs.contains(&pair(a, b)))
    }

    fn needs_dial(&self, a: PublicKey, b: PublicKey) -> bool {
        !self.are_neighbours(a, b) && !self.dialled.contains(&pair(a, b))
    }

    fn connect(&mut self, from: PublicKey, to: PublicKey) -> bool {
        if self.is_linked(from, to) && self.needs_dial(from, to) {
            self.dialled.insert(pair(from, to));
            self.notify_pair(from, to, PeerEvent::Up);
        }
        self.is_linked(from, to)
    }

    fn direction(&mut self, from: PublicKey, to: PublicKey) -> CancellationToken {
        self.directions.entry((from, to)).or_default().clone()
    }

    fn peers(&self, of: PublicKey) -> Vec<PublicKey> {
        self.nodes
            .keys()
            .copied()
            .filter(|peer| self.is_linked(of, *peer) && !self.needs_dial(of, *peer))
            .collect()
    }

    /// Sends an event about `key` to all nodes that are linked to it.
    fn notify(&self, key: PublicKey, event: fn(PublicKey) -> PeerEvent) {
        for (peer, node) in &self.nodes {
            if !self.cut.contains(&pair(key, *peer)) && !self.needs_dial(key, *peer) {
                // Sending fails only if there is no subscriber.
                drop(node.events.send(event(key)));
            }
        }
    }

    fn notify_pair(&self, a: PublicKey, b: PublicKey, event: fn(PublicKey) -> PeerEvent) {
        if self.needs_dial(a, b) {
            return;
        }
        for (to, about) in [(a, b), (b, a)] {
            if let Some(node) = self.nodes.get(&to) {
                drop(node.events.send(event(about)));
            }
        }
    }

    fn offence_count(&mut self) -> &watch::Sender<usize> {
        self.offence_count.get_or_insert_with(|| watch::channel(0).0)
    }

    fn open(
        &mut self,
        from: PublicKey,
        to: PublicKey,
        protocol: Protocol,
    ) -> Result<Stream, StreamError> {
        if !self.connect(from, to) || self.cut_directions.contains(&(from, to)) {
            return Err(StreamError::Unreachable(to));
        }
        let link = self.links.entry(pair(from, to)).or_default().clone();
        let (there, back) = (self.direction(from, to), self.direction(to, from));
        let acceptor = self.nodes.get(&to).and_then(|node| node.acceptors.get(&protocol));
        let acceptor = acceptor.filter(|acceptor| !acceptor.is_closed());
        let acceptor = acceptor.ok_or(StreamError::Unsupported(to, protocol))?;
        let (near, far) = duplex(STREAM_BYTES);
        let incoming =
            Incoming { peer: from, stream: Box::new(StreamEnd::new(far, link.clone(), back)) };
        // If the queue is full, the far end is dropped and the opener's stream closes.
        drop(acceptor.try_send(incoming));
        if let Some(node) = self.nodes.get_mut(&from) {
            node.opened += 1;
        }
        Ok(Box::new(StreamEnd::new(near, link, there)))
    }
}

impl Streams for MeshNode {
    fn me(&self) -> PublicKey {
        self.me
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        let node = self.clone();
        future::lazy(move |_| node.mesh.state().open(node.me, peer, protocol)).boxed()
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        let mut state = self.mesh.state();
        let node = state.nodes.get_mut(&self.me).ok_or(StreamError::Closed)?;
        if node.acceptors.get(&protocol).is_some_and(|acceptor| !acceptor.is_closed()) {
            return Err(StreamError::Taken(protocol));
        }
        let (sender, receiver) = mpsc::channel(ACCEPT_QUEUE);
        node.acceptors.insert(protocol, sender);
        let next = |mut receiver: mpsc::Receiver<Incoming>| async move {
            Some((receiver.recv().await?, receiver))
        };
        Ok(stream::unfold(receiver, next).boxed())
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.mesh.state().peers(self.me)
    }

    fn neighbours(&self) -> Vec<PublicKey> {
        let state = self.mesh.state();
        let mut peers = state.peers(self.me);
        peers.retain(|peer| state.are_neighbours(self.me, *peer));
        peers
    }

    fn presence(&self, peer: &PublicKey) -> Presence {
        let state = self.mesh.state();
        if state.needs_dial(self.me, *peer) {
            Presence::Unknown
        } else if state.is_linked(self.me, *peer) {
            Presence::Online
        } else {
            Presence::Offline
        }
    }

    fn connect(&self, peer: PublicKey) -> Answer<'static, bool> {
        future::ready(self.mesh.state().connect(self.me, peer)).boxed()
    }

    fn events(&self) -> Events<PeerEvent> {
        let state = self.mesh.state();
        let Some(node) = state.nodes.get(&self.me) else { return stream::empty().boxed() };
        let up: Vec<_> = state.peers(self.me).into_iter().map(PeerEvent::Up).collect();
        stream::iter(up).chain(listen(node.events.subscribe())).boxed()
    }

    /// Nodes in memory need no addresses.
    fn know(&self, _: PublicKey, _: Vec<String>) {}

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        let mut state = self.mesh.state();
        state.offences.push((self.me, peer, offence));
        let count = state.offences.len();
        state.offence_count().send_replace(count);
    }
}

impl Gossip for MeshNode {
    fn publish(&self, topic: Topic, bytes: Bytes) -> Result<(), GossipError> {
        let (size_bytes, limit_bytes) = (bytes.len(), GOSSIP_BYTES);
        if size_bytes > limit_bytes {
            return Err(GossipError::TooLarge { size_bytes, limit_bytes });
        }
        let state = self.mesh.state();
        let mut receivers = 0;
        for peer in state.peers(self.me) {
            let listeners = state.nodes.get(&peer).and_then(|node| node.topics.get(&topic));
            let message = Message { source: self.me, bytes: bytes.clone() };
            receivers += listeners.and_then(|all| all.send(message).ok()).unwrap_or_default();
        }
        if receivers == 0 { Err(GossipError::NoPeers) } else { Ok(()) }
    }

    fn subscribe(&self, topic: Topic) -> Events<Message> {
        let mut state = self.mesh.state();
        let Some(node) = state.nodes.get_mut(&self.me) else { return stream::empty().boxed() };
        let sender = node.topics.entry(topic);
        let sender = sender.or_insert_with(|| broadcast::channel(EVENT_QUEUE).0);
        listen(sender.subscribe())
    }
}

/// All messages from now on. A subscriber that is too slow misses the oldest ones.
fn listen<T: Clone + Send + 'static>(receiver: broadcast::Receiver<T>) -> Events<T> {
    let next = |mut receiver: broadcast::Receiver<T>| async move {
        loop {
            match receiver.recv().await {
                Ok(item) => return Some((item, receiver)),
                Err(broadcast::error::RecvError::Lagged(_)) => {}
                Err(broadcast::error::RecvError::Closed) => return None,
            }
        }
    };
    stream::unfold(receiver, next).boxed()
}

/// One end of a stream, which fails when its link is cut.
struct StreamEnd {
    bytes: Compat<DuplexStream>,
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
    /// The direction from this end to the other.
    direction: CancellationToken,
}

impl StreamEnd {
    fn new(bytes: DuplexStream, link: CancellationToken, direction: CancellationToken) -> Self {
        Self { bytes: bytes.compat(), cut: Box::pin(link.cancelled_owned()), direction }
    }

    /// Fails if the link is cut. Otherwise the task is woken when that happens.
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.cut.as_mut().poll_unpin(context) {
            Poll::Ready(()) => Err(io::ErrorKind::ConnectionReset.into()),
            Poll::Pending => Ok(()),
        }
    }
}

impl AsyncRead for StreamEnd {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        self.check(context)?;
        Pin::new(&mut self.bytes).poll_read(context, out)
    }
}

impl AsyncWrite for StreamEnd {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(context)?;
        if self.direction.is_cancelled() {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.bytes).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.bytes).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncReadExt, AsyncWriteExt};
    use identity::SecretKey;

    const ECHO: Protocol = Protocol("/test/echo/1");
    const NEWS: Topic = Topic("test/news/1");

    fn key(seed: u8) -> PublicKey {
        SecretKey::from_seed([seed; 32]).public()
    }

    #[tokio::test]
    async fn streams_carry_bytes_both_ways_until_the_link_is_cut() {
        let mesh = Mesh::new();
        let (a, b) = (mesh.node(key(1)), mesh.node(key(2)));
        let mut accepted = b.accept(ECHO).expect("free");
        let mut near = a.open(key(2), ECHO).await.expect("open");
        let mut far = accepted.next().await.expect("a stream");
        assert_eq!((far.peer, mesh.opened_streams(key(1))), (key(1), 1));
        near.write_all(b"ping").await.expect("sent");
        let mut four = [0; 4];
        far.stream.read_exact(&mut four).await.expect("received");
        far.stream.write_all(&four).await.expect("sent");
        near.read_exact(&mut four).await.expect("received");
        assert_eq!(&four, b"ping");

        mesh.cut(key(2), key(1));
        let reset = near.read_exact(&mut four).await.expect_err("cut");
        assert_eq!(reset.kind(), io::ErrorKind::ConnectionReset);
        let refused = a.open(key(2), ECHO).await.map(drop);
        assert_eq!(refused, Err(StreamError::Unreachable(key(2))));
        mesh.heal(key(1), key(2));
        a.open(key(2), ECHO).await.expect("open again");
    }

    #[tokio::test]
    async fn bytes_in_a_cut_direction_are_lost() {
        let mesh = Mesh::new();
        let (a, b) = (mesh.node(key(1)), mesh.node(key(2)));
        let mut accepted = b.accept(ECHO).expect("free");
        let mut near = a.open(key(2), ECHO).await.expect("open");
        let mut far = accepted.next().await.expect("a stream").stream;
        mesh.cut_one_way(key(1), key(2));
        near.write_all(b"lost").await.expect("bytes in a cut direction are accepted");
        far.write_all(b"back").await.expect("sent");
        let mut four = [0; 4];
        near.read_exact(&mut four).await.expect("the other direction still works");
        assert_eq!(&four, b"back");
        let refused = a.open(key(2), ECHO).await.map(drop);
        assert_eq!(refused, Err(StreamError::Unreachable(key(2))));
        mesh.heal_one_way(key(1), key(2));
        let reset = far.read_exact(&mut four).await.expect_err("bytes are missing");
        assert_eq!(reset.kind(), io::ErrorKind::ConnectionReset);
        a.open(key(2), ECHO).await.expect("open again");
    }

    #[tokio::test]
    async fn a_protocol_has_one_acceptor_and_is_unsupported_without_one() {
        let mesh = Mesh::new();
        let (a, b) = (mesh.node(key(1)), mesh.node(key(2)));
        let none = a.open(key(2), ECHO).await.map(drop);
        assert_eq!(none, Err(StreamError::Unsupported(key(2), ECHO)));
        let accepted = b.accept(ECHO).expect("free");
        assert_eq!(b.accept(ECHO).map(drop), Err(StreamError::Taken(ECHO)));
        drop(accepted);
        drop(b.accept(ECHO).expect("free again"));
    }

    #[tokio::test]
    async fn peer_events_follow_the_links() {
        let mesh = Mesh::new();
        let a = mesh.node(key(1));
        mesh.node(key(2));
        let mut events = a.events();
        assert_eq!(events.next().await, Some(PeerEvent::Up(key(2))));
        mesh.node(key(3));
        assert_eq!(events.next().await, Some(PeerEvent::Up(key(3))));
        mesh.cut(key(1), key(2));
        assert_eq!(events.next().await, Some(PeerEvent::Down(key(2))));
        assert_eq!(a.peers(), [key(3)]);
        mesh.heal(key(1), key(2));
        assert_eq!(events.next().await, Some(PeerEvent::Up(key(2))));
    }

    #[tokio::test]
    async fn gossip_reaches_linked_subscribers() {
        let mesh = Mesh::new();
        let (a, b, c) = (mesh.node(key(1)), mesh.node(key(2)), mesh.node(key(3)));
        let news = Bytes::from_static(b"news");
        assert_eq!(a.publish(NEWS, news.clone()), Err(GossipError::NoPeers));
        let (mut at_b, mut at_c) = (b.subscribe(NEWS), c.subscribe(NEWS));
        mesh.cut(key(1), key(3));
        a.publish(NEWS, news.clone()).expect("b listens");
        mesh.heal(key(1), key(3));
        a.publish(NEWS, Bytes::from_static(b"more")).expect("both listen");
        assert_eq!(at_b.next().await, Some(Message { source: key(1), bytes: news }));
        assert_eq!(at_c.next().await.expect("a message").bytes, "more");
        let large = Bytes::from(vec![0; GOSSIP_BYTES + 1]);
        assert!(matches!(a.publish(NEWS, large), Err(GossipError::TooLarge { .. })));
    }

    #[tokio::test]
    async fn offences_are_recorded() {
        let mesh = Mesh::new();
        let a = mesh.node(key(1));
        let noting = async { a.penalise(key(2), Offence::Malformed) };
        tokio::join!(mesh.wait_for_offences(1), noting);
        assert_eq!(mesh.offences(), [(key(1), key(2), Offence::Malformed)]);
    }
}
