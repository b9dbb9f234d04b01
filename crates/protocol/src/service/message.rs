//! Messages to the host of instances. Each stream has one request and one reply; after
//! [`HostReply::Connected`] it carries the bytes of the connection.
//!
//! The leader of the owner's cluster asks its hosts again and again. Each report has a stamp, and
//! the next request repeats it: that renews the lease of the instances from the time of the stamp
//! on. So a host's lease always ends before the leader thinks that it does, however long messages
//! take.

use super::{HostEpoch, InstanceId, InstancePath, SavedState, Settings, Status, cgi::Caller};
use crate::{Job, Time};
use bytes::Bytes;
use identity::{Digest, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const MESSAGE_BYTES: usize = 8 << 20;

/// It has no `Debug`, because it can have secrets.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum HostRequest {
    Poll(Poll),
    Connect {
        instance: InstanceId,
        slot: String,
        from: Origin,
    },
    /// Like `Connect` from the owner, for a caller at a published address.
    ConnectPublished {
        instance: InstanceId,
        slot: String,
        caller: Caller,
    },
    /// Asks for what an instance has printed, from this byte on.
    Log {
        instance: InstanceId,
        from: u64,
    },
    /// Asks a member of the same cluster to fetch an object with all below it.
    Keep(Cid),
    /// Asks a host to keep a snapshot a little longer, because its home still copies it.
    Hold(Cid),
}

/// The party on whose behalf a node opens a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    Owner,
    Relative,
    /// A service that uses the network which the slot offers.
    Peer,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Poll {
    /// Identifies the cluster. An owner can have several.
    pub cluster: Digest,
    /// Counts the changes of the cluster's services. A host ignores a poll with a lower one.
    pub revision: u64,
    /// Identifies the assignments.
    pub digest: Digest,
    /// Absent if the host has reported this digest.
    pub assignments: Option<Assignments>,
    pub seen: Option<ReportAck>,
    /// How long the host may wait for something new to report.
    pub wait_ms: u64,
}

/// Names the last [`Report`] that the leader has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportAck {
    pub stamp: u64,
    pub change_count: u64,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Assignments {
    pub instances: Vec<Assignment>,
    /// Services that the host should unpack, because it may have to take them over.
    pub standby: BTreeSet<Cid>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Assignment {
    pub id: InstanceId,
    pub name: String,
    pub path: InstancePath,
    pub order: Signed<Job>,
    pub settings: Settings,
    pub state: Option<SavedState>,
    /// Values by variable. They travel only in this stream, which is encrypted for the host's key.
    pub secrets: BTreeMap<String, String>,
    /// Its parent and its children.
    pub relatives: BTreeMap<InstancePath, Relative>,
    /// Asks the host to stop the instance and take a last snapshot.
    pub stop: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relative {
    pub host: Option<HostEpoch>,
    /// The start of this instance that asked for the child.
    pub parent_start: Option<u32>,
    pub phase: super::Phase,
    pub reason: String,
    /// When the state was saved with which it began.
    pub restored: Option<Time>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum HostReply {
    Report(Report),
    Connected,
    /// Some bytes, and the number of the byte after them.
    Log(Bytes, u64),
    Kept,
    Refused(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    pub stamp: u64,
    /// Counts the changes of the statuses.
    pub change_count: u64,
    /// The digest of the host's assignments.
    pub digest: Option<Digest>,
    pub capacity: HostCapacity,
    pub instances: Vec<(InstanceId, Status)>,
}

impl Report {
    pub fn ack(&self) -> ReportAck {
        ReportAck { stamp: self.stamp, change_count: self.change_count }
    }
}

/// What a host can do for the owner that asks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostCapacity {
    /// Why the host refuses this owner's services, and why it refuses boxes.
    pub refuses: Option<String>,
    pub refuses_boxes: Option<String>,
    pub arch: String,
    pub labels: BTreeMap<String, String>,
    pub memory_bytes: u64,
    /// The memory that the limits of its boxes leave.
    pub free_bytes: u64,
    /// The services of [`Assignments::standby`] that the host has unpacked.
    pub unpacked: BTreeSet<Cid>,
}
