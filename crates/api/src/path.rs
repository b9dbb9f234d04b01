//! The paths and size limits of the REST API, shared by client and gateway.
//!
//! [`crate::request::list`] has the requests with one answer. These have a stream:
//!
//! | method | path | body | answer |
//! | --- | --- | --- | --- |
//! | POST | `/v1/jobs` | frames ([`crate::frame`]); the list has the form in JSON | events, one JSON object per line |
//! | GET | `/v1/jobs/{job}/events` | | events |
//! | GET | `/v1/jobs/{job}/archive` | | a tar file with the results and the receipt |
//! | POST | `/v1/files` | a file | JSON: [`crate::StoredFile`] |
//! | POST | `/v1/blobs/put` | CAR version 1 | JSON: [`crate::Received`] |
//! | GET, HEAD | `/v1/files/{cid}/{path}` | | a file, whatever its size, or a `Range` of it |
//! | GET | `/v1/files/{cid}/{path}/` | | JSON: the entries of a directory ([`crate::FileEntry`]) |
//! | POST | `/v1/storage/chores` | JSON: [`crate::MaintenanceTask`] | progress, one JSON object per line |
//! | GET | `/v1/cluster/backup` | | the file ([`crate::backup`]) |
//!
//! Every request carries `Authorization: Bearer TOKEN`. A failed request returns an
//! [`crate::ApiError`] as JSON with a status of 400 or more. A line of an event stream that is
//! `{"error": …}` is an `ApiError` too, and the last one.

use protocol::limits;
use serde::{Deserialize, Serialize};

/// Jobs: submit one, or list them.
pub const JOBS_PATH: &str = "/v1/jobs";
/// Files for a private job that is not ordered yet. Append `/{upload}`.
pub const UPLOADS_PATH: &str = "/v1/uploads";
/// Blocks of content. Append `/{cid}` for a single one. A large file consists of many blocks: see
/// [`FILES_PATH`].
pub const BLOBS_PATH: &str = "/v1/blobs";
/// Asks which blocks the node has.
pub const HAS_PATH: &str = "/v1/blobs/has";
/// Uploads blocks as a CAR without roots.
pub const PUT_PATH: &str = "/v1/blobs/put";
/// Files. Append `/{cid}`, and `/{path}` for a file below it, in which everything but `/` is
/// escaped as in URLs.
pub const FILES_PATH: &str = "/v1/files";
/// Statistics of the node's store.
pub const STOCK_PATH: &str = "/v1/storage";
/// Pins. Append `/{root}` for a single one.
pub const PINS_PATH: &str = "/v1/storage/pins";
/// The nodes that hold the shards of a protected object. Append `/{cid}`.
pub const WHERE_PATH: &str = "/v1/storage/where";
/// Starts a maintenance task of the store.
pub const CHORES_PATH: &str = "/v1/storage/chores";
pub const CLUSTER_PATH: &str = "/v1/cluster";
/// A backup of the state of the node's cluster.
pub const BACKUP_PATH: &str = "/v1/cluster/backup";
/// Services. `GET …/NAME/connection?slot=SLOT` with `Upgrade:` [`TUNNEL`] connects to one.
pub const SERVICES_PATH: &str = "/v1/services";
/// A stream of change notifications.
pub const EVENTS_PATH: &str = "/v1/events";
/// The rights of the caller.
pub const RIGHTS_PATH: &str = "/v1/rights";
/// Programs that are being compiled.
pub const COMPILATIONS_PATH: &str = "/v1/compilations";
/// The judgement of the node's owner about the others.
pub const TRUST_PATH: &str = "/v1/trust";
/// A simulated network.
pub const SIMULATION_PATH: &str = "/v1/simulation";
/// Whether the node runs boxes.
pub const BOXES_PATH: &str = "/v1/boxes";
/// The protocol to which a connection is upgraded: the bytes of a slot, as they are.
pub const TUNNEL: &str = "polity-tunnel";
/// Flows. Append `/{flow}` for a single one.
pub const FLOWS_PATH: &str = "/v1/flows";
/// Commands to devices. Append `/{job}` for a single one.
pub const COMMANDS_PATH: &str = "/v1/commands";
/// Nodes and edge devices. Append `/{device}` for a single one.
pub const DEVICES_PATH: &str = "/v1/devices";
/// Checks and revokes grants.
pub const GRANTS_PATH: &str = "/v1/grants";
/// Sets, removes and searches names.
pub const NAMES_PATH: &str = "/v1/names";
/// The node's replica of the catalog.
pub const CATALOG_PATH: &str = "/v1/catalog";
/// The keys of programs for which the owner vouches. Append `/{name}` for a single one.
pub const SIGNERS_PATH: &str = "/v1/signers";
/// Puts requests that programs have signed on the ledger.
pub const ATTESTATIONS_PATH: &str = "/v1/ledger/attestations";
/// Finds results of tasks that ran before.
pub const KNOWN_PATH: &str = "/v1/known";
/// The status of the node.
pub const STATUS_PATH: &str = "/v1/status";
/// The list of nodes.
pub const NODES_PATH: &str = "/v1/nodes";
/// Metrics, under the path where Prometheus expects them.
pub const METRICS_PATH: &str = "/metrics";
/// The header of the last final block.
pub const HEAD_PATH: &str = "/v1/ledger/head";
/// A final block. Append `/{height}`.
pub const BLOCKS_PATH: &str = "/v1/ledger/blocks";
/// The keys of owners.
pub const KEYS_PATH: &str = "/v1/ledger/keys";
/// The recoveries of a ledger that has lost its quorum.
pub const RECOVERIES_PATH: &str = "/v1/ledger/recoveries";
/// The validators.
pub const VALIDATORS_PATH: &str = "/v1/ledger/validators";
/// A final transaction. Append `/{digest}`.
pub const TXS_PATH: &str = "/v1/ledger/txs";
pub const DISPUTES_PATH: &str = "/v1/ledger/disputes";
pub const SANCTIONS_PATH: &str = "/v1/ledger/sanctions";
/// Proven violations. Append `/{id}` for an evidence file.
pub const EVIDENCE_PATH: &str = "/v1/ledger/evidence";
/// Vouches for a sponsored owner.
pub const SECONDINGS_PATH: &str = "/v1/secondings";
/// Votes to expel an owner.
pub const EXPULSIONS_PATH: &str = "/v1/ledger/expulsions";
/// Invitations for new owners and machines. Append `/{id}` to withdraw one.
pub const INVITATIONS_PATH: &str = "/v1/invitations";

/// The description of this API as an OpenAPI document. It needs no token.
pub const OPENAPI_PATH: &str = "/v1/openapi.json";
/// The same description as a page for people. It needs no token.
pub const DOCS_PATH: &str = "/v1/docs";

/// Media type of one JSON value.
pub const JSON: &str = "application/json";
/// Media type of events: one JSON object per line.
pub const NDJSON: &str = "application/x-ndjson";
/// Media type of canonical DAG-CBOR.
pub const DAG_CBOR: &str = "application/vnd.ipld.dag-cbor";
/// Media type of plain bytes.
pub const BYTES: &str = "application/octet-stream";
/// Media type of [`METRICS_PATH`].
pub const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Header with an id that the node's log shows for the request. The id consists of letters, digits
/// and `-`, at most [`REQUEST_ID_BYTES`].
pub const REQUEST_ID: &str = "x-request-id";
/// Maximum length of a request id in bytes.
pub const REQUEST_ID_BYTES: usize = 64;
/// Media type of a tar file.
pub const TAR: &str = "application/x-tar";
/// Media type of a CAR.
pub const CAR: &str = "application/vnd.ipld.car";
/// Media type of the frames of a submission.
pub const FRAMES: &str = "application/vnd.polity.frames";

/// Maximum number of jobs in one list.
pub const JOBS: usize = 1_000;
/// Maximum number of tasks in one [`crate::JobDetail`].
pub const TASKS: usize = 1_000;
/// Maximum number of disputes in one list.
pub const DISPUTES: usize = 1_000;
/// Maximum number of sanctions in one list.
pub const SANCTIONS: usize = 1_000;
/// Maximum number of proven violations in one list.
pub const EVIDENCE: usize = 1_000;
/// Maximum size in bytes of the blocks in one answer, unless the first block alone is larger.
pub const BLOBS_BYTES: usize = 4 << 20;
/// Maximum number of edge devices that one request adds, and of grants that one request checks.
pub const FLEET_ITEMS: usize = 1_000;
/// Maximum number of entries or records of the catalog in one page.
pub const ENTRIES: usize = 1_000;
/// Maximum number of CIDs in one request.
pub const CIDS: usize = 4_096;
/// Maximum number of peers that a request may name as preferred sources.
pub const FROM: usize = 16;
/// Maximum number of pins in one list.
pub const PINS: usize = 1_000;
/// Maximum number of CIDs in one list of damaged or missing blocks.
pub const DAMAGED: usize = 1_000;
/// Maximum number of task keys in one request for known results.
pub const KEYS: usize = 10_000;
/// Maximum size in bytes of a request body that is not a stream.
pub const REQUEST_BYTES: usize = 1 << 20;
/// Maximum length of an idempotency key in characters.
pub const IDEMPOTENCY_KEY_CHARS: usize = 255;
/// Maximum size in bytes of an order as JSON. Its task table has at most [`limits::TABLE_BYTES`].
pub const ORDER_BYTES: usize = 16 << 20;
/// Maximum size in bytes of a request with lines for a source: the longest line in Base64, and
/// more.
pub const LINES_BYTES: usize = 32 << 20;
/// How long a node lets a client wait for a line of a stream, or for a change of a command.
pub const STREAM_WAIT_MS: u64 = 20_000;
/// Maximum size in bytes of an answer that is not a stream; receipts are the largest.
pub const ANSWER_BYTES: usize = limits::RECEIPT_BYTES;
/// Maximum size in bytes of one line of an event stream.
pub const LINE_BYTES: usize = 16 << 20;

/// The earlier name of [`GetCluster`](crate::request::list::GetCluster).
#[deprecated(note = "use `GetCluster`")]
pub type ClusterQuery = crate::request::list::GetCluster;
/// The earlier name of [`ListPins`](crate::request::list::ListPins).
#[deprecated(note = "use `ListPins`")]
pub type PinsQuery = crate::request::list::ListPins;
/// The earlier name of [`EndorseOwner`](crate::request::list::EndorseOwner).
#[deprecated(note = "use `EndorseOwner`")]
pub type SecondRequest = crate::request::list::EndorseOwner;
/// The earlier name of [`Invite`](crate::request::list::Invite).
#[deprecated(note = "use `Invite`")]
pub type InviteRequest = crate::request::list::Invite;

/// The query with which a pin is removed, without its root.
#[deprecated(note = "use `RemovePin`")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnpinQuery {
    pub label: String,
}
