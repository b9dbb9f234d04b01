//! One Slurm job with its worker, from before its submission until the worker has left the roster.

use api::slurm::{AllocationInfo, AllocationState};
use identity::PublicKey;
use protocol::Time;
use serde::{Deserialize, Serialize};

/// How far a worker has ever come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    #[default]
    Expected,
    /// It is a member of the cluster.
    Joined,
    /// The queue can give it tasks.
    Online,
    Working,
}

/// A line of `squeue`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlurmJob {
    pub(crate) id: String,
    pub(crate) state: String,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Allocation {
    pub(crate) node: PublicKey,
    /// The one-time key of the worker's invitation.
    pub(crate) invitation: PublicKey,
    pub(crate) expires: Time,
    /// Whether `sbatch` has reported success. Slurm may have the job even if it has not.
    pub(crate) is_submitted: bool,
    /// What Slurm last said.
    pub(crate) job: Option<SlurmJob>,
    pub(crate) stage: Stage,
    /// The allocator no longer wants it, so its end is not a failure.
    pub(crate) is_cancelled: bool,
    pub(crate) has_ended: bool,
    #[serde(skip)]
    pub(crate) is_connected: bool,
}

/// The name of the Slurm job of a worker, and of its files. Slurm reuses its own ids.
pub(crate) fn job_name(node: &PublicKey) -> String {
    let key = node.to_string();
    format!("polity-{}", &key[key.len().saturating_sub(16)..])
}

impl Allocation {
    pub(crate) fn new(node: PublicKey, invitation: PublicKey, expires: Time) -> Self {
        Self {
            node,
            invitation,
            expires,
            is_submitted: false,
            job: None,
            stage: Stage::Expected,
            is_cancelled: false,
            has_ended: false,
            is_connected: false,
        }
    }

    pub(crate) fn state(&self) -> AllocationState {
        if self.is_cancelled || self.has_ended {
            AllocationState::Ending
        } else if self.stage > Stage::Expected {
            AllocationState::Running
        } else if self.job.as_ref().is_none_or(|job| job.state == "PENDING") {
            AllocationState::Queued
        } else {
            AllocationState::Starting
        }
    }

    /// Whether its worker will take tasks, and has not had the chance yet.
    pub(crate) fn is_coming(&self) -> bool {
        self.state() != AllocationState::Ending && self.stage < Stage::Online
    }

    pub(crate) fn info(&self) -> AllocationInfo {
        AllocationInfo {
            slurm_job: self.job.as_ref().map(|job| job.id.clone()),
            slurm_state: self.job.as_ref().map(SlurmJob::describe),
            node: self.node,
            state: self.state(),
        }
    }
}

impl SlurmJob {
    /// An unknown state counts as active: Slurm forgets every job some minutes after its end.
    pub(crate) fn has_ended(&self) -> bool {
        const ENDED: [&str; 9] = [
            "BOOT_FAIL",
            "CANCELLED",
            "COMPLETED",
            "DEADLINE",
            "FAILED",
            "NODE_FAIL",
            "OUT_OF_MEMORY",
            "PREEMPTED",
            "TIMEOUT",
        ];
        ENDED.contains(&self.state.as_str())
    }

    pub(crate) fn is_completing(&self) -> bool {
        self.state == "COMPLETING"
    }

    /// Slurm accepts a job beyond the limits of its partition or account, and lets it wait for ever.
    pub(crate) fn never_starts(&self) -> bool {
        self.state == "PENDING"
            && (self.reason == "PartitionTimeLimit" || self.reason.contains("PerJob"))
    }

    pub(crate) fn describe(&self) -> String {
        match self.reason.as_str() {
            "" | "None" => self.state.clone(),
            reason => format!("{} ({reason})", self.state),
        }
    }
}
