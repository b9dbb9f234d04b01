//! Lending: a node runs the native tasks of the owners that its own owner names (decision 115).

use crate::{Error, Job, Placement, Profile, TaskTable, limits, linux};
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The first rules of the ledger with lending, image jobs and the second version of the box.
pub const LENDING_RULES: u32 = 11;

/// What one node lends to one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Offer {
    pub borrower: PublicKey,
    pub cores: u16,
    /// For all tasks of the borrower together.
    pub memory_bytes: u64,
    /// For its environments, its images and the files of its running tasks.
    pub disk_bytes: u64,
    /// Cores times wall time in one day, which begins at midnight UTC. Absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily_core_ms: Option<u64>,
    /// What the borrower has used today, by the lender's count.
    pub used_core_ms: u64,
    /// Whether gVisor has failed its test on the lender's machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_gvisor: bool,
}

/// Why a node runs no native task of another owner now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OfferProblem {
    /// The node does not lend to that owner.
    Missing,
    /// Today's core-hours are used up.
    HoursUsed,
    /// gVisor is missing, or fails its test.
    NoGvisor,
    /// A task needs more cores than the node lends.
    Cores,
    /// A task's memory limit is above what the node lends.
    Memory,
}

impl fmt::Display for OfferProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Missing => "does not lend to you",
            Self::HoursUsed => "has lent you all of today's hours",
            Self::NoGvisor => "lends to you, but has no working gVisor",
            Self::Cores => "lends you fewer cores than --cpus asks for",
            Self::Memory => "lends you less memory than --memory asks for",
        })
    }
}

impl Offer {
    /// Why the borrower can start nothing now, if so.
    pub fn problem(&self) -> Option<OfferProblem> {
        if self.lacks_gvisor {
            return Some(OfferProblem::NoGvisor);
        }
        let is_used_up = self.daily_core_ms.is_some_and(|limit_ms| self.used_core_ms >= limit_ms);
        is_used_up.then_some(OfferProblem::HoursUsed)
    }

    /// Why the offer does not serve a task with these cores and this memory limit, if so.
    pub fn problem_for(&self, cpus: u16, memory_limit_bytes: u64) -> Option<OfferProblem> {
        let has_memory_limit = memory_limit_bytes != crate::Limits::UNLIMITED.memory_bytes;
        if cpus > self.cores {
            Some(OfferProblem::Cores)
        } else if has_memory_limit && memory_limit_bytes > self.memory_bytes {
            Some(OfferProblem::Memory)
        } else {
            self.problem()
        }
    }
}

impl Profile {
    pub fn offer_to(&self, borrower: &PublicKey) -> Option<&Offer> {
        self.offers.iter().find(|offer| offer.borrower == *borrower)
    }

    /// Why this node of another owner runs no task of a job of `borrower` now, if so.
    pub fn offer_problem(&self, borrower: &PublicKey, job: &Job) -> Option<OfferProblem> {
        match self.offer_to(borrower) {
            Some(offer) => offer.problem_for(job.terms.needs.cpus, job.limits.memory_bytes),
            None => Some(OfferProblem::Missing),
        }
    }

    pub(crate) fn check_offers(&self) -> Result<(), Error> {
        let is_sorted = self.offers.is_sorted_by(|one, next| one.borrower < next.borrower);
        if is_sorted && self.offers.len() <= limits::BORROWERS {
            return Ok(());
        }
        Err(Error::invalid("profile", "its offers repeat, are out of order, or are too many"))
    }
}

impl Job {
    /// Whether a node may run this job, given whether it belongs to the submitter.
    pub fn may_run(&self, is_own: bool) -> bool {
        self.kind.may_run(is_own) || self.terms.borrows
    }

    /// Whether several parties must get the same results from each native task. The home chooses
    /// them among the lenders, without a draw, and a different result refutes nobody.
    pub fn compares_native_results(&self) -> bool {
        self.terms.borrows && self.verification.k > 1
    }

    /// The [`crate::Outcome::logs`] of the tasks of this job's table.
    pub fn logs_for(&self, table: &TaskTable) -> Option<Vec<String>> {
        self.compares_native_results().then(|| linux::logs_of(table).map(String::from).collect())
    }

    pub(crate) fn check_borrowing(&self) -> Result<(), Error> {
        let reason = if !self.terms.borrows {
            return Ok(());
        } else if !self.kind.is_linux_or_image() {
            "only Linux tasks and images can run at lenders"
        } else if self.placement == Placement::Sealed {
            "lenders are not drawn, so the job cannot be sealed"
        } else if self.terms.price.is_some() {
            "lenders take no price"
        } else if self.terms.needs.gpus > 0 {
            "lenders lend no GPUs"
        } else {
            return Ok(());
        };
        Err(Error::invalid("job", reason))
    }
}
