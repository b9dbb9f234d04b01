//! `/gossip`: the state of the replica, reconciliation on demand, and records as deltas.

use super::{Call, Content, Node, Operation, Route, answer, json, route};
use crate::handlers::{HandlerResult, malformed};
use api::{
    ApiError, CatalogStatus, Code, EntryInfo, Metadata, ReplicaInfo, SignedRecord, path,
    request::list::{
        AddName, GetCatalog, GetStatus, ListRecords, MergeRecord, SetName, SyncCatalog,
    },
};
use axum::http::Method;
use identity::{Digest, NetworkId, PublicKey};
use objects::Cid;
use protocol::catalog::{CLOCK_DRIFT_MS, EntryType, RecordNumber};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize, JsonSchema)]
struct GossipStatus {
    node_id: PublicKey,
    network: NetworkId,
    /// Equal replicas have equal roots.
    merkle_root: Digest,
    vector_clock: BTreeMap<String, RecordNumber>,
    records: u64,
    peers: Vec<ReplicaInfo>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Delta {
    /// The key of the node that signed `record`. Any label for a delta without one.
    node_id: String,
    #[serde(default)]
    vector_clock: BTreeMap<String, u64>,
    #[serde(rename = "type")]
    merge: MergeRule,
    /// A type, a colon and an id: `snapshots:snapshot-001`. A deletion has `deleted` as its type.
    key: String,
    data: DeltaData,
    /// Nanoseconds since 1970.
    timestamp: u64,
    /// The signed record in Base64. If it is there, it alone counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    record: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum MergeRule {
    /// Adds the entry with its tag and metadata, unless it has this tag already. A concurrent
    /// addition or deletion does not undo that.
    Orset,
    /// Replaces the entry, unless that is newer.
    Lww,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct DeltaData {
    #[serde(skip_serializing_if = "Option::is_none")]
    tag: Option<String>,
    tags: Vec<String>,
    metadata: Metadata,
    cid: Option<Cid>,
    /// Only a delta with a signed record can delete.
    deleted: bool,
}

#[derive(Deserialize, JsonSchema)]
struct DeltaQuery {
    /// As `next` in the previous answer.
    after: Option<Digest>,
    /// Default: 100, and at most 1000.
    limit: Option<u32>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Deltas {
    deltas: Vec<Delta>,
    /// The value of `after` for further deltas.
    next: Option<Digest>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct MergedDelta {
    /// False if the catalog had this delta already, or a later one.
    applied: bool,
}

pub(super) fn routes() -> Vec<Route> {
    let status = json::<GossipStatus>();
    vec![
        route(
            Method::GET,
            "/gossip/status",
            Operation {
                id: "GetGossipStatus",
                about: "Describes the node's replica of the catalog, and those of its peers.",
                request: Content::Nothing,
                answer: status,
            },
            |Call { node, .. }| async move { report(node.ask(GetCatalog {}).await?, &node).await },
        ),
        route(
            Method::POST,
            "/gossip/sync",
            Operation {
                id: "SyncGossip",
                about: "Reconciles the catalog with every connected node now.",
                request: Content::Nothing,
                answer: status,
            },
            |Call { node, .. }| async move { report(node.ask(SyncCatalog {}).await?, &node).await },
        ),
        route(
            Method::GET,
            "/gossip/deltas",
            Operation {
                id: "ListDeltas",
                about: "Lists the records of the catalog as deltas, which another node can \
                        merge.",
                request: Content::Query(DeltaQuery::json_schema),
                answer: json::<Deltas>(),
            },
            list,
        ),
        route(
            Method::POST,
            "/gossip/deltas",
            Operation {
                id: "MergeDelta",
                about: "Merges a delta. One without a signed record is a write of the caller.",
                request: json::<Delta>(),
                answer: json::<MergedDelta>(),
            },
            merge,
        ),
    ]
}

async fn report(status: CatalogStatus, node: &Node) -> HandlerResult {
    let CatalogStatus { node: node_id, root: merkle_root, vector_clock, records, peers, .. } =
        status;
    let network = node.ask(GetStatus {}).await?.network;
    answer(&GossipStatus { node_id, network, merkle_root, vector_clock, records, peers })
}

async fn list(call: Call) -> HandlerResult {
    let DeltaQuery { after, limit } = call.query()?;
    let page = call.node.ask(ListRecords { after, limit }).await?;
    let delta = |SignedRecord { entry, record }| Delta {
        node_id: entry.writer.to_string(),
        vector_clock: [(entry.writer.to_string(), entry.number.0)].into(),
        merge: MergeRule::Lww,
        key: match entry.deleted {
            true => format!("deleted:{}", entry.reference),
            false => format!("{}s:{}", entry.entry_type, entry.reference),
        },
        timestamp: entry.number.0.saturating_mul(1_000),
        data: DeltaData {
            tag: None,
            tags: entry.tags.into_iter().collect(),
            metadata: entry.metadata,
            cid: entry.cid,
            deleted: entry.deleted,
        },
        record: Some(record),
    };
    answer(&Deltas { deltas: page.records.into_iter().map(delta).collect(), next: page.next })
}

async fn merge(call: Call) -> HandlerResult {
    let (node, mut delta) = call.body::<Delta>(path::REQUEST_BYTES).await?;
    let applied = match delta.record.take() {
        Some(record) => node.ask(MergeRecord { record }).await?,
        None => write(&node, delta).await?,
    };
    answer(&MergedDelta { applied })
}

/// Writes what an unsigned delta says, and returns whether that changed anything.
async fn write(node: &Node, delta: Delta) -> Result<bool, ApiError> {
    let Delta { node_id, merge, key, data, timestamp, .. } = delta;
    if node_id.parse::<PublicKey>().is_ok() || data.deleted {
        let message =
            "a deletion, and a delta in the name of a node's key, need their signed record";
        return Err(ApiError::new(Code::BadSignature, message));
    }
    if timestamp / 1_000_000 > node.ask(GetStatus {}).await?.clock.after_ms(CLOCK_DRIFT_MS).0 {
        return Err(ApiError::new(Code::Expired, "the timestamp of the delta is in the future")
            .next("count it in nanoseconds since 1970"));
    }
    let parts =
        key.split_once(':').ok_or_else(|| malformed("the key has the form snapshots:ID"))?;
    let (entry_type, name): (EntryType, _) = (parts.0.parse().map_err(malformed)?, parts.1);
    let tags = data.tag.into_iter().chain(data.tags).collect();
    let cid = data.cid;
    let mut request = SetName {
        name: name.into(),
        entry_type,
        cid,
        tags,
        metadata: data.metadata,
        ..SetName::default()
    };
    match node.entry_if_any(name).await? {
        Some(present) if present.entry_type != entry_type => {
            let message = format!("{name} is an entry of the type {}", present.entry_type);
            return Err(ApiError::new(Code::Duplicate, message));
        }
        Some(present) if merge == MergeRule::Lww && present.number.0 >= timestamp / 1_000 => {
            return Ok(false);
        }
        Some(EntryInfo { tags, .. })
            if merge == MergeRule::Orset
                && !request.tags.is_empty()
                && request.tags.is_subset(&tags) =>
        {
            return Ok(false);
        }
        Some(mut present) if merge == MergeRule::Orset => {
            request.name = present.full_name();
            request.tags.append(&mut present.tags);
            present.metadata.append(&mut request.metadata);
            (request.metadata, request.cid) = (present.metadata, cid.or(present.cid));
        }
        Some(_) | None => {}
    }
    if merge == MergeRule::Lww {
        return node.ask(request).await.map(|_| true);
    }
    let SetName { name, tags, metadata, cid, .. } = request;
    node.ask(AddName { name, entry_type, cid, tags, metadata }).await.map(|_| true)
}
