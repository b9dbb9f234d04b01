//! Answers API requests about the object store.

use super::{
    ApiService, internal,
    maintenance::{self, erasure_error},
};
use crate::{home::blob_error, maintenance::Maintenance};
use api::{
    ApiError, Blocks, Code, HolderInfo, MaintenanceEvents, MaintenanceTask, PinInfo, PinMode,
    ProtectedObjectInfo, Received, Reply, StorageApi, StoreStats, path, request::list::ListPins,
};
use futures::{FutureExt, StreamExt, stream};
use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{Time, durability::KeptObject, port::Blobs};
use storage::{
    Label, Pin,
    erasure::{self, LocateOptions},
};

/// Bytes of blocks that are written together.
const BATCH_BYTES: usize = 16 << 20;
/// The most blocks that are written together, however small they are.
const MAX_BATCH_BLOCKS: usize = 4_096;
/// Batches that are written at once.
const WRITES_AT_ONCE: usize = 2;

impl StorageApi for ApiService {
    fn put(&self, blocks: Blocks) -> Reply<'_, Received> {
        async move {
            let mut received = Received::default();
            let store = &self.home.store;
            let mut writes = batches(blocks)
                .map(|batch| async move {
                    let batch = batch?;
                    let bytes: usize = batch.iter().map(|(_, bytes)| bytes.len()).sum();
                    let blocks = batch.len();
                    store.put(batch).await.map_err(blob_error)?;
                    Ok::<_, ApiError>((blocks, bytes))
                })
                .buffered(WRITES_AT_ONCE)
                .boxed();
            while let Some(written) = writes.next().await {
                let (blocks, bytes) = written?;
                received.blocks += blocks as u64;
                received.bytes += bytes as u64;
            }
            Ok(received)
        }
        .boxed()
    }

    fn maintain(&self, task: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        let maintenance = self.maintenance.clone();
        async move { Ok(maintenance::start(maintenance, task)) }.boxed()
    }
}

impl ApiService {
    pub(super) async fn remove_pin(&self, root: Cid, label: String) -> Result<(), ApiError> {
        if self.home.store.unpin(parse_label(label)?, root).await.map_err(store_error)? {
            if let Some(ipfs) = &self.maintenance.ipfs {
                ipfs.withdraw(root);
            }
            return Ok(());
        }
        Err(ApiError::new(Code::NotFound, format!("{root} is not pinned"))
            .next("see what is pinned with: polity storage pins"))
    }

    pub(super) async fn store_statistics(&self) -> Result<StoreStats, ApiError> {
        self.home.store.status().await.map_err(store_error)
    }

    pub(super) async fn locate_object(
        &self,
        object: Cid,
    ) -> Result<Vec<ProtectedObjectInfo>, ApiError> {
        let Maintenance { shard_manager, members, peers, .. } = &self.maintenance;
        let found = shard_manager.find(object, &peers.peers()).await.map_err(erasure_error)?;
        if found.is_empty() {
            let message = format!("nobody who is connected knows of shards of {object}");
            return Err(ApiError::new(Code::NotFound, message)
                .next(format!("spread it with: polity storage protect {object} 4+2")));
        }
        let mut all = Vec::new();
        for KeptObject { manifest, .. } in found {
            let mut challenge = [0; 32];
            getrandom::fill(&mut challenge).map_err(internal)?;
            let owner_of = |node: &PublicKey| members.owner_of(node);
            let challenge = Digest(challenge);
            let options = LocateOptions { challenge, sample: 1, list: 0, owner_of: &owner_of };
            let found =
                shard_manager.shard_locations(manifest, options).await.map_err(erasure_error)?;
            all.push(self.locations_info(manifest, found));
        }
        Ok(all)
    }

    pub(super) fn list_protected(&self, after: Option<Cid>) -> Vec<Cid> {
        let Maintenance { shard_manager, members, .. } = &self.maintenance;
        let owner = members.owner_of(&self.me());
        let manifests = shard_manager.manifests().into_iter().map(|(_, manifest)| manifest);
        let own = manifests.filter(|manifest| members.owner_of(&manifest.by) == owner);
        let roots: std::collections::BTreeSet<_> = own.map(|it| it.payload.root).collect();
        roots.into_iter().filter(|root| Some(*root) > after).take(api::path::PINS).collect()
    }

    fn locations_info(&self, manifest: Cid, found: erasure::ShardLocations) -> ProtectedObjectInfo {
        let ledger = self.home.chain.ledger();
        let roster = ledger.roster();
        let name = |node: &PublicKey| {
            let owner = roster.node(node).and_then(|record| roster.owner(&record.owner));
            owner.map(|owner| owner.name.clone()).unwrap_or_default()
        };
        let holder = |at: erasure::HolderStatus| HolderInfo {
            node: at.node,
            owner_name: name(&at.node),
            slots: at.slots.into_iter().map(|slot| slot as u16).collect(),
            shards: at.shards,
            bytes: at.bytes,
            present: at.present,
            absent: at.absent,
            unreachable: at.unreachable,
        };
        let signed_manifest = &found.manifest;
        ProtectedObjectInfo {
            object: signed_manifest.payload.root,
            manifest,
            maker: signed_manifest.by,
            durability: signed_manifest.payload.durability,
            blocks: signed_manifest.payload.blocks,
            bytes: signed_manifest.payload.bytes,
            sequence: found.placement.payload.sequence,
            holders: found.holders.into_iter().map(holder).collect(),
            unreadable: found.unreadable,
            tolerance: found.tolerance,
        }
    }

    pub(super) async fn list_pins(&self, request: ListPins) -> Result<Vec<PinInfo>, ApiError> {
        let ListPins { label, after_label, after_root } = request;
        let after = after_label.zip(after_root);
        let after =
            after.map(|(label, root)| parse_label(label).map(|label| (label, root))).transpose()?;
        let prefix = label.unwrap_or_default();
        let pins = self.home.store.pins(&prefix, after, path::PINS).await.map_err(store_error)?;
        let info = |pin: Pin| PinInfo {
            label: pin.label.to_string(),
            root: pin.root,
            mode: match pin.mode {
                storage::PinMode::Recursive => PinMode::Recursive,
                storage::PinMode::Direct => PinMode::Direct,
            },
            name: pin.note,
            since: Time(pin.since_ms),
        };
        Ok(pins.into_iter().map(info).collect())
    }
}

/// Groups blocks into batches that are written together.
fn batches(
    blocks: Blocks,
) -> impl stream::Stream<Item = Result<Vec<(Cid, bytes::Bytes)>, ApiError>> + Send {
    stream::unfold(Some(blocks), |blocks| async move {
        let mut blocks = blocks?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES && batch.len() < MAX_BATCH_BLOCKS {
            match blocks.next().await {
                Some(Ok(block)) => {
                    bytes += block.1.len();
                    batch.push(block);
                }
                // The unfinished batch is dropped. A client that tries again sends its blocks once
                // more.
                Some(Err(error)) => return Some((Err(error), None)),
                None if batch.is_empty() => return None,
                None => return Some((Ok(batch), None)),
            }
        }
        Some((Ok(batch), Some(blocks)))
    })
}

pub(super) fn parse_label(label: String) -> Result<Label, ApiError> {
    label
        .try_into()
        .map_err(|error: storage::Error| ApiError::new(Code::Malformed, error.to_string()))
}

pub(super) fn store_error(error: impl Into<storage::Error>) -> ApiError {
    match error.into() {
        storage::Error::Blob(error) => blob_error(error),
        error @ storage::Error::Busy => ApiError::new(Code::Busy, error.to_string()),
        error @ (storage::Error::Missing(_) | storage::Error::Note { .. }) => {
            ApiError::new(Code::Refused, error.to_string())
        }
        error => internal(error),
    }
}
