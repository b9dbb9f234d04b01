//! The API of a node's store: uploads, pins and maintenance tasks.

use crate::{
    ApiError, Reply,
    request::{
        RequestHandler, call,
        list::{GetStoreStats, ListPins, LocateObject, RemovePin},
        unsupported,
    },
};
use bytes::Bytes;
use identity::PublicKey;
use objects::Cid;
use protocol::{Durability, JobId, StoreStats, Time, durability::Tolerance, port::Events};
use serde::{Deserialize, Serialize};

/// A stream of blocks for an upload.
pub type Blocks = Events<Result<(Cid, Bytes), ApiError>>;

/// The progress of a maintenance task. The last item is [`Progress::Done`] or an error.
pub type MaintenanceEvents = Events<Result<Progress, ApiError>>;

/// The requests about a node's store. Part of [`crate::NodeApi`].
pub trait StorageApi: RequestHandler {
    /// Stores blocks, each checked against its CID. They are durable when the answer arrives. A
    /// later garbage collection may remove blocks without a pin, but not within the store's grace
    /// time.
    fn put(&self, _blocks: Blocks) -> Reply<'_, Received> {
        unsupported()
    }

    /// Keeps blocks outside the store, for the private order that names this
    /// [`crate::JobOrder::upload`].
    fn put_private(&self, _upload: String, _blocks: Blocks) -> Reply<'_, ()> {
        unsupported()
    }

    /// Runs a maintenance task and reports its progress. Dropping the stream stops the task; its
    /// effects so far remain.
    fn maintain(&self, _task: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        unsupported()
    }

    fn pins(&self, label: Option<String>, after: Option<(String, Cid)>) -> Reply<'_, Vec<PinInfo>> {
        let (after_label, after_root) = after.unzip();
        call(self, ListPins { label, after_label, after_root })
    }

    fn unpin(&self, label: String, root: Cid) -> Reply<'_, ()> {
        call(self, RemovePin { root, label })
    }

    fn store_stats(&self) -> Reply<'_, StoreStats> {
        call(self, GetStoreStats {})
    }

    fn locate(&self, object: Cid) -> Reply<'_, Vec<ProtectedObjectInfo>> {
        call(self, LocateObject { object })
    }

    /// The earlier name of [`Self::store_stats`].
    #[deprecated(note = "use `store_stats`")]
    fn stock(&self) -> Reply<'_, StoreStats> {
        self.store_stats()
    }

    /// The earlier name of [`Self::locate`].
    #[deprecated(note = "use `locate`")]
    fn whereabouts(&self, object: Cid) -> Reply<'_, Vec<ProtectedObjectInfo>> {
        self.locate(object)
    }

    /// The earlier name of [`Self::maintain`].
    #[deprecated(note = "use `maintain`")]
    fn chore(&self, chore: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        self.maintain(chore)
    }
}

/// An entry of a directory, as [`crate::path::FILES_PATH`] lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FileEntry {
    /// The name, which may contain control characters.
    pub name: String,
    pub cid: Cid,
    /// Total size in bytes of all blocks below the entry, as stated by the creator of the
    /// directory.
    pub dag_bytes: u64,
}

/// A file that was uploaded as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoredFile {
    pub cid: Cid,
    pub size_bytes: u64,
}

/// The result of an upload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Received {
    /// Number of received blocks, including those that the store already had.
    pub blocks: u64,
    /// Total size of these in bytes.
    pub bytes: u64,
}

/// Which blocks a pin keeps, or a task fetches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PinMode {
    /// The block and everything below it.
    Recursive,
    /// Only the block.
    Direct,
}

/// The label of pins that users create.
pub const USER_LABEL: &str = "user";

/// A pin, which protects content from garbage collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PinInfo {
    /// The purpose of the pin: [`USER_LABEL`], `job/…` or `shard/…`.
    pub label: String,
    /// The CID of the pinned content.
    pub root: Cid,
    pub mode: PinMode,
    /// A name that the user gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// When it was created, by the node's clock.
    pub since: Time,
}

/// The pins and jobs that need a damaged block; the first [`crate::path::DAMAGED`] of each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Losses {
    pub pins: Vec<PinInfo>,
    pub jobs: Vec<JobId>,
}

/// A maintenance task of the store, which may take long.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", tag = "chore", deny_unknown_fields)]
pub enum MaintenanceTask {
    /// Fetch the missing blocks of some content, and pin it under [`USER_LABEL`].
    Pin {
        /// The CID of the content.
        root: Cid,
        mode: PinMode,
        #[serde(default)]
        name: Option<String>,
        /// The same as in [`MaintenanceTask::Fetch`].
        #[serde(default)]
        from: Vec<String>,
    },
    /// Fetch the missing blocks of some content, without pinning it.
    Fetch {
        /// The CID of the content.
        root: Cid,
        mode: PinMode,
        /// IPFS peers that are asked first: multiaddrs that end in `/p2p/` and the peer's id, at
        /// most [`crate::path::FROM`].
        #[serde(default)]
        from: Vec<String>,
    },
    /// Read and check every record, and set damaged ones aside.
    // Serde ignores unknown fields of a variant without fields.
    #[cfg_attr(feature = "schema", schemars(extend("additionalProperties" = true)))]
    Verify,
    /// Free the space of blocks that no pin protects.
    Collect {
        /// Only report what would be removed.
        #[serde(default)]
        dry_run: bool,
        /// Keep blocks that were stored within this time; `None` for the default of the store.
        #[serde(default)]
        grace_ms: Option<u64>,
    },
    /// Fetch damaged blocks again from peers.
    // As above.
    #[cfg_attr(feature = "schema", schemars(extend("additionalProperties" = true)))]
    Repair,
    /// Spread an object over other nodes, so that it survives the loss of some of them. Missing
    /// blocks are fetched first.
    Protect {
        root: Cid,
        /// How many losses the object must survive.
        durability: Durability,
    },
}

/// The progress of a maintenance task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", tag = "progress", deny_unknown_fields)]
pub enum Progress {
    /// The progress so far.
    Going {
        /// Number of blocks.
        blocks: u64,
        /// Number of bytes.
        bytes: u64,
        /// Total number of bytes, if known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        of_bytes: Option<u64>,
    },
    /// The task is finished.
    Done(MaintenanceReport),
}

/// The result of a maintenance task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case", tag = "done", deny_unknown_fields)]
pub enum MaintenanceReport {
    /// The content is pinned.
    Pinned {
        /// Number of blocks that the pin keeps.
        blocks: u64,
        /// Total size of these in bytes.
        bytes: u64,
    },
    /// The store has the content.
    Fetched {
        /// Number of blocks of the content.
        blocks: u64,
        /// Total size of these in bytes.
        bytes: u64,
    },
    /// Every record was checked.
    Verified {
        /// Number of checked records: blocks and pins.
        records: u64,
        /// Total size of these in bytes.
        bytes: u64,
        /// Damaged blocks, including earlier ones; the first [`crate::path::DAMAGED`].
        damaged: Vec<Cid>,
    },
    /// Unpinned blocks were removed, or would be.
    Collected {
        /// Number of blocks that remain.
        kept: u64,
        /// Total size of these in bytes.
        kept_bytes: u64,
        /// Number of unpinned blocks that are within the grace time.
        young: u64,
        /// Total size of these in bytes.
        young_bytes: u64,
        /// Number of unpinned blocks that were removed, or would be.
        collected: u64,
        /// Total size of these in bytes.
        collected_bytes: u64,
        /// Number of bytes that were freed on the disk.
        freed_bytes: u64,
        /// Number of missing blocks to which pinned content links.
        missing: u64,
        /// Number of damaged blocks that contain links. Until they are fetched again nothing is
        /// removed, because the store does not know what they link to.
        damaged: u64,
    },
    /// The object is protected: every holder has stored its shards durably.
    Protected {
        /// The CID of the manifest, which lists all shards.
        manifest: Cid,
        /// Number of blocks of the object.
        blocks: u64,
        /// Total size of these in bytes.
        bytes: u64,
        /// Total size of all shards on all nodes.
        kept_bytes: u64,
        /// Number of nodes that hold shards.
        nodes: u16,
        /// Number of losses that the object survives.
        tolerance: Tolerance,
        /// Nodes that did not accept shards, and the reasons.
        failed: Vec<(PublicKey, String)>,
    },
    /// Damaged blocks were requested from peers.
    Repaired {
        /// Number of blocks that were repaired.
        healed: u64,
        /// Blocks that no peer had; the first [`crate::path::DAMAGED`].
        missing: Vec<Cid>,
    },
}

/// A protected object and the nodes that hold its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProtectedObjectInfo {
    pub object: Cid,
    /// The CID of the manifest, which lists all shards.
    pub manifest: Cid,
    /// The node that protected the object.
    pub maker: PublicKey,
    pub durability: Durability,
    /// Number of blocks of the object.
    pub blocks: u64,
    /// Total size of these in bytes.
    pub bytes: u64,
    /// Number of changes of the holders.
    pub sequence: u64,
    /// All holders, sorted by their first slot.
    pub holders: Vec<HolderInfo>,
    /// Number of shard groups with too few shards left to read them.
    pub unreadable: u64,
    /// Number of further losses that the object survives; `None` if a part is already unreadable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance: Option<Tolerance>,
}

/// The shards of a protected object on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HolderInfo {
    pub node: PublicKey,
    pub owner_name: String,
    pub slots: Vec<u16>,
    /// Number of shards that it should hold.
    pub shards: u64,
    /// Total size of these in bytes.
    pub bytes: u64,
    /// Number of these shards that it has, as far as it reports or proves.
    pub present: u64,
    /// Number of these shards that it lacks.
    pub absent: u64,
    /// Why the node could not be asked, if so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
}
