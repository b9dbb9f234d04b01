//! The summary that a home keeps of a finished job.

use super::UnfinishedTask;
use identity::{Digest, PublicKey, Signed};
use objects::Cid;
use protocol::{Job, JobId, JobTimes, Time};
use serde::{Deserialize, Serialize};

/// What the home keeps of a job whose receipt is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Summary {
    pub job: JobId,
    pub submitter: PublicKey,
    /// The nonce of its order, if that was made with an idempotency key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<Digest>,
    pub admitted: Time,
    /// When the receipt was stored.
    pub finished: Time,
    /// Final tasks.
    pub settled: u32,
    /// Tasks that ended without agreement.
    pub unsettled: u32,
    /// Steps of a flow that are agreed, and stay off the ledger.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub covered: u32,
    /// Final tasks that ended with exit 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub succeeded: u32,
    /// Whether tasks ended because the submitter cancelled the job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancelled: bool,
    /// Milestones between `admitted` and `finished`, which have fields of their own.
    #[serde(default)]
    pub times: JobTimes,
    /// Details of some tasks that ended without agreement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<UnfinishedTask>,
    pub receipt: Cid,
    /// Whether its tasks were steps of a flow, which decides how long their files stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_flow: bool,
    /// Whether its tasks ran in segments.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_states: bool,
    /// The order of a private job, which says who may get its content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private: Option<Box<Signed<Job>>>,
}

impl Summary {
    /// Whether every task is final and ended with exit 0.
    pub fn is_success(&self) -> bool {
        self.unsettled == 0 && self.succeeded == self.settled
    }
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}
