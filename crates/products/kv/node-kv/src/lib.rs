//! Keeps keys, sets and locks in four consistencies, and commits changes in two phases.
//!
//! The ledger has the prefixes of every owner, so each node finds a key's consistency by itself
//! (`route`). A write goes to the cluster's log (`cluster_log`), to the ledger (`ledger_txs`), or to
//! both (`commit`, by the rules of `decision`). `weak` has the keys that need no quorum.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cluster_log;
mod commit;
mod decision;
mod errors;
mod holds;
mod ledger_txs;
mod locks;
mod prefixes;
mod proofs;
mod read_pace;
mod reads;
mod route;
mod watch;
mod weak;
mod writes;

use api::{
    ApiError, NodeApi, Reply,
    kv::Consistency,
    request::list::{
        AcquireLock, ChangeSet, CommitKeys, CreatePrefix, GetKey, GetSet, ListHolds, ListKeys,
        ListPrefixes, ProveKey, ReleaseLock, RemoveKey, RemovePrefix, RenewLock, SetKey, WatchKeys,
    },
};
use futures::FutureExt;
use identity::{Digest, PublicKey};
use node_catalog::CatalogReplica;
use node_core::{Capability, NodeContext, Routes, TaskSet, errors::internal, home::Home};
use objects::Cid;
use protocol::kv::View;
use route::Route;
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;
use work::kv::KvTable;

/// How long a request waits for a leader of the cluster, or a read for a block.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);

/// The capability.
pub struct Kv {
    context: NodeContext,
    catalog: CatalogReplica,
    queue: mpsc::Sender<cluster_log::QueuedStep>,
    refreshes: ledger_txs::Refreshes,
    weak: weak::WeakState,
}

impl Capability for Kv {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        let mut routes = routes.to(self);
        routes.on_sync(|kv, it: ListPrefixes, _| kv.list_prefixes(it));
        routes.on(|kv, it: CreatePrefix, call| kv.create_prefix(call.caller, it).boxed());
        routes.on(|kv, it: RemovePrefix, call| kv.remove_prefix(call.caller, it).boxed());
        routes.on(|kv, it: GetKey, _| kv.get_key(it).boxed());
        routes.on(|kv, it: ProveKey, _| kv.prove_key(it).boxed());
        routes.on(|kv, it: SetKey, call| kv.set_key(call.caller, it).boxed());
        routes.on(|kv, it: RemoveKey, call| kv.remove_key(call.caller, it).boxed());
        routes.on(|kv, it: ListKeys, _| kv.list_keys(it).boxed());
        routes.on(|kv, it: WatchKeys, _| kv.watch(it).boxed());
        routes.on(|kv, it: CommitKeys, call| kv.write(call.caller, it.changes).boxed());
        routes.on(|kv, it: AcquireLock, call| kv.acquire(call.caller, it).boxed());
        routes.on(|kv, it: RenewLock, call| kv.renew(call.caller, it).boxed());
        routes.on(|kv, it: ReleaseLock, call| kv.release(call.caller, it).boxed());
        routes.on(|kv, ListHolds {}, _| kv.list_holds().boxed());
        routes.on(|kv, it: GetSet, _| kv.get_set(it).boxed());
        routes.on(|kv, it: ChangeSet, call| kv.change_set(call.caller, it).boxed());
    }

    fn spawn(self: Arc<Self>, _: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        if !self.home().chain.is_temporary(&self.home().key.public()) {
            tasks.spawn("the replay of provisional writes", self.clone().replay_regularly());
        }
        tasks.spawn("the prepared commits and leases", self.end_holds_regularly());
        Ok(())
    }

    /// A value that names content does not keep it.
    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        async { Ok(Vec::new()) }.boxed()
    }

    /// The leases of a cluster do not run while it is stopped.
    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(self.cluster_has_holds()) }.boxed()
    }

    fn metrics(&self) -> String {
        self.metrics_text()
    }
}

impl Kv {
    pub fn start(context: NodeContext, catalog: CatalogReplica, tasks: &mut TaskSet) -> Arc<Self> {
        let (queue, queued) = mpsc::channel(cluster_log::QUEUE_STEPS);
        let weak = weak::WeakState::new(&context);
        let kv = Arc::new(Self { context, catalog, queue, refreshes: Default::default(), weak });
        tasks.spawn("the writes of the cluster's keys", kv.clone().run_proposals(queued));
        kv
    }

    fn home(&self) -> &Home {
        &self.context.home
    }

    fn owner(&self) -> Result<PublicKey, ApiError> {
        self.catalog.owner()
    }

    /// Reads this node's copy of the cluster's table.
    fn cluster_table<T>(&self, read: impl FnOnce(&KvTable) -> T) -> T {
        self.home().cluster.read_local(|work| read(work.kv())).0
    }

    /// Reads this node's copy of the table to which a route leads.
    fn local_view<T>(&self, route: &Route, read: impl FnOnce(View<'_>) -> T) -> T {
        if route.consistency == Consistency::Cluster {
            return self.cluster_table(|table| read(table.view()));
        }
        let table = self.home().chain.ledger().kv_table(&route.owner);
        read(table.view())
    }
}

fn random_id() -> Result<Digest, ApiError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(internal)?;
    Ok(Digest(bytes))
}

#[cfg(test)]
mod tests;
