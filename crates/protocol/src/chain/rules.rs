//! The rules of the ledger have a number, so that nodes can be updated one by one.
//!
//! Rules 1 are those of the first release. A later version may add transactions or kinds of jobs
//! under a higher number. Nodes tell each other which rules they can follow. When all of them can
//! follow new rules, the validators vote for these, and a quorum of votes on the ledger turns them
//! on [`ADOPTION_BLOCKS`] blocks later.

use crate::{Certificate, Error, Time, limits};
use identity::{NetworkId, PublicKey, Sign, Signed};
use serde::{Deserialize, Serialize};

/// The newest rules that this version can follow.
///
/// 2: kinds of jobs ([`crate::Kind`]). 3: standing orders ([`crate::Kind::Standing`]). 4:
/// validators that change ([`crate::ValidatorsVote`]), nodes that are removed ([`crate::Removal`]),
/// new keys of owners ([`crate::KeyChange`]), and checkpoints ([`crate::CHECKPOINT_BLOCKS`]). 5:
/// commands to devices ([`crate::fleet`]). 6: the catalog ([`crate::catalog`]). 7: services and
/// boxes ([`crate::service`]). 8: agreements that their home signs, headers that name their rules,
/// owners that are expelled, bounds for each party, and the rights of a device's owner over its
/// commands; also CSV sinks and the remarks of steps in a cluster's log, and the engine with
/// kernels. Private jobs ([`crate::Kind::Private`]) and keys ([`crate::kv`]) belong to 8, too. 9:
/// stricter draws, disputes and admissions, tasks that the validators' owners settle, the engine
/// for scripts, large files, tasks without limits, and tasks in segments ([`crate::Checkpoints`]).
/// So does the reserve for locks ([`crate::kv::LOCK_RESERVE_RULES`]). 10: Linux tasks
/// ([`crate::linux`]). 11: native tasks at other owners ([`crate::lending`]), image jobs
/// ([`crate::Kind::Image`]), and the second version of the box ([`crate::linux::BoxVersion`]).
///
/// Version 0.4.0 was released with rules 10. All rules until the next release share the number 11.
pub const RULES: u32 = 11;

/// The first rules under which a home signs its agreements, and a header names its rules and
/// commits to the members.
pub const PROOF_RULES: u32 = 8;

/// The first rules under which every node has the engine with kernels.
pub const KERNEL_RULES: u32 = 8;

/// The first rules under which every node has the engine for scripts, and reads task tables with
/// [`crate::InputPlace`].
pub const SCRIPT_ENGINE_RULES: u32 = 9;

/// The first rules under which an owner's key can be replaced on a schedule.
pub const ROTATION_RULES: u32 = 8;

/// The module from which programs import the kernels.
pub const KERNEL_MODULE: &str = "polity_kernels";

/// Blocks from the transaction that adopts new rules to the first block that follows them.
pub const ADOPTION_BLOCKS: u64 = 100;

/// A validator's vote for new rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RulesVote {
    pub rules: u32,
    /// When the validator signed it. It votes again as long as it is ready.
    pub issued: Time,
}

impl RulesVote {
    /// How long a vote counts, in block time. An outdated node that returns later is not passed
    /// over by votes from before.
    pub const LIFETIME_MS: u64 = 600_000;
}

impl Sign for RulesVote {
    const DOMAIN: &'static str = "rules vote";
}

/// The votes of a quorum of validators for the same rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RulesAdoption {
    /// Sorted by validator, one for each.
    pub votes: Vec<Signed<RulesVote>>,
}

impl RulesAdoption {
    /// The rules for which the first vote is.
    pub fn rules(&self) -> u32 {
        self.votes.first().map_or(0, |vote| vote.payload.rules)
    }

    /// Checks the signatures, and that the votes are for the same rules and in order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, network: NetworkId) -> Result<(), Error> {
        let wrong = |reason: &str| Err(Error::invalid("adoption of rules", reason));
        if self.votes.is_empty() || self.votes.len() > limits::VALIDATORS {
            return wrong("no votes, or more than there can be validators");
        }
        if self.votes.iter().any(|vote| vote.payload.rules != self.rules()) {
            return wrong("votes for different rules");
        }
        if !self.votes.windows(2).all(|pair| pair[0].by < pair[1].by) {
            return wrong("votes repeat, or are out of order");
        }
        self.votes.iter().try_for_each(|vote| vote.check(network).map_err(Into::into))
    }

    /// Whether a quorum of these validators voted, and no other node.
    pub fn has_quorum(&self, validators: &[PublicKey]) -> bool {
        self.votes.len() >= Certificate::quorum(validators.len())
            && self.votes.iter().all(|vote| validators.contains(&vote.by))
    }
}
