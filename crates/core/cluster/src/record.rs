//! The encoding of every record in the log: one version byte, then canonical DAG-CBOR.

use crate::{
    ClusterId, Error,
    engine::{
        Command, Entry, LeaderId, LogId, Member, Membership, Payload, StoredMembership, Tags, Vote,
    },
    removed::Removed,
    workers::Workers,
};
use bytes::Bytes;
use identity::{PublicKey, canonical};
use openraft::entry::RaftEntry;
use protocol::Time;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    io::{Read, Write},
};

/// The first version of every record.
const VERSION: u8 = 1;
/// The version of records that bar a node from joining. Software that knows only the first version
/// refuses them.
const REMOVED_VERSION: u8 = 2;
/// The version of a compressed snapshot (zstd, RFC 8878), whatever the version inside.
const COMPRESSED_VERSION: u8 = 3;
/// The version of records about workers.
const WORKERS_VERSION: u8 = 4;
/// Snapshots of at least this size are compressed. Smaller ones stay readable for all versions.
const COMPRESSED_MIN_BYTES: usize = 1 << 20;
/// The fastest level. It shrinks the state of a large job to a third or a fifth.
const COMPRESSION_LEVEL: i32 = 1;
/// The largest input that any configuration can allow.
pub(crate) const MAX_INPUT_BYTES: usize = 64 << 20;
/// The largest entry: an input and its envelope.
const MAX_ENTRY_BYTES: usize = MAX_INPUT_BYTES + (64 << 10);
/// The largest snapshot as it is stored and sent.
pub(crate) const MAX_SNAPSHOT_BYTES: usize = 1 << 30;
/// The largest state inside a snapshot, decompressed.
const MAX_STATE_BYTES: usize = 8 << 30;
/// The largest record of any other kind.
const MAX_VALUE_BYTES: usize = 64 << 10;

fn encode_versioned<T: Serialize>(value: &T) -> Bytes {
    encode_with_version(VERSION, value)
}

fn encode_with_version<T: Serialize>(version: u8, value: &T) -> Bytes {
    let mut bytes = canonical::encode(value);
    bytes.reserve_exact(1);
    bytes.insert(0, version);
    bytes.into()
}

fn decode_versioned<T>(what: &'static str, bytes: &[u8], limit_bytes: usize) -> Result<T, Error>
where
    T: Serialize + DeserializeOwned,
{
    match bytes.split_first() {
        Some((&(VERSION | REMOVED_VERSION | WORKERS_VERSION), body)) => {
            canonical::decode(body, limit_bytes)
                .map_err(|e| Error::Unreadable { what, reason: e.to_string() })
        }
        Some((&version, _)) => Err(Error::Newer { what, version }),
        None => Err(Error::Unreadable { what, reason: "it is empty".into() }),
    }
}

/// The position of an entry, and the leader that wrote it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Position {
    term: u64,
    leader: PublicKey,
    index: u64,
}

impl From<LogId> for Position {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, leader: id.leader_id.node_id.0, index: id.index }
    }
}

impl From<Position> for LogId {
    fn from(at: Position) -> Self {
        let leader_id = LeaderId { term: at.term, node_id: Member(at.leader) };
        LogId { leader_id, index: at.index }
    }
}

/// The voters and the other members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Members {
    voters: Vec<BTreeSet<PublicKey>>,
    learners: BTreeSet<PublicKey>,
    /// The labels of the members that have any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<(PublicKey, Tags)>,
}

impl From<&Membership> for Members {
    fn from(members: &Membership) -> Self {
        let keys = |set: &BTreeSet<Member>| set.iter().map(|member| member.0).collect();
        let tagged = members.nodes().filter(|(_, tags)| !tags.0.is_empty());
        Self {
            voters: members.get_joint_config().iter().map(keys).collect(),
            learners: members.learner_ids().map(|member| member.0).collect(),
            tags: tagged.map(|(member, tags)| (member.0, tags.clone())).collect(),
        }
    }
}

fn membership_of(what: &'static str, members: Members) -> Result<Membership, Error> {
    let ids = |set: BTreeSet<PublicKey>| set.into_iter().map(Member).collect();
    let named = members.voters.iter().flatten().chain(&members.learners);
    let mut nodes: BTreeMap<Member, Tags> =
        named.map(|key| (Member(*key), Tags::default())).collect();
    for (key, tags) in members.tags {
        // Labels of a node that is not a member have no meaning.
        if let Some(known) = nodes.get_mut(&Member(key)) {
            *known = tags;
        }
    }
    if nodes.is_empty() {
        return Ok(Membership::default());
    }
    Membership::new(members.voters.into_iter().map(ids).collect(), nodes)
        .map_err(|e| Error::Unreadable { what, reason: e.to_string() })
}

/// One entry of the log.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryRecord {
    at: Position,
    #[serde(rename = "says")]
    content: EntryContent,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum EntryContent {
    /// A leader was elected.
    Elected,
    /// An input for the state machine.
    Input { at: Time, leads: bool, input: Bytes },
    /// The members from this entry on.
    Members(Members),
    /// Bars a node that is not a member from joining, or allows it again.
    Removed { node: PublicKey, removed: bool },
    /// Makes a spare or a new member a worker.
    Worker { node: PublicKey, tags: Tags },
    /// Makes a worker a spare.
    Spare { node: PublicKey },
}

pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    let (version, content) = match &entry.payload {
        Payload::Blank => (VERSION, EntryContent::Elected),
        Payload::Normal(Command::Input { at, leads, input }) => {
            (VERSION, EntryContent::Input { at: *at, leads: *leads, input: input.clone() })
        }
        Payload::Normal(Command::Removed { node, removed }) => {
            (REMOVED_VERSION, EntryContent::Removed { node: *node, removed: *removed })
        }
        Payload::Normal(Command::Worker { node, tags }) => {
            (WORKERS_VERSION, EntryContent::Worker { node: *node, tags: tags.clone() })
        }
        Payload::Normal(Command::Spare { node }) => {
            (WORKERS_VERSION, EntryContent::Spare { node: *node })
        }
        Payload::Membership(members) => (VERSION, EntryContent::Members(members.into())),
    };
    encode_with_version(version, &EntryRecord { at: entry.log_id.into(), content })
}

/// Decodes the entry that is stored at `index`.
pub(crate) fn decode_entry(index: u64, bytes: &[u8]) -> Result<Entry, Error> {
    let what = "an entry of the cluster's log";
    let record: EntryRecord = decode_versioned(what, bytes, MAX_ENTRY_BYTES)?;
    if record.at.index != index {
        let reason = format!("entry {} is stored at index {index}", record.at.index);
        return Err(Error::Unreadable { what, reason });
    }
    let payload = match record.content {
        EntryContent::Elected => Payload::Blank,
        EntryContent::Input { at, leads, input } => {
            Payload::Normal(Command::Input { at, leads, input })
        }
        EntryContent::Removed { node, removed } => {
            Payload::Normal(Command::Removed { node, removed })
        }
        EntryContent::Worker { node, tags } => Payload::Normal(Command::Worker { node, tags }),
        EntryContent::Spare { node } => Payload::Normal(Command::Spare { node }),
        EntryContent::Members(members) => Payload::Membership(membership_of(what, members)?),
    };
    Ok(Entry::new(record.at.into(), payload))
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct VoteRecord {
    term: u64,
    candidate: PublicKey,
    elected: bool,
}

impl From<Vote> for VoteRecord {
    fn from(Vote { leader_id, committed }: Vote) -> Self {
        Self { term: leader_id.term, candidate: leader_id.node_id.0, elected: committed }
    }
}

impl From<VoteRecord> for Vote {
    fn from(record: VoteRecord) -> Self {
        let leader_id = LeaderId { term: record.term, node_id: Member(record.candidate) };
        Vote { leader_id, committed: record.elected }
    }
}

pub(crate) fn encode_vote(vote: &Vote) -> Bytes {
    encode_versioned(&VoteRecord::from(*vote))
}

pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, Error> {
    Ok(decode_versioned::<VoteRecord>("the cluster's vote", bytes, MAX_VALUE_BYTES)?.into())
}

pub(crate) fn encode_position(id: LogId) -> Bytes {
    encode_versioned(&Position::from(id))
}

pub(crate) fn decode_position(bytes: &[u8]) -> Result<LogId, Error> {
    let position: Position =
        decode_versioned("a position in the cluster's log", bytes, MAX_VALUE_BYTES)?;
    Ok(position.into())
}

pub(crate) fn encode_flag(flag: bool) -> Bytes {
    encode_versioned(&flag)
}

pub(crate) fn decode_flag(bytes: &[u8]) -> Result<bool, Error> {
    decode_versioned("a flag of the cluster", bytes, MAX_VALUE_BYTES)
}

/// The state of a replica after one entry.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotContent {
    pub(crate) applied: Option<LogId>,
    pub(crate) members: StoredMembership,
    /// The time of the last input.
    pub(crate) now: Time,
    /// The state machine, in canonical bytes.
    pub(crate) machine: Bytes,
    /// The nodes that may not join.
    pub(crate) removed: Removed,
    pub(crate) workers: Workers,
}

/// The fields are in canonical order, because sorting them would copy the state.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SnapshotRecord {
    now: Time,
    #[serde(rename = "mind")]
    machine: Bytes,
    applied: Option<Position>,
    members: Members,
    #[serde(default, skip_serializing_if = "Removed::is_empty")]
    removed: Removed,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    workers: Option<Vec<(PublicKey, Tags)>>,
    members_at: Option<Position>,
}

pub(crate) fn encode_snapshot(content: &SnapshotContent) -> Bytes {
    let version = if content.workers.are_enabled() {
        WORKERS_VERSION
    } else if content.removed.is_empty() {
        VERSION
    } else {
        REMOVED_VERSION
    };
    let record = SnapshotRecord {
        applied: content.applied.map(Position::from),
        members: content.members.membership().into(),
        members_at: content.members.log_id().map(Position::from),
        now: content.now,
        machine: content.machine.clone(),
        removed: content.removed.clone(),
        workers: content.workers.0.clone().map(Vec::from_iter),
    };
    compress(encode_with_version(version, &record))
}

/// Compresses a large record.
fn compress(encoded: Bytes) -> Bytes {
    if encoded.len() < COMPRESSED_MIN_BYTES {
        return encoded;
    }
    let compressed = vec![COMPRESSED_VERSION];
    let mut encoder =
        zstd::Encoder::new(compressed, COMPRESSION_LEVEL).expect("zstd supports this level");
    encoder.write_all(&encoded).expect("writing to memory cannot fail");
    encoder.finish().expect("writing to memory cannot fail").into()
}

/// Decompresses a record if it is compressed, up to the largest allowed state.
fn decompress<'a>(what: &'static str, bytes: &'a [u8]) -> Result<Cow<'a, [u8]>, Error> {
    let Some((&COMPRESSED_VERSION, compressed)) = bytes.split_first() else {
        return Ok(bytes.into());
    };
    let unreadable = |reason: String| Error::Unreadable { what, reason };
    let decoder = zstd::Decoder::new(compressed).map_err(|e| unreadable(e.to_string()))?;
    let mut encoded = Vec::new();
    let limit = MAX_STATE_BYTES as u64 + 1;
    decoder.take(limit).read_to_end(&mut encoded).map_err(|e| unreadable(e.to_string()))?;
    if encoded.len() > MAX_STATE_BYTES {
        return Err(unreadable(format!("it is larger than {MAX_STATE_BYTES} bytes")));
    }
    Ok(encoded.into())
}

pub(crate) fn decode_snapshot(bytes: &[u8]) -> Result<SnapshotContent, Error> {
    let what = "a snapshot of the cluster";
    let record: SnapshotRecord =
        decode_versioned(what, &decompress(what, bytes)?, MAX_STATE_BYTES)?;
    let members_at = record.members_at.map(LogId::from);
    let members = membership_of(what, record.members)?;
    Ok(SnapshotContent {
        applied: record.applied.map(LogId::from),
        members: StoredMembership::new(members_at, members),
        now: record.now,
        machine: record.machine,
        removed: record.removed,
        workers: Workers(record.workers.map(BTreeMap::from_iter)),
    })
}

/// The node and the cluster that a log belongs to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClusterIdentity {
    /// The node that writes the log.
    pub(crate) me: PublicKey,
    /// None while this node waits to join.
    pub(crate) cluster: Option<ClusterId>,
    /// The name that the owner gave the cluster.
    pub(crate) name: String,
    /// The members that this node asks to join.
    pub(crate) seeds: Vec<PublicKey>,
    /// The lost clusters whose state this one continues.
    #[serde(rename = "former", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) previous: Vec<PreviousCluster>,
}

/// A lost cluster, and when its successor began.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PreviousCluster {
    pub(crate) cluster: ClusterId,
    pub(crate) until: Time,
}

pub(crate) fn encode_cluster_identity(cluster_identity: &ClusterIdentity) -> Bytes {
    encode_versioned(cluster_identity)
}

pub(crate) fn decode_cluster_identity(bytes: &[u8]) -> Result<ClusterIdentity, Error> {
    decode_versioned("the name of the cluster", bytes, MAX_VALUE_BYTES)
}

/// The state in which a cluster was founded.
pub(crate) fn encode_origin<M: Serialize>(machine: &M) -> Bytes {
    encode_versioned(machine)
}

/// Decodes the first state of a cluster. As in [`decode_state`], the writer may have known fewer
/// fields.
pub(crate) fn decode_origin<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, Error> {
    let what = "the first state of the cluster";
    match bytes.split_first() {
        Some((&VERSION, body)) => canonical::parse(body, MAX_STATE_BYTES)
            .map_err(|e| Error::Unreadable { what, reason: e.to_string() }),
        Some((&version, _)) => Err(Error::Newer { what, version }),
        None => Err(Error::Unreadable { what, reason: "it is empty".into() }),
    }
}

/// The state machine in a snapshot.
pub(crate) fn encode_state<M: Serialize>(machine: &M) -> Bytes {
    canonical::encode(machine).into()
}

/// Decodes a state machine that an older version may have written: encoding it again can give other
/// bytes.
pub(crate) fn decode_state<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, Error> {
    canonical::parse(bytes, MAX_STATE_BYTES)
        .map_err(|e| Error::Unreadable { what: "the state in a snapshot", reason: e.to_string() })
}

/// An input in an entry.
pub(crate) fn encode_input<I: Serialize>(input: &I) -> Bytes {
    canonical::encode(input).into()
}

/// Decodes the input of an undamaged entry. If that fails, a later version wrote the input.
pub(crate) fn decode_input<I: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<I, Error> {
    canonical::decode(bytes, MAX_INPUT_BYTES)
        .map_err(|error| Error::UnknownInput { reason: error.to_string() })
}
