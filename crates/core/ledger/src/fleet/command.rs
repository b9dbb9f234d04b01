//! What the ledger keeps about one command.

use crate::trie::{Expires, Trie};
use identity::{Digest, PublicKey, Signed, canonical};
use protocol::{
    Height, Job, JobId, Time,
    fleet::{Command, Recorded, Rollout, Started},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, num::NonZeroU64, sync::Arc};

/// A command on the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LedgerCommand {
    pub job: JobId,
    pub order: Arc<Signed<Job>>,
    /// The block with the order.
    pub ordered: Height,
    /// The number of earlier commands on the ledger.
    pub sequence: u64,
    pub rollout: Rollout,
    /// The block time after which the ledger drops the command.
    pub kept_until: Time,
    /// The reruns and rollbacks of this command.
    pub follow_ups: Vec<JobId>,
    pub(super) devices: Trie<DeviceProgress>,
    /// The number of extra devices that a large order is charged in its quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) surcharge: Option<NonZeroU64>,
    /// The owners that have cancelled the command on their devices; at most one for each of its
    /// grants, and its submitter.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub cancelled_by: BTreeSet<PublicKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeviceProgress {
    pub(super) wave: u32,
    pub(super) started: Option<Started>,
    pub(super) recorded: Option<Recorded>,
}

impl LedgerCommand {
    pub fn command(&self) -> &Command {
        self.order.payload.command.as_deref().expect("the ledger has checked the kind of the order")
    }

    pub fn names(&self, device: &PublicKey) -> bool {
        self.progress(device).is_some()
    }

    /// The record of a device, if it has one.
    pub fn recorded(&self, device: &PublicKey) -> Option<&Recorded> {
        self.progress(device)?.recorded.as_ref()
    }

    pub(super) fn progress(&self, device: &PublicKey) -> Option<&DeviceProgress> {
        self.devices.get(&Digest(device.0))
    }

    pub(super) fn has_completed(&self, device: &PublicKey) -> bool {
        self.recorded(device).is_some_and(|recorded| recorded.record.end.is_completed())
    }

    pub(super) fn is_running_on(&self, device: &PublicKey) -> bool {
        self.progress(device).is_some_and(|it| it.started.is_some() && it.recorded.is_none())
    }

    pub fn has_all_records(&self) -> bool {
        self.rollout.recorded == self.command().device_count()
    }
}

impl Expires for LedgerCommand {
    fn expires(&self) -> Time {
        self.kept_until
    }

    /// The id stands for the order and its surcharge, and the root for the devices, so a change
    /// costs the same however many devices there are.
    fn hashed_bytes(&self) -> Vec<u8> {
        let Self {
            job,
            order,
            ordered,
            sequence,
            rollout,
            kept_until,
            follow_ups,
            devices,
            surcharge: _,
            cancelled_by,
        } = self;
        let all =
            (job, order.by, ordered, sequence, rollout, kept_until, follow_ups, devices.root());
        match cancelled_by.is_empty() {
            true => canonical::encode(&all),
            false => canonical::encode(&(all, cancelled_by)),
        }
    }
}

impl Expires for DeviceProgress {
    fn expires(&self) -> Time {
        Time(u64::MAX)
    }
}
