//! How the validators expel an owner from the network.

use crate::{DAY_MS, Time};
use identity::{PublicKey, Sign};
use serde::{Deserialize, Serialize};

/// A validator's vote to expel an owner. The vote that completes a quorum expels it forever,
/// together with its [dependants](crate::Roster::with_dependants).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpulsionVote {
    pub owner: PublicKey,
    pub issued: Time,
}

impl ExpulsionVote {
    /// How long a vote counts, in block time.
    pub const LIFETIME_MS: u64 = 7 * DAY_MS;

    pub fn expires(&self) -> Time {
        self.issued.after_ms(Self::LIFETIME_MS)
    }
}

impl Sign for ExpulsionVote {
    const DOMAIN: &'static str = "expulsion vote";
}
