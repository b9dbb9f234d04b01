//! The control stream, on which two nodes manage their connection, as a libp2p behaviour.
//!
//! Each end writes one stream for the life of a connection. It does not count as a use of the
//! connection, nor towards the limit on streams.

mod handler;
mod message;

pub(crate) use message::{MAX_RECORDS, Message};

use crate::names::Names;
use handler::Handler;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandlerInEvent, ToSwarm,
    },
};
use protocol::port::{Offence, Protocol};
use std::{
    collections::{HashMap, VecDeque},
    task::{Context, Poll},
};
use tokio::sync::mpsc;

/// Nodes without this protocol stay connected to all others.
pub(crate) const MESH: Protocol = Protocol("/polity/mesh/1");
/// Announced by nodes that can read [`Message::Location`]. They still open [`MESH`], which all know.
pub(crate) const MESH_WITH_LOCATIONS: Protocol = Protocol("/polity/mesh/2");
/// Maximum number of messages that wait for one connection. The records of 10,000 nodes fit.
const MAX_QUEUED: usize = 256;

/// A message from a peer, or what is wrong with it.
pub(crate) type Received = Result<Message, Offence>;

pub(crate) struct Behaviour {
    protocols: [StreamProtocol; 2],
    outboxes: HashMap<ConnectionId, mpsc::Sender<Message>>,
    /// The swarm empties this before it delivers another message.
    received: VecDeque<(PeerId, Received)>,
}

impl Behaviour {
    pub(crate) fn new(names: &Names) -> Self {
        let protocols = [MESH, MESH_WITH_LOCATIONS].map(|protocol| names.protocol(protocol));
        Self { protocols, outboxes: HashMap::new(), received: VecDeque::new() }
    }

    /// Queues a message. A peer that reads nothing misses it, and its pings as well.
    pub(crate) fn send(&self, connection: ConnectionId, message: Message) {
        if let Some(outbox) = self.outboxes.get(&connection)
            && let Err(error) = outbox.try_send(message)
        {
            tracing::debug!(%connection, %error, "a control message was not sent");
        }
    }

    fn handler(&mut self, id: ConnectionId) -> Handler {
        let (outbox, queued) = mpsc::channel(MAX_QUEUED);
        self.outboxes.insert(id, outbox);
        Handler::new(self.protocols.clone(), queued)
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, Received);

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(id))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(id))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ConnectionClosed(closed) = event {
            self.outboxes.remove(&closed.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, _: ConnectionId, event: Received) {
        self.received.push_back((peer, event));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.received
            .pop_front()
            .map_or(Poll::Pending, |it| Poll::Ready(ToSwarm::GenerateEvent(it)))
    }
}
