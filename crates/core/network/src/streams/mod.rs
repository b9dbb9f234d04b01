//! Opens and accepts streams on demand, as a libp2p behaviour.
//!
//! This is like `libp2p-stream`, with some additions. The accepting side confirms every stream with
//! one byte, so that none is lost silently in a burst. The queue of each protocol and the open
//! streams with each peer are bounded. The caller chooses the connection. No state remains of a
//! closed connection. Foreign protocols begin without the byte, as their peers expect.

mod acceptors;
mod handler;
mod stream;
mod upgrade;

pub(crate) use acceptors::{AcceptError, Acceptors};
pub(crate) use handler::Request;

use crate::{address, gate::Gate};
use handler::Handler;
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, THandler,
        THandlerInEvent, THandlerOutEvent, ToSwarm,
    },
};
use protocol::port::Stream;
use std::{
    collections::{HashMap, VecDeque},
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Why a stream could not be opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OpenError {
    /// No connection can be made.
    Unreachable,
    /// The peer does not accept this protocol.
    Unsupported,
    /// The peer's queue is full, or there are too many open streams.
    Busy,
    Timeout,
    /// The peer does not know this node as a member.
    Refused,
    /// The connection broke meanwhile. Another one may work.
    Lost,
}

/// The result of a request for a stream.
pub(crate) type Opened = Result<Stream, OpenError>;

/// The limits of one peer.
struct Limits {
    inbound: Arc<Semaphore>,
    outbound: Arc<Semaphore>,
}

/// Shared by all streams of a connection. The reference count shows whether the connection is in
/// use.
#[derive(Default)]
struct ConnectionUse {
    /// Whether the peer is a guest, which can use only foreign protocols.
    guest: AtomicBool,
    /// Whether a stream has ended since the last look.
    stream_ended: AtomicBool,
}

/// The behaviour. No later field of a combined behaviour may refuse a peer, because it keeps state for
/// each connection that it has accepted.
pub(crate) struct Behaviour {
    acceptors: Arc<Acceptors>,
    gate: Arc<Gate>,
    max_streams: usize,
    timeout: Duration,
    peers: HashMap<PeerId, Limits>,
    uses: HashMap<ConnectionId, Arc<ConnectionUse>>,
    requests: VecDeque<(PeerId, ConnectionId, Request)>,
}

impl Behaviour {
    pub(crate) fn new(
        acceptors: Arc<Acceptors>,
        gate: Arc<Gate>,
        max_streams: u32,
        timeout: Duration,
    ) -> Self {
        Self {
            acceptors,
            gate,
            max_streams: max_streams as usize,
            timeout,
            peers: HashMap::new(),
            uses: HashMap::new(),
            requests: VecDeque::new(),
        }
    }

    /// A permit for one more stream to a connected peer; `None` if there are too many.
    pub(crate) fn permit(&self, peer: &PeerId) -> Option<OwnedSemaphorePermit> {
        self.peers.get(peer)?.outbound.clone().try_acquire_owned().ok()
    }

    /// Opens a stream over this connection. The permit of the request limits how many wait here.
    pub(crate) fn open(&mut self, peer: PeerId, connection: ConnectionId, request: Request) {
        self.requests.push_back((peer, connection, request));
    }

    /// Whether neither side has an open stream on the connection.
    pub(crate) fn is_idle(&self, connection: ConnectionId) -> bool {
        // This behaviour and the handler each hold one reference.
        self.uses.get(&connection).is_none_or(|used| Arc::strong_count(used) <= 2)
    }

    /// Whether a stream of the connection has ended since the last call.
    pub(crate) fn take_use(&self, connection: ConnectionId) -> bool {
        self.uses
            .get(&connection)
            .is_some_and(|used| used.stream_ended.swap(false, Ordering::Relaxed))
    }

    /// Marks the peer of this connection as a guest, which may have fewer streams.
    pub(crate) fn mark_guest(&mut self, peer: &PeerId, connection: ConnectionId, max_streams: u32) {
        if let Some(used) = self.uses.get(&connection) {
            used.guest.store(true, Ordering::Relaxed);
        }
        if let Some(limits) = self.peers.get(peer) {
            let surplus = self.max_streams.saturating_sub(max_streams as usize);
            limits.inbound.forget_permits(surplus);
            limits.outbound.forget_permits(surplus);
        }
    }

    fn handler(&mut self, id: ConnectionId, peer: PeerId) -> Result<Handler, ConnectionDenied> {
        let key = address::public_key(&peer).ok_or_else(|| ConnectionDenied::new(NoKey(peer)))?;
        let max_streams = self.max_streams;
        let limits = self.peers.entry(peer).or_insert_with(|| Limits {
            inbound: Arc::new(Semaphore::new(max_streams)),
            outbound: Arc::new(Semaphore::new(max_streams)),
        });
        let used = Arc::new(ConnectionUse::default());
        self.uses.insert(id, used.clone());
        let inbound = limits.inbound.clone();
        Ok(Handler::new(
            key,
            self.acceptors.clone(),
            self.gate.clone(),
            inbound,
            used,
            self.timeout,
        ))
    }
}

/// The peer id contains no Ed25519 key.
#[derive(Debug, thiserror::Error)]
#[error("the id of {0} does not contain an Ed25519 key")]
struct NoKey(PeerId);

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.handler(id, peer)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.handler(id, peer)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionClosed(closed) = event {
            self.uses.remove(&closed.connection_id);
            if closed.remaining_established == 0 {
                self.peers.remove(&closed.peer_id);
            }
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        // No waker is needed: the task that calls `open` also polls the swarm afterwards.
        match self.requests.pop_front() {
            Some((peer_id, connection, event)) => {
                let handler = NotifyHandler::One(connection);
                Poll::Ready(ToSwarm::NotifyHandler { peer_id, handler, event })
            }
            None => Poll::Pending,
        }
    }
}
