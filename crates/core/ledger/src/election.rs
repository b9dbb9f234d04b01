//! The epochs of the network, and the votes for other validators.

use crate::hashed::Rooted;
use identity::{Digest, PublicKey, canonical};
use protocol::{Height, ValidatorsVote};
use serde::{Deserialize, Serialize};

/// An epoch that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PastEpoch {
    /// Its last block.
    pub last: Height,
    pub validators: Vec<PublicKey>,
    /// The id of the recovery with which it ended, if it did not end by a vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Digest>,
}

/// The state of validator elections. It keeps its default value until the first vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Election {
    /// All earlier epochs, in order.
    pub(crate) past: Vec<PastEpoch>,
    /// The latest vote of each validator in this epoch.
    pub(crate) votes: Vec<(PublicKey, ValidatorsVote)>,
    /// The last block of this epoch, and the validators that follow.
    pub(crate) next: Option<(Height, Vec<PublicKey>)>,
}

impl Election {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The number of the present epoch.
    pub(crate) fn epoch(&self) -> u64 {
        self.past.len() as u64
    }
}

impl Rooted for Election {
    fn root(&self) -> Digest {
        Digest::of("polity validators and votes", &[&canonical::encode(self)])
    }
}
