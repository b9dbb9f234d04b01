//! Wraps a libp2p behaviour, so that a filter can pause its connection handlers or hide events.

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
        NetworkBehaviour, SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::ConnectionEvent,
    },
};
use std::task::{Context, Poll};

pub(crate) type HandlerEvent<'a, H> = ConnectionEvent<
    'a,
    <H as ConnectionHandler>::InboundProtocol,
    <H as ConnectionHandler>::OutboundProtocol,
    <H as ConnectionHandler>::InboundOpenInfo,
    <H as ConnectionHandler>::OutboundOpenInfo,
>;

/// Controls the handler of one connection.
pub(crate) trait HandlerFilter: Send + 'static {
    /// A paused handler is not polled. The filter wakes the task when the pause ends.
    fn is_paused(&mut self, cx: &mut Context<'_>) -> bool;

    fn hides<H: ConnectionHandler>(&mut self, _: &HandlerEvent<'_, H>) -> bool {
        false
    }
}

pub(crate) struct Filtered<B, F> {
    pub(crate) inner: B,
    pub(crate) filter_for: Box<dyn Fn(PeerId) -> F + Send + Sync>,
}

impl<B: NetworkBehaviour, F: HandlerFilter> NetworkBehaviour for Filtered<B, F> {
    type ConnectionHandler = Handler<THandler<B>, F>;
    type ToSwarm = B::ToSwarm;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let inner = self.inner.handle_established_inbound_connection(id, peer, local, remote)?;
        Ok(Handler { inner, filter: (self.filter_for)(peer) })
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port_use: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let inner =
            self.inner.handle_established_outbound_connection(id, peer, address, role, port_use)?;
        Ok(Handler { inner, filter: (self.filter_for)(peer) })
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

pub(crate) struct Handler<H, F> {
    inner: H,
    filter: F,
}

impl<H: ConnectionHandler, F: HandlerFilter> ConnectionHandler for Handler<H, F> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = H::ToBehaviour;
    type InboundProtocol = H::InboundProtocol;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> SubstreamProtocol<H::InboundProtocol, H::InboundOpenInfo> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<H::OutboundProtocol, H::OutboundOpenInfo, H::ToBehaviour>>
    {
        if self.filter.is_paused(cx) { Poll::Pending } else { self.inner.poll(cx) }
    }

    fn on_behaviour_event(&mut self, event: H::FromBehaviour) {
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(&mut self, event: HandlerEvent<'_, H>) {
        if !self.filter.hides::<H>(&event) {
            self.inner.on_connection_event(event);
        }
    }
}
