//! What the owner's cluster remembers about a service.

use super::{Expectations, Resources, Settings};
use crate::{Job, Time, pairs};
use identity::{PublicKey, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

pub const FAILED_UPDATE: &str = "update";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceRecord {
    /// A later service of the same name gets a different id.
    pub id: u64,
    /// The number of instances that the owner wants, without children.
    pub wanted: u16,
    pub current: Deployment,
    /// An update. It becomes the current deployment when it is healthy.
    pub next: Option<Deployment>,
    /// Why the last update was abandoned.
    pub failed_update: Option<String>,
    /// The last snapshot of each instance that the cluster has.
    pub states: BTreeMap<InstancePath, SavedState>,
    /// The snapshots that are spread over other nodes.
    pub spread: BTreeMap<InstancePath, SavedState>,
    /// The last host of each instance that has ended, which may still have its log. That of an
    /// update which has failed is under [`FAILED_UPDATE`].
    pub ended: BTreeMap<InstancePath, HostEpoch>,
    pub listeners: Vec<Listener>,
    /// How often an instance was given to a host.
    pub epochs: u64,
}

/// One version of a service with its settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    pub order: Signed<Job>,
    pub settings: Settings,
    /// The service and all below it, by [`InstancePath::component`].
    pub components: BTreeMap<String, Component>,
    pub instances: BTreeMap<InstancePath, Instance>,
    /// The hosts that could not prepare an instance.
    #[serde(with = "pairs")]
    pub refusals: BTreeMap<PublicKey, HostRefusal>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostRefusal {
    pub time: Time,
    pub reason: String,
}

/// What the home must know about a service or a child to place it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Component {
    /// The processor of a box.
    pub arch: Option<String>,
    /// Without its children.
    pub limits: Resources,
    /// The maximum number of instances for each parent.
    pub count: u16,
    pub has_state: bool,
    /// The variables with secrets that it gets.
    pub secrets: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects: Option<Expectations>,
}

/// The place of an instance in its service: `0` is the first, and `0/db.0` its first child `db`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct InstancePath(pub String);

/// Identifies one placement of an instance on one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InstanceId {
    pub owner: PublicKey,
    pub service: u64,
    pub epoch: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instance {
    pub host: Option<HostEpoch>,
    pub parent_run: Option<ParentRun>,
    /// It is stopping, and the home waits for its last snapshot.
    pub is_stopping: bool,
    /// The state with which it began on this host.
    pub restored: Option<SavedState>,
    pub status: Status,
}

/// The host of an instance, and the epoch of that assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostEpoch {
    pub node: PublicKey,
    pub epoch: u64,
}

/// The run of a parent's program that has asked for a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ParentRun {
    pub epoch: u64,
    /// As [`Status::starts`].
    pub start: u32,
}

/// What a host says about an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Status {
    pub phase: Phase,
    /// The cause of a delay, or the last error.
    pub reason: String,
    /// How often its program was started on this host.
    pub starts: u32,
    /// The children that it has asked for, such as `db.0`.
    pub children: BTreeSet<String>,
    /// Its last snapshot on the host.
    pub saved: Option<SavedState>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// No node can run it now.
    #[default]
    Waiting,
    /// Its host fetches and unpacks it.
    Preparing,
    Starting,
    Running,
    /// It has ended or is not healthy, and its host starts it again.
    Failing,
    /// Its host does not answer, and no other node can take over.
    Unreachable,
    /// Its host cannot prepare it.
    Refused,
    Stopping,
    /// It does not run, and its host fails to take its last snapshot.
    Unsaved,
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SavedState {
    pub root: Cid,
    pub taken: Time,
}

/// An address at which a node of the owner passes every connection to a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Listener {
    pub node: PublicKey,
    /// An IP address and a port.
    pub address: String,
    pub slot: String,
    pub tls: bool,
    /// Every request needs the token of a licence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub licensed: bool,
}

impl ServiceRecord {
    /// A service of which no instance is wanted yet.
    pub fn new(id: u64, current: Deployment) -> Self {
        Self {
            id,
            wanted: 0,
            current,
            next: None,
            failed_update: None,
            states: BTreeMap::new(),
            spread: BTreeMap::new(),
            ended: BTreeMap::new(),
            listeners: Vec::new(),
            epochs: 0,
        }
    }

    pub fn deployments(&self) -> impl Iterator<Item = &Deployment> {
        [&self.current].into_iter().chain(&self.next)
    }

    pub fn instance_id(&self, epoch: u64) -> InstanceId {
        InstanceId { owner: Job::submitter(&self.current.order), service: self.id, epoch }
    }

    /// Whether any instance is running or wanted.
    pub fn is_active(&self) -> bool {
        self.wanted > 0 || !self.current.instances.is_empty()
    }
}

impl Deployment {
    pub fn has_state(&self) -> bool {
        self.components.values().any(|component| component.has_state)
    }
}

impl Phase {
    /// Whether an instance may stay as it is until its owner or an operator acts.
    pub fn is_stuck(self) -> bool {
        matches!(self, Self::Waiting | Self::Failing | Self::Unreachable | Self::Unsaved)
    }
}

impl InstancePath {
    pub fn root(number: u16) -> Self {
        Self(number.to_string())
    }

    /// `child` is a name, a dot and a number.
    pub fn child(&self, child: &str) -> Self {
        Self(format!("{}/{child}", self.0))
    }

    pub fn parent(&self) -> Option<Self> {
        self.0.rsplit_once('/').map(|(parent, _)| Self(parent.into()))
    }

    /// The names of the children on the way from the service to this instance.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.split('/').skip(1).map(|step| step.split_once('.').map_or(step, |(name, _)| name))
    }

    /// These names with slashes between them; empty for the service itself.
    pub fn component(&self) -> String {
        self.names().collect::<Vec<_>>().join("/")
    }

    /// Its number among the instances of its component below its parent, if that is written in the
    /// usual way.
    pub fn number(&self) -> Option<u16> {
        let digits = self.0.rsplit('.').next()?;
        digits.parse().ok().filter(|number: &u16| number.to_string() == digits)
    }
}

impl fmt::Display for InstancePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
