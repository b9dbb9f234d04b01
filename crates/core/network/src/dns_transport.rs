//! Resolves the names in addresses with the settings that the system has at each dial. A laptop
//! may start offline, and gets other name servers in every network.

use crate::transport::Muxed;
use concurrency::{blocking, lock};
use futures::FutureExt;
use libp2p::{
    Multiaddr, Transport,
    core::transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent},
    dns,
    multiaddr::Protocol,
};
use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};

/// Wraps a transport that dials IP addresses. Clones share it.
#[derive(Clone)]
pub(crate) struct DnsTransport(Arc<Mutex<Boxed<Muxed>>>);

impl DnsTransport {
    pub(crate) fn new(by_ip: Boxed<Muxed>) -> Self {
        Self(Arc::new(Mutex::new(by_ip)))
    }

    /// Reads `resolv.conf` and `hosts`. The result dials through `self`, without names.
    fn with_resolver(self) -> dns::tokio::Transport<Self> {
        dns::tokio::Transport::system(self.clone()).unwrap_or_else(|error| {
            tracing::debug!(%error, "this machine has no name server");
            // No fallback to a public resolver, which would learn the names of the peers.
            let servers = dns::ResolverConfig::from_name_servers(Vec::new());
            dns::tokio::Transport::custom(self, servers, dns::ResolverOpts::default())
        })
    }
}

impl Transport for DnsTransport {
    type Output = Muxed;
    type Error = io::Error;
    type ListenerUpgrade = <Boxed<Muxed> as Transport>::ListenerUpgrade;
    type Dial = <Boxed<Muxed> as Transport>::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        at: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        lock(&self.0).listen_on(id, at)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        lock(&self.0).remove_listener(id)
    }

    fn dial(
        &mut self,
        to: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        use Protocol::{Dns, Dns4, Dns6, Dnsaddr};
        if !to.iter().any(|part| matches!(part, Dns(_) | Dns4(_) | Dns6(_) | Dnsaddr(_))) {
            return lock(&self.0).dial(to, options);
        }
        let this = self.clone();
        let dial = async move {
            let mut by_name = blocking(|| this.with_resolver()).await?;
            let dialling = by_name.dial(to, options).map_err(io::Error::other)?;
            dialling.await.map_err(io::Error::other)
        };
        Ok(dial.boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Transport::poll(Pin::new(&mut *lock(&self.0)), cx)
    }
}
