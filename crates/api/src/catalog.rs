//! Answers about the catalog.

use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{
    Height, JobId, Time,
    catalog::{EntryType, RecordNumber},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the names of keys for which an owner vouches.
pub const SIGNER_PREFIX: &str = ".signers/";

/// The metadata of an entry: any JSON object.
pub type Metadata = serde_json::Map<String, serde_json::Value>;

/// A record of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EntryInfo {
    /// The shortest reference to this entry on this node, such as `ana/fit@1.2.0`.
    pub reference: String,
    pub owner: PublicKey,
    /// The name without its owner and version.
    pub name: String,
    pub version: Option<String>,
    /// Whether the record is a deletion, which has no type, CID, tags or metadata.
    pub deleted: bool,
    #[serde(rename = "type")]
    pub entry_type: EntryType,
    pub cid: Option<Cid>,
    pub tags: BTreeSet<String>,
    pub metadata: Metadata,
    pub number: RecordNumber,
    pub time: Time,
    /// The node that signed the record.
    pub writer: PublicKey,
    /// The holder of a grant for whom that node acted.
    pub holder: Option<PublicKey>,
}

impl EntryInfo {
    /// The reference that identifies this entry on every node.
    pub fn full_name(&self) -> String {
        let version = self.version.as_ref().map(|version| format!("@{version}"));
        format!("{}/{}{}", self.owner, self.name, version.unwrap_or_default())
    }
}

/// The entry that a name resolves to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NameInfo {
    pub entry: EntryInfo,
    /// The path into its content that followed the name in the request.
    pub path: Vec<String>,
    /// The records of other writers that lost against the entry, the highest first.
    pub superseded: Vec<EntryInfo>,
    /// The highest versions of the name, the highest first.
    pub versions: Vec<String>,
}

/// A page of entries, sorted by owner, name and version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NamePage {
    pub entries: Vec<EntryInfo>,
    /// The value of `after` for the next page. There can be one after a short or empty page, too.
    pub next: Option<String>,
}

/// A page of signed records, sorted by their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RecordPage {
    pub records: Vec<SignedRecord>,
    /// The value of `after` for the next page.
    pub next: Option<Digest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SignedRecord {
    pub entry: EntryInfo,
    /// The signed bytes in Base64.
    pub record: String,
}

/// A node's replica of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CatalogStatus {
    pub node: PublicKey,
    /// Equal replicas have equal roots.
    pub root: Digest,
    /// All records, with deletions and those that lost.
    pub records: u64,
    pub deletions: u64,
    /// The highest number of each writer, by its key.
    pub vector_clock: BTreeMap<String, RecordNumber>,
    /// Whether the node has not compared itself with a current replica for about 90 days.
    pub outdated: bool,
    /// Writers that have signed two different records of one name with the same number.
    pub equivocators: Vec<PublicKey>,
    pub peers: Vec<ReplicaInfo>,
}

/// What a node knows about the replica of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaInfo {
    pub node: PublicKey,
    pub owner_name: String,
    /// The result of the last reconciliation.
    pub state: ReplicaAgreement,
    pub compared: Option<Time>,
    pub root: Option<Digest>,
    /// Records from this peer that the node has refused since its start.
    pub refused: u64,
    /// Those of them whose signature was forged.
    pub forged: u64,
    /// Why the last record was refused, or the last reconciliation failed.
    pub problem: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReplicaAgreement {
    #[default]
    NotCompared,
    Equal,
    /// One of the replicas changed while they were compared.
    Changing,
    /// The roots differ, although all records were offered and none was new to either side.
    Diverges,
    /// The peer was away for so long that it must take the state of the others first.
    Outdated,
    /// The peer did not answer, or broke the protocol.
    Failed,
    NotConnected,
}

/// A signed request that is final on the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AttestedRequest {
    pub tx: Digest,
    pub height: Height,
    /// The name of the key that signed the request; `owner` for the owner's own.
    pub key: String,
    /// The job, if the request ordered one.
    pub job: Option<JobId>,
}
