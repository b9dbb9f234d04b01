//! Starts and ends the network's thread.

mod bindings;
mod contacts;
mod dial;
mod discovery;
mod driver;
mod events;
mod exposure;
mod groups;
mod guests;
mod locations;
mod neighbours;
mod providers;
mod records;
mod relays;
mod round_trips;

use crate::{
    Config, Error, Network, RefusedConnections,
    address::keypair,
    address_book::AddressBook,
    directory::Directory,
    gate::Gate,
    gossip::{Listeners, Topics},
    guests::Guests,
    handle::{Listening, NetworkState},
    names::Names,
    offences::Offences,
    peer_exchange,
    sessions::Sessions,
    streams::Acceptors,
};
use driver::{Driver, DriverChannels};
use identity::{NetworkId, SecretKey};
use libp2p::identity::Keypair;
use std::{
    sync::{Arc, Mutex, atomic::AtomicBool, mpsc as sync_mpsc},
    thread::{self, JoinHandle},
    time::{Instant, UNIX_EPOCH},
};
use tokio::sync::{Notify, mpsc, oneshot, watch};

/// Maximum number of requests for streams that wait for the network's thread. Further callers wait.
const OPEN_REQUESTS: usize = 256;

/// Maximum number of requests about providers that wait. Further callers wait.
const PROVIDER_REQUESTS: usize = 64;

/// Ends the network on a shutdown or when it is dropped.
#[derive(Debug)]
pub struct Service {
    /// Dropping this stops the thread.
    stop: Option<oneshot::Sender<()>>,
    /// Closes when the thread has ended.
    ended: oneshot::Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

/// Starts a node's network: binds every listen address, then returns.
///
/// # Errors
/// [`Error::Config`] or [`Error::Address`] for an invalid setting, [`Error::PortTaken`] or
/// [`Error::Listen`] if an address cannot be bound, [`Error::Start`] if the system provides no
/// thread or no sockets.
pub fn start(
    config: Config,
    key: &SecretKey,
    network: NetworkId,
) -> Result<(Network, Service), Error> {
    config.check()?;
    let started_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let directory =
        Directory::new(SecretKey::from_seed(*key.seed()), network, started_ms, Instant::now());
    let (network, channels) = connect(config, key, network);
    let keypair = keypair(key);
    let (stop, stopped) = oneshot::channel();
    let (end, ended) = oneshot::channel();
    let (report, started) = sync_mpsc::sync_channel(1);
    let inside = network.clone();
    let body = move || {
        // This is dropped last, also after a panic, so that every waiting caller learns that the
        // network has ended.
        let _closing = Closing { shared: inside.shared.clone(), _end: end };
        let me = inside.shared.me.short();
        let _span = tracing::info_span!("network", me).entered();
        run(inside, channels, &keypair, directory, stopped, &report);
    };
    let thread = thread::Builder::new().name("network".into()).spawn(body);
    let thread = thread.map_err(|e| Error::Start(e.to_string()))?;
    let mut service = Service { stop: Some(stop), ended, thread: Some(thread) };
    match started.recv() {
        Ok(Ok(())) => Ok((network, service)),
        Ok(Err(error)) => service.join().and(Err(error)),
        Err(_) => service.join().and(Err(Error::Died)),
    }
}

/// Creates the handle and the thread's ends of its channels.
fn connect(config: Config, key: &SecretKey, network: NetworkId) -> (Network, DriverChannels) {
    let me = key.public();
    let (open_requests, open) = mpsc::channel(OPEN_REQUESTS);
    let (outbox, publications) = mpsc::channel(config.gossip_queue);
    let (provider_requests, asked) = mpsc::channel(PROVIDER_REQUESTS);
    let (session_sender, sessions) = watch::channel(Sessions::new());
    let waiting = config.listen.len();
    let (listening_sender, listening) =
        watch::channel(Listening { waiting, ..Listening::default() });
    let (listener_sender, listeners) = watch::channel(Listeners::new());
    let (version_sender, versions) = watch::channel(0);
    let (connection_sender, connections) = watch::channel(0);
    let names = Names::new(network);
    let shared = Arc::new(NetworkState {
        me,
        gate: Arc::new(Gate::new(&config, &names)),
        names,
        acceptors: Arc::new(Acceptors::new(config.accept_queue)),
        topics: Topics::new(config.gossip_listener_queue),
        book: Mutex::new(AddressBook::new(me, &config)),
        offences: Mutex::new(Offences::new(&config)),
        refused: Mutex::new(RefusedConnections::default()),
        guests: Mutex::new(Guests::new(&config.guests)),
        protocols: Mutex::default(),
        neighbours: Mutex::default(),
        locations: Mutex::default(),
        outages: Mutex::default(),
        held: Mutex::default(),
        traffic: Default::default(),
        relay_trust: Mutex::default(),
        members_changed: AtomicBool::new(false),
        book_changed: AtomicBool::new(false),
        has_moved: AtomicBool::new(false),
        changed: Notify::new(),
        config,
    });
    let channels = DriverChannels {
        open_requests: open,
        outbox: publications,
        provider_requests: asked,
        sessions: session_sender,
        listening: listening_sender,
        listeners: listener_sender,
        version: version_sender,
        connections: connection_sender,
    };
    let network = Network {
        shared,
        open_requests,
        outbox,
        provider_requests,
        sessions,
        listening,
        listeners,
        versions,
        connections,
    };
    (network, channels)
}

/// The body of the thread.
fn run(
    network: Network,
    channels: DriverChannels,
    keypair: &Keypair,
    directory: Directory,
    stopped: oneshot::Receiver<()>,
    report: &sync_mpsc::SyncSender<Result<(), Error>>,
) {
    let report_start = |outcome| {
        report.send(outcome).expect("the caller of `start` waits for one report");
    };
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return report_start(Err(Error::Start(error.to_string()))),
    };
    runtime.block_on(async {
        match Driver::new(network.shared.clone(), channels, keypair, directory) {
            Ok(driver) => {
                report_start(Ok(()));
                let exchange = tokio::spawn(peer_exchange::run(network));
                driver.run(stopped).await;
                exchange.abort();
            }
            Err(error) => report_start(Err(error)),
        }
    });
}

/// Ends every acceptor and topic, however the thread ends.
struct Closing {
    shared: Arc<NetworkState>,
    _end: oneshot::Sender<()>,
}

impl Drop for Closing {
    fn drop(&mut self) {
        self.shared.acceptors.close();
        self.shared.topics.close();
    }
}

impl Service {
    /// Closes all connections, so that peers notice at once, and waits for the thread to end. Every
    /// later call on a [`Network`] fails with an error for a closed network.
    ///
    /// # Errors
    /// [`Error::Died`] if the thread had panicked.
    pub async fn shutdown(mut self) -> Result<(), Error> {
        self.stop = None;
        self.ended().await;
        self.join()
    }

    /// Resolves when the network has ended. Without [`Service::shutdown`] that is a failure, and
    /// the node must stop.
    pub async fn ended(&mut self) {
        // The channel carries no message; its sender is only dropped.
        if !self.ended.is_terminated() {
            let _closed = (&mut self.ended).await;
        }
    }

    fn join(&mut self) -> Result<(), Error> {
        self.stop = None;
        match self.thread.take() {
            Some(thread) => thread.join().map_err(|_| Error::Died),
            None => Ok(()),
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if let Err(error) = self.join() {
            tracing::error!(%error, "the network has already stopped");
        }
    }
}
