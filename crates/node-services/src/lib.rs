//! Runs the services of this owner's cluster, and hosts instances of any owner's.
//!
//! The record of a service is in the state machine `work`. The leader of the cluster polls the hosts and
//! moves the record on (`leader`), and every member routes connections by it (`routes`). `host` is the other
//! side: it runs what leaders assign to this node.

mod components;
mod config;
mod fetching;
mod host;
mod info;
mod leader;
mod listeners;
mod records;
mod routes;
mod state_replication;
mod wire;

pub(crate) use components::tree_size;
pub(crate) use config::Config;
pub(crate) use fetching::{fetch_all, open_boxes};
pub(crate) use info::no_slot;

use crate::{
    catalog::CatalogService, flows::refused, home::Home, peer_info_cache::PeerInfoCache,
    startup::StartupContext, task_set::TaskSet, worker::Executor,
};
use api::{ApiError, Code, NodeApi};
use client::data::DataDir;
use containers::{Boxes, Fetch};
use identity::PublicKey;
use objects::Cid;
use protocol::{port::Blobs, service::Service};
use std::{
    ops::Deref,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicUsize},
};

/// The parts of the node that services use.
pub(crate) struct Parts {
    pub(crate) home: Home,
    pub(crate) catalog: CatalogService,
    pub(crate) peer_info: PeerInfoCache,
    /// What this node may use of the machine's memory.
    pub(crate) memory_bytes: u64,
    pub(crate) executor: Arc<Executor>,
    pub(crate) boxes: Boxes,
    pub(crate) fetch: Fetch,
    /// The IP addresses of this machine.
    pub(crate) addresses: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

/// A cheap copy.
#[derive(Clone)]
pub(crate) struct Services(Arc<Shared>);

pub(crate) struct Shared {
    parts: Parts,
    config: Config,
    tls: Option<gateway::TlsConfig>,
    data: DataDir,
    host: host::Host,
    /// Counts connections, so that instances get them in turn.
    connections: AtomicUsize,
    outgoing: wire::OutgoingStreams,
}

impl Deref for Services {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Services {
    pub(crate) fn start(startup: &StartupContext, parts: Parts) -> anyhow::Result<Self> {
        let config = startup.config.services.clone();
        let tls = startup.config.gateway.tls.clone();
        let data = startup.options.data.clone();
        let host = host::Host::new(startup.config.labels.clone())?;
        Ok(Self(Arc::new(Shared {
            parts,
            config,
            tls,
            data,
            host,
            connections: AtomicUsize::new(0),
            outgoing: wire::OutgoingStreams::default(),
        })))
    }

    /// `node` takes and restores the snapshots.
    pub(crate) fn spawn(&self, node: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        tasks.spawn("the requests about services", self.clone().serve(wire::CONTROL)?);
        tasks.spawn("the connections to services", self.clone().serve(wire::CONNECTION)?);
        tasks.spawn("the end of forgotten services", self.clone().forget_silent_homes());
        tasks.spawn("the instances of services", self.clone().run_instances(node.clone()));
        tasks.spawn("the placement of services", self.clone().lead_when_elected(node.clone()));
        tasks.spawn("the addresses of services", self.clone().run_listeners());
        Ok(())
    }

    fn home(&self) -> &Home {
        &self.parts.home
    }

    fn me(&self) -> PublicKey {
        self.home().key.public()
    }

    fn owner_of(&self, node: &PublicKey) -> Option<PublicKey> {
        self.home().chain.ledger().roster().node(node).map(|record| record.owner)
    }

    /// A service from this node's store, or else from its peers.
    async fn read_service(&self, cid: Cid) -> Result<(Service, bytes::Bytes), ApiError> {
        let home = self.home();
        let unavailable = |reason| ApiError::new(Code::ObjectUnavailable, reason);
        if !home.store.has(vec![cid]).await.map_err(crate::home::blob_error)?[0] {
            home.fetcher
                .fetch_all(&[cid], &self.peers())
                .await
                .map_err(|error| unavailable(error.to_string()))?;
        }
        let bytes = home.store.get(cid).await.map_err(crate::home::blob_error)?;
        let bytes = bytes.ok_or_else(|| unavailable(format!("{cid} is not on this node")))?;
        let service = Service::decode(&bytes).map_err(|error| {
            refused(format!("{cid} is no service: {error}"))
                .next("make one with: polity service pack PATH")
        })?;
        Ok((service, bytes))
    }

    /// The admitted nodes that are connected, without the executors of this process.
    fn peers(&self) -> Vec<PublicKey> {
        let home = self.home();
        let mut peers = home.streams.peers();
        peers.retain(|peer| !home.workers.messenger.is_local(peer) && home.chain.admits(peer));
        peers
    }

    /// What the services of this cluster need, and the instances on this node.
    pub(crate) async fn gc_roots(&self) -> Result<Vec<Cid>, ApiError> {
        let mut roots = self.host.objects();
        for (_, record) in self.records().await? {
            roots.extend(
                record.states.values().chain(record.spread.values()).map(|state| state.root),
            );
            for deployment in record.deployments() {
                roots.push(deployment.order.payload.program);
                roots
                    .extend(deployment.instances.values().filter_map(|it| Some(it.restored?.root)));
            }
        }
        Ok(roots)
    }

    pub(crate) async fn box_support(&self) -> Result<bool, ApiError> {
        self.check_boxes(true).await.map_err(refused)
    }

    /// Whether the boxes of this node's owner, or those of others, have limits here.
    async fn check_boxes(&self, is_own: bool) -> Result<bool, String> {
        if !self.config.accept_boxes.includes(is_own) {
            return Err(
                "its operator accepts none of this owner (accept_boxes in config.toml)".into()
            );
        }
        self.parts.boxes.support().await
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Passes the panic of a task on, which ends the node.
fn propagate_panic<T>(result: Result<T, tokio::task::JoinError>) -> Option<T> {
    match result {
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        result => result.ok(),
    }
}
