//! Gossipsub behind the gate.
//!
//! The handler of a connection is not polled until its peer is a member, so it neither reads nor
//! writes. It still accepts the peer's stream, because gossipsub never tries again after a refusal. A
//! newcomer thus takes part from its admission on, over the same connection.

use crate::{address::public_key, gate::Gate, gossip::Gossipsub};
use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    gossipsub,
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
        NetworkBehaviour, SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::ConnectionEvent,
    },
};
use std::{
    sync::Arc,
    task::{Context, Poll, ready},
};

type Inner = THandler<Gossipsub>;
type In = <Inner as ConnectionHandler>::InboundProtocol;
type Out = <Inner as ConnectionHandler>::OutboundProtocol;

pub(crate) struct GatedGossip {
    pub(crate) inner: Gossipsub,
    pub(crate) gate: Arc<Gate>,
}

impl GatedGossip {
    fn wrap(&self, peer: PeerId, inner: Inner) -> Handler {
        let gate = self.gate.clone();
        let admission = async move {
            match public_key(&peer) {
                Some(peer) => gate.admission(&peer).await,
                None => std::future::pending().await,
            }
        };
        Handler { inner, admission: Some(admission.boxed()) }
    }
}

impl NetworkBehaviour for GatedGossip {
    type ConnectionHandler = Handler;
    type ToSwarm = gossipsub::Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        let inner = self.inner.handle_established_inbound_connection(id, peer, local, remote)?;
        Ok(self.wrap(peer, inner))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port_use: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        let inner =
            self.inner.handle_established_outbound_connection(id, peer, address, role, port_use)?;
        Ok(self.wrap(peer, inner))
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

pub(crate) struct Handler {
    inner: Inner,
    /// `None` once the peer is a member. Its removal closes the connection.
    admission: Option<BoxFuture<'static, ()>>,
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
        if let Some(admission) = &mut self.admission {
            ready!(admission.poll_unpin(cx));
            self.admission = None;
        }
        self.inner.poll(cx)
    }

    fn on_behaviour_event(&mut self, event: Self::FromBehaviour) {
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, In, Out>) {
        self.inner.on_connection_event(event);
    }
}
