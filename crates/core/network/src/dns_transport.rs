//! Resolves the names in addresses with the settings that the system has at each dial. A laptop
//! may start offline, and gets other name servers in every network.
//!
//! The system's resolver also knows names from Avahi and other modules of `nsswitch.conf`. A lookup
//! there holds a thread and cannot be cancelled, so it serves only what DNS does not.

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
    net::ToSocketAddrs,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};
use tokio::sync::Semaphore;

/// Lookups that run in the system's resolver at the same time.
const MAX_LOOKUPS: usize = 16;
/// Addresses of one name that are dialled.
const MAX_ADDRESSES: usize = 16;

/// Wraps a transport that dials IP addresses. Clones share it.
#[derive(Clone)]
pub(crate) struct DnsTransport {
    by_ip: Arc<Mutex<Boxed<Muxed>>>,
    lookups: Arc<Semaphore>,
}

impl DnsTransport {
    pub(crate) fn new(by_ip: Boxed<Muxed>) -> Self {
        Self { by_ip: Arc::new(Mutex::new(by_ip)), lookups: Arc::new(Semaphore::new(MAX_LOOKUPS)) }
    }

    async fn dial_by_name(self, to: Multiaddr, options: DialOpts) -> io::Result<Muxed> {
        let this = self.clone();
        let mut by_name = blocking(|| this.with_resolver()).await?;
        let dialling = by_name.dial(to.clone(), options).map_err(io::Error::other)?;
        let mut failure = match dialling.await {
            Err(error) if is_unresolved(&error) => io::Error::other(error),
            dialled => return dialled.map_err(io::Error::other),
        };
        let permit = self.lookups.clone().acquire_owned().await.map_err(io::Error::other)?;
        let lookup = blocking(move || {
            let _permit = permit;
            ask_system(&to)
        });
        for address in lookup.await?? {
            let dialling = lock(&self.by_ip).dial(address, options).map_err(io::Error::other)?;
            match dialling.await {
                Ok(muxed) => return Ok(muxed),
                Err(error) => failure = error,
            }
        }
        Err(failure)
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
        lock(&self.by_ip).listen_on(id, at)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        lock(&self.by_ip).remove_listener(id)
    }

    fn dial(
        &mut self,
        to: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        use Protocol::{Dns, Dns4, Dns6, Dnsaddr};
        if !to.iter().any(|part| matches!(part, Dns(_) | Dns4(_) | Dns6(_) | Dnsaddr(_))) {
            return lock(&self.by_ip).dial(to, options);
        }
        Ok(self.clone().dial_by_name(to, options).boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Transport::poll(Pin::new(&mut *lock(&self.by_ip)), cx)
    }
}

fn is_unresolved(error: &dns::Error<io::Error>) -> bool {
    match error {
        dns::Error::ResolveError(_) => true,
        dns::Error::Dial(errors) => errors.iter().all(is_unresolved),
        _ => false,
    }
}

/// Replaces the host name at the start of an address with each of its IP addresses. Blocks.
fn ask_system(address: &Multiaddr) -> io::Result<Vec<Multiaddr>> {
    let (name, wants_ipv4) = match address.iter().next() {
        Some(Protocol::Dns(name)) => (name, None),
        Some(Protocol::Dns4(name)) => (name, Some(true)),
        Some(Protocol::Dns6(name)) => (name, Some(false)),
        _ => return Ok(Vec::new()),
    };
    let found = (&*name, 0_u16).to_socket_addrs()?;
    Ok(found
        .filter(|found| wants_ipv4.is_none_or(|wanted| found.is_ipv4() == wanted))
        .filter_map(|found| address.replace(0, |_| Some(found.ip().into())))
        .take(MAX_ADDRESSES)
        .collect())
}
