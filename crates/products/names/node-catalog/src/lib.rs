//! Keeps this node's replica of the catalog, answers requests about names, and takes scheduled
//! snapshots.
//!
//! Nothing here needs a quorum. The ledger only says which nodes write for which owner.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod additions;
mod gossip;
mod journal;
mod packed;
mod peers;
mod releases;
mod requests;
mod resolver;
mod schedules;
mod serve;
mod sync;
mod write;

pub use packed::{pack, unpack, version_of_id};
pub use write::PendingWrite;

use api::{ApiError, Code, NodeApi, Reply};
use bytes::Bytes;
use catalog::{Catalog, CheckedRecord, Config, KV_NAMES, Refusal};
use futures::FutureExt;
use identity::PublicKey;
use journal::RecordJournal;
use node_core::{
    Capability, NodeContext, Routes, TaskSet, errors::internal, home::Home,
    peer_info_cache::PeerInfoCache,
};
use objects::Cid;
use peers::Peers;
use resolver::NameResolver;
use std::{
    collections::BTreeSet,
    ops::Deref,
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::sync::{Notify, OwnedMutexGuard, mpsc, watch};

/// The capability. Cheap to clone.
#[derive(Clone)]
pub struct CatalogReplica(Arc<CatalogReplicaState>);

pub struct CatalogReplicaState {
    catalog: Mutex<Catalog>,
    /// A writer holds this until the change is durable and merged.
    journal: Arc<tokio::sync::Mutex<RecordJournal>>,
    peers: Peers,
    peer_info: PeerInfoCache,
    to_publish: mpsc::Sender<Bytes>,
    /// Signals that gossip has lost a record of this node.
    unpublished: Notify,
    /// Signals that a reconciliation has brought records, which other neighbours may lack too.
    repaired: Notify,
    /// Signals a record that releases a protected object.
    released: Notify,
    trust_changed: watch::Sender<()>,
    keys_changed: watch::Sender<()>,
    unchecked: additions::Unchecked,
    config: Config,
    context: NodeContext,
}

impl Deref for CatalogReplica {
    type Target = CatalogReplicaState;

    fn deref(&self) -> &CatalogReplicaState {
        &self.0
    }
}

/// The result of merging a record from elsewhere: whether it was new, or why it was refused.
type Merged = Result<bool, Refusal>;

impl Capability for CatalogReplica {
    fn routes(self: Arc<Self>, routes: &mut Routes) {
        requests::routes(&mut routes.to(self));
    }

    fn spawn(self: Arc<Self>, api: &Arc<dyn NodeApi>, tasks: &mut TaskSet) -> anyhow::Result<()> {
        let (data, clock) = (self.context.data.clone(), self.home().clock.clone());
        tasks.spawn("the scheduled snapshots", schedules::run(api.clone(), data, clock));
        Ok(())
    }

    fn gc_roots(&self) -> Reply<'_, Vec<Cid>> {
        self.context.objects.only_stored(self.named_content()).boxed()
    }

    fn is_busy(&self) -> Reply<'_, bool> {
        async { Ok(snapshot::schedule::exists(&self.context.data)) }.boxed()
    }

    fn metrics(&self) -> String {
        schedules::metrics(&self.context.data, self.home().clock.now())
    }
}

impl CatalogReplica {
    /// Reads the stored records, and starts to exchange them with peers.
    pub async fn start(
        context: NodeContext,
        config: Config,
        peer_info: PeerInfoCache,
        tasks: &mut TaskSet,
    ) -> anyhow::Result<Self> {
        let (dir, now) = (context.data.root().join("catalog"), context.home.clock.now());
        let (journal, catalog) = RecordJournal::open(dir, config, now).await?;
        let (gossip, objects) = (Arc::new(context.network.clone()), context.objects.clone());
        let (to_publish, published) = mpsc::channel(gossip::QUEUE_RECORDS);
        let replica = Self(Arc::new(CatalogReplicaState {
            catalog: Mutex::new(catalog),
            journal: Arc::new(journal.into()),
            peers: Peers::default(),
            peer_info,
            to_publish,
            unpublished: Notify::new(),
            repaired: Notify::new(),
            released: Notify::new(),
            trust_changed: watch::Sender::default(),
            keys_changed: watch::Sender::default(),
            unchecked: additions::Unchecked::default(),
            config,
            context,
        }));
        tasks.spawn("the catalog for other nodes", replica.clone().serve()?);
        tasks.spawn("the gossip of the catalog", replica.clone().gossip(gossip, published));
        tasks.spawn("the repair of the catalog", replica.clone().reconcile_regularly());
        tasks.spawn("the concurrent additions of names", replica.clone().restore_additions());
        let (store, shard_manager) = (objects.store, objects.shard_manager);
        let releasing = replica.clone().drop_released_shards(store, shard_manager);
        tasks.spawn("the release of protected content", releasing);
        Ok(replica)
    }

    fn home(&self) -> &Home {
        &self.context.home
    }

    pub fn lock(&self) -> MutexGuard<'_, Catalog> {
        self.catalog.lock().expect("no change of the catalog panics")
    }

    /// Signals every new record below `.trust/` or `.boot/`.
    pub fn watch_trust(&self) -> watch::Receiver<()> {
        self.trust_changed.subscribe()
    }

    /// Signals every new record of a key or a set.
    pub fn watch_keys(&self) -> watch::Receiver<()> {
        self.keys_changed.subscribe()
    }

    /// The owner of this node.
    pub fn owner(&self) -> Result<PublicKey, ApiError> {
        let owner = self.home().chain.ledger().roster().owner_of(&self.home().key.public());
        owner.ok_or_else(|| {
            ApiError::new(Code::NotAdmitted, "this node is not admitted to its network")
                .next("see why with: polity status")
        })
    }

    /// The content that this node keeps if it has it: what its owner has named.
    fn named_content(&self) -> Vec<Cid> {
        let owner = self.owner().ok();
        let ledger = self.home().chain.ledger();
        // Any node can name this owner as a holder. That counts only if the owner holds a grant of it.
        let grantors = self.context.data.grants().map(|all| {
            all.iter().map(|chain| ledger.principal(&chain.root_key())).collect::<BTreeSet<_>>()
        });
        // If the grants cannot be read, the content stays.
        let is_grantor =
            |other: &PublicKey| grantors.as_ref().map_or(true, |all| all.contains(other));
        let catalog = self.lock();
        let is_own = |record: &&Arc<CheckedRecord>| {
            record.writer == self.home().key.public()
                || owner == Some(record.key.owner)
                || (owner.is_some() && owner == record.holder && is_grantor(&record.key.owner))
        };
        // The record of a former leader would keep the deleted objects of a bucket.
        let is_old_index = |record: &Arc<CheckedRecord>| {
            catalog.entry(&record.key).is_none_or(|winner| !Arc::ptr_eq(winner, record))
                && record
                    .decode()
                    .entry
                    .is_some_and(|it| it.metadata.contains(api::buckets::BUCKET_FIELD))
        };
        let kept = catalog.records(None).filter(is_own).filter(|record| !is_old_index(record));
        kept.filter_map(|record| record.cid).collect()
    }

    /// Checks records from elsewhere, and merges those that are `wanted`, valid and new.
    ///
    /// # Errors
    /// If the disk fails.
    async fn merge_all(
        &self,
        records: Vec<Bytes>,
        wanted: impl Fn(&CheckedRecord) -> bool,
    ) -> Result<Vec<Merged>, ApiError> {
        let network = self.home().chain.network();
        let read = tokio::task::spawn_blocking(move || CheckedRecord::read_all(&records, network));
        let read = read.await.map_err(internal)?;
        let journal = self.journal.clone().lock_owned().await;
        let ledger = self.home().chain.ledger();
        let now = self.home().clock.now();
        let mut new = Vec::new();
        let admit = |record: Result<CheckedRecord, Refusal>| {
            let record = record?;
            let writer = ledger.catalog_writer(&record.writer);
            let is_new = wanted(&record)
                && self.lock().admits(&record, writer, |a, b| ledger.share_quotas(a, b), now)?;
            new.extend(is_new.then_some(record));
            Ok(is_new)
        };
        let results = read.into_iter().map(admit).collect();
        self.commit(journal, new).await?;
        Ok(results)
    }

    /// Merges a record that a client brings, and passes it on.
    pub(crate) async fn merge_from_client(&self, record: Bytes) -> Result<bool, ApiError> {
        let now = self.home().clock.now();
        let state = self.lock().sync_state().clone();
        let wanted =
            |record: &CheckedRecord| !record.may_be_deleted(&state.clock, state.began, now);
        let merged = self.merge_all(vec![record.clone()], wanted).await?.remove(0);
        let is_new = merged.map_err(refused)?;
        if is_new {
            self.publish(record);
        }
        Ok(is_new)
    }

    /// Makes admitted records durable, and merges them.
    async fn commit(
        &self,
        mut journal: OwnedMutexGuard<RecordJournal>,
        records: Vec<CheckedRecord>,
    ) -> Result<(), ApiError> {
        let replica = self.clone();
        run_to_end(async move {
            journal.append(&records).await?;
            let has_release = records.iter().any(releases::is_release);
            let is_about_trust = records.iter().any(|record| {
                [".trust/", ".boot/"].iter().any(|it| record.key.name.as_str().starts_with(it))
            });
            let keys: Vec<_> = records.iter().map(|record| record.key.clone()).collect();
            let owner = replica.owner().ok();
            let mut catalog = replica.lock();
            records.into_iter().for_each(|record| catalog.merge(record));
            for key in keys.iter().filter(|key| Some(key.owner) == owner) {
                replica.unchecked.note(&catalog, key);
            }
            if keys.iter().any(|key| key.name.as_str().starts_with(KV_NAMES)) {
                replica.keys_changed.send_replace(());
            }
            catalog.expire(replica.home().clock.now());
            if is_about_trust {
                replica.trust_changed.send_replace(());
            }
            if has_release {
                replica.released.notify_one();
            }
            Ok(())
        })
        .await
    }
}

/// Runs a write to its end even if the client that asked for it goes away.
async fn run_to_end(
    write: impl Future<Output = Result<(), ApiError>> + Send + 'static,
) -> Result<(), ApiError> {
    tokio::spawn(write).await.map_err(internal)?
}

pub(crate) fn refused(refusal: Refusal) -> ApiError {
    let error = |code| ApiError::new(code, refusal.to_string());
    match refusal {
        Refusal::Unreadable(_) | Refusal::Protocol(_) => error(Code::Malformed),
        Refusal::Query(_) => {
            error(Code::Malformed).next("write it as: type=dataset size>1G tag=raw")
        }
        Refusal::TooLarge(_) | Refusal::TooManyValues => {
            error(Code::TooLarge).next("store the details as content, and name its CID")
        }
        Refusal::Forged(_) => error(Code::BadSignature),
        Refusal::NotAWriter { .. } => error(Code::NotAdmitted),
        Refusal::FromTheFuture(_) => error(Code::Expired).next("look at the clock: polity doctor"),
        Refusal::Full(_) => error(Code::Refused)
            .next("raise owner_bytes under [catalog] in config.toml of every node"),
    }
}
