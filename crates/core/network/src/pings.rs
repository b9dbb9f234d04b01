//! Pings that keep working with a peer that does not answer them.
//!
//! libp2p's ping handler stops when the peer does not support the protocol, and then no longer
//! answers the peer's pings either. An IPFS node that pings without answering would consider this
//! node dead. So this wrapper hides the error from the handler, which keeps waiting for its first
//! stream and keeps answering.
//!
//! These pings are for guests and older nodes. They stop when a peer announces the control stream.

use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    core::{Endpoint, transport::PortUse},
    ping,
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
        NetworkBehaviour, StreamUpgradeError, SubstreamProtocol, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm,
        handler::{ConnectionEvent, DialUpgradeError, ProtocolsChange},
    },
};
use std::task::{Context, Poll};

type Inner = <ping::Behaviour as NetworkBehaviour>::ConnectionHandler;
type In = <Inner as ConnectionHandler>::InboundProtocol;
type Out = <Inner as ConnectionHandler>::OutboundProtocol;

/// libp2p's ping behaviour with the wrapped handler.
pub(crate) struct Behaviour {
    inner: ping::Behaviour,
    control: StreamProtocol,
}

impl Behaviour {
    pub(crate) fn new(config: ping::Config, control: StreamProtocol) -> Self {
        Self { inner: ping::Behaviour::new(config), control }
    }

    fn wrap(&self, inner: Inner) -> Handler {
        Handler { inner, control: self.control.clone(), is_stopped: false }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = ping::Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_inbound_connection(id, peer, local, remote)
            .map(|inner| self.wrap(inner))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port_use: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let made =
            self.inner.handle_established_outbound_connection(id, peer, address, role, port_use);
        made.map(|inner| self.wrap(inner))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.inner.on_connection_handler_event(peer, id, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.inner.poll(cx)
    }
}

/// The wrapped handler of one connection.
pub(crate) struct Handler {
    inner: Inner,
    control: StreamProtocol,
    is_stopped: bool,
}

impl ConnectionHandler for Handler {
    type FromBehaviour = <Inner as ConnectionHandler>::FromBehaviour;
    type ToBehaviour = <Inner as ConnectionHandler>::ToBehaviour;
    type InboundProtocol = In;
    type OutboundProtocol = Out;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<In> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Out, (), Self::ToBehaviour>> {
        if self.is_stopped { Poll::Pending } else { self.inner.poll(cx) }
    }

    fn on_behaviour_event(&mut self, event: Self::FromBehaviour) {
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, In, Out>) {
        if let ConnectionEvent::RemoteProtocolsChange(ProtocolsChange::Added(added)) = &event {
            self.is_stopped |= added.clone().any(|protocol| *protocol == self.control);
        }
        let unsupported = matches!(
            event,
            ConnectionEvent::DialUpgradeError(DialUpgradeError {
                error: StreamUpgradeError::NegotiationFailed,
                ..
            })
        );
        if !unsupported {
            self.inner.on_connection_event(event);
        }
    }
}
