//! Pings that keep working with a peer that does not answer them.
//!
//! libp2p's ping handler stops when the peer does not support the protocol, and then no longer
//! answers the peer's pings either. An IPFS node that pings without answering would consider this
//! node dead. So this wrapper hides the error from the handler, which keeps waiting for its first
//! stream and keeps answering.
//!
//! These pings are for guests and older nodes. They stop when a peer announces the control stream.

use crate::filtered::{Filtered, HandlerEvent, HandlerFilter};
use libp2p::{
    StreamProtocol, ping,
    swarm::{
        ConnectionHandler, StreamUpgradeError,
        handler::{ConnectionEvent, ProtocolsChange},
    },
};
use std::task::Context;

pub(crate) type Behaviour = Filtered<ping::Behaviour, PingFilter>;

pub(crate) struct PingFilter {
    control: StreamProtocol,
    is_stopped: bool,
}

impl Behaviour {
    pub(crate) fn new(config: ping::Config, control: StreamProtocol) -> Self {
        let filter_for = move |_| PingFilter { control: control.clone(), is_stopped: false };
        Self { inner: ping::Behaviour::new(config), filter_for: Box::new(filter_for) }
    }
}

impl HandlerFilter for PingFilter {
    fn is_paused(&mut self, _: &mut Context<'_>) -> bool {
        self.is_stopped
    }

    fn hides<H: ConnectionHandler>(&mut self, event: &HandlerEvent<'_, H>) -> bool {
        if let ConnectionEvent::RemoteProtocolsChange(ProtocolsChange::Added(added)) = event {
            self.is_stopped |= added.clone().any(|protocol| *protocol == self.control);
        }
        let ConnectionEvent::DialUpgradeError(dial) = event else { return false };
        matches!(dial.error, StreamUpgradeError::NegotiationFailed)
    }
}
