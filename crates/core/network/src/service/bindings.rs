//! The listeners of this node, and their replacement after a failure.
//!
//! A listener on all interfaces (`0.0.0.0`, `::`) asks the kernel for the list of interfaces. If
//! that fails once, libp2p's listener repeats the error forever and accepts no connection. So this
//! module closes it and binds the address again.

use super::driver::Driver;
use crate::{
    Config, Error, address, behaviour::Behaviour, config::multiaddr, error::causes, transport,
};
use libp2p::{Multiaddr, Swarm, core::transport::ListenerId, multiaddr::Protocol};
use std::{collections::HashMap, io, mem};

/// One listener.
struct Binding {
    /// The address in the settings.
    at: Multiaddr,
    /// Whether the listener has reported its address.
    has_address: bool,
}

/// A closed listener that has to be replaced.
struct Lost {
    binding: Binding,
    /// Whether all connections were closed for it, because they may hold its port.
    connections_closed: bool,
}

/// All listeners.
#[derive(Default)]
pub(super) struct Bindings {
    held: HashMap<ListenerId, Binding>,
    /// Failed listeners that are being closed.
    failed: HashMap<ListenerId, Binding>,
    lost: Vec<Lost>,
}

impl Bindings {
    /// Binds every configured address.
    pub(super) fn new(swarm: &mut Swarm<Behaviour>, config: &Config) -> Result<Self, Error> {
        let mut held = HashMap::new();
        for text in &config.listen {
            let at = multiaddr(text)?;
            held.insert(bind(swarm, &at)?, Binding { at, has_address: false });
        }
        for text in &config.announce {
            swarm.add_external_address(multiaddr(text)?);
        }
        Ok(Self { held, ..Self::default() })
    }

    /// Records that a listener has an address. Returns whether it is the first one of this
    /// listener.
    pub(super) fn mark_address(&mut self, id: ListenerId) -> bool {
        self.held.get_mut(&id).is_some_and(|binding| !mem::replace(&mut binding.has_address, true))
    }

    /// Removes all listeners, so that none is replaced.
    pub(super) fn take(&mut self) -> Vec<ListenerId> {
        mem::take(self).held.into_keys().collect()
    }
}

impl Driver {
    pub(super) fn on_listener_error(&mut self, id: ListenerId, error: &io::Error) {
        if !knows_no_interfaces(error) {
            return tracing::warn!(%error, "a connection could not be accepted");
        }
        let Some(binding) = self.bindings.held.remove(&id) else { return };
        let at = &binding.at;
        tracing::warn!(%at, %error, "a listener lost the list of interfaces; it is replaced");
        self.bindings.failed.insert(id, binding);
        self.swarm.remove_listener(id);
    }

    /// Handles a closed listener, which had these addresses.
    pub(super) fn on_listener_closed(&mut self, id: ListenerId, addresses: &[Multiaddr]) {
        self.channels.listening.send_modify(|listening| {
            listening.addresses.retain(|known| !addresses.contains(known));
        });
        let Some(mut binding) = self.bindings.failed.remove(&id) else { return };
        if let Some((_, port, _)) = addresses.first().and_then(address::socket) {
            // Other nodes know this port.
            binding.at = with_port(&binding.at, port);
        }
        self.bindings.lost.push(Lost { binding, connections_closed: false });
        self.listen_again();
    }

    /// Binds the lost addresses again. The next tick repeats failed attempts.
    pub(super) fn listen_again(&mut self) {
        for mut lost in mem::take(&mut self.bindings.lost) {
            match bind(&mut self.swarm, &lost.binding.at) {
                Ok(id) => {
                    self.bindings.held.insert(id, lost.binding);
                }
                Err(error) => {
                    if !mem::replace(&mut lost.connections_closed, true) {
                        tracing::warn!(%error, "cannot listen again yet; closing all connections");
                        self.close_all_connections();
                    }
                    self.bindings.lost.push(lost);
                }
            }
        }
    }

    /// Closes the connections to all peers. QUIC holds the port of a listener until its connections
    /// end.
    pub(super) fn close_all_connections(&mut self) {
        for peer in self.links.peers() {
            if self.swarm.disconnect_peer_id(peer).is_err() {
                tracing::trace!(%peer, "the peer is already disconnected");
            }
        }
    }
}

fn bind(swarm: &mut Swarm<Behaviour>, at: &Multiaddr) -> Result<ListenerId, Error> {
    transport::probe(at)?;
    swarm
        .listen_on(at.clone())
        .map_err(|error| Error::Listen { address: at.to_string(), reason: error.to_string() })
}

/// Whether a listener failed to ask the kernel for its interfaces. No other error of a listener is
/// a broken pipe.
fn knows_no_interfaces(error: &io::Error) -> bool {
    let mut system = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>());
    system.any(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

/// The address with another port.
fn with_port(at: &Multiaddr, port: u16) -> Multiaddr {
    at.iter()
        .map(|part| match part {
            Protocol::Udp(_) => Protocol::Udp(port),
            Protocol::Tcp(_) => Protocol::Tcp(port),
            other => other,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Network, service::connect};
    use futures::StreamExt;
    use identity::{Digest, NetworkId, SecretKey};
    use protocol::port::Streams;
    use std::time::Duration;
    use tokio::time::{interval, timeout};

    const HERE: NetworkId = NetworkId(Digest([1; 32]));

    fn settings(listen: &str) -> Config {
        let listen = vec![listen.to_string()];
        Config { listen, dial_interval_ms: 50, dial_backoff_max_ms: 200, ..Config::default() }
    }

    /// A driver that only the test runs, and its handle.
    fn by_hand(listen: &str) -> (Driver, Network) {
        let key = SecretKey::from_seed([1; 32]);
        let (network, channels) = connect(settings(listen), &key, HERE);
        let keypair = address::keypair(&key);
        let directory = crate::directory::Directory::new(key, HERE, 1, std::time::Instant::now());
        (Driver::new(network.shared.clone(), channels, &keypair, directory).unwrap(), network)
    }

    /// Runs the driver until `done` is true.
    async fn until(driver: &mut Driver, what: &str, done: impl Fn(&Driver) -> bool) {
        let mut tick = interval(Duration::from_millis(50));
        let work = async {
            while !done(driver) {
                tokio::select! {
                    event = driver.swarm.select_next_some() => driver.on_event(event),
                    _ = tick.tick() => driver.on_tick(tick.period()),
                }
            }
        };
        assert!(timeout(Duration::from_secs(60), work).await.is_ok(), "waited too long: {what}");
    }

    /// The error in the form in which libp2p reports it.
    fn watch_is_over() -> io::Error {
        io::Error::other(io::Error::new(io::ErrorKind::BrokenPipe, "rtnetlink socket closed"))
    }

    #[tokio::test]
    async fn a_listener_without_interfaces_is_replaced_on_the_same_port() {
        for listen in ["/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0"] {
            let (mut driver, network) = by_hand(listen);
            let listens = |network: &Network| network.listening.borrow().addresses.clone();
            until(&mut driver, "an address", |_| !network.addresses().is_empty()).await;
            let before = listens(&network);

            // A connected peer holds the port.
            let other = SecretKey::from_seed([2; 32]);
            let (peer, service) = crate::start(settings(listen), &other, HERE).unwrap();
            let here = network.addresses().iter().map(|address| address.at.clone()).collect();
            peer.know(network.me(), here);
            let is_up = |driver: &Driver| !driver.links.is_empty();
            until(&mut driver, "a connection", is_up).await;

            let id = *driver.bindings.held.keys().next().unwrap();
            driver.on_listener_error(id, &watch_is_over());
            until(&mut driver, "the address again", |driver| {
                !driver.bindings.held.contains_key(&id) && listens(&network) == before
            })
            .await;
            assert_eq!(network.listening.borrow().waiting, 0);
            until(&mut driver, "a connection again", is_up).await;
            service.shutdown().await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_failed_connection_does_not_replace_the_listener() {
        let (mut driver, network) = by_hand("/ip4/127.0.0.1/tcp/0");
        until(&mut driver, "an address", |_| !network.addresses().is_empty()).await;
        let id = *driver.bindings.held.keys().next().unwrap();
        driver.on_listener_error(id, &io::Error::from(io::ErrorKind::ConnectionAborted));
        assert!(driver.bindings.held.contains_key(&id));
        assert!(driver.bindings.failed.is_empty() && driver.bindings.lost.is_empty());
    }
}
