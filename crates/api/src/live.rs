//! What a live view needs: change notifications, block summaries, the caller's rights, and the
//! controls of a simulated network.

use crate::ApiError;
use identity::{Digest, PublicKey};
use protocol::{Height, Time, accounts::Amount, port::Events};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A part of what a node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// Blocks, disputes, sanctions, and the members of the network.
    Ledger,
    /// Which nodes are connected.
    Peers,
    /// Jobs, flows, services, and the load of nodes.
    Work,
}

impl Topic {
    pub const ALL: [Self; 3] = [Self::Ledger, Self::Peers, Self::Work];
}

/// What has changed since the last event. The first event has all topics. Events come at most every
/// [`Self::PAUSE_MS`] and at least every [`Self::SILENCE_MS`], then without a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Changes {
    pub changed: BTreeSet<Topic>,
}

impl Changes {
    pub const PAUSE_MS: u64 = 500;
    pub const SILENCE_MS: u64 = 5_000;
}

/// A stream that ends only with the node.
pub type ChangeEvents = Events<Result<Changes, ApiError>>;

/// A final block, for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BlockSummary {
    pub height: Height,
    pub time: Time,
    pub proposer: Option<PublicKey>,
    pub transactions: u32,
    /// Descriptions of the first transactions, at most [`Self::MAX_DESCRIPTIONS`].
    pub descriptions: Vec<String>,
}

impl BlockSummary {
    pub const MAX_DESCRIPTIONS: usize = 10;
    /// The maximum number of blocks in one list.
    pub const MAX_PER_PAGE: usize = 25;
}

/// What a caller may do besides reading.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Rights {
    /// Run, pause and cancel jobs.
    pub may_submit: bool,
    /// Change nodes, flows and services, and speak for the owner.
    pub may_manage: bool,
    /// Only for the holder of a grant with the right `submit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guest: Option<GuestInfo>,
}

/// What a guest has used, and what it may still use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GuestInfo {
    /// Under its grant, and under those derived from it.
    pub spent: Amount,
    /// Absent without a budget.
    pub budget_left: Option<Amount>,
    /// The minimum that each replica takes from the budget for a billion units of fuel.
    pub price: Amount,
    pub storage_left_bytes: u64,
    /// Whether its grant also has the right `read`.
    pub may_read: bool,
}

impl Rights {
    pub fn of(caller: &crate::request::Caller) -> Self {
        use crate::request::Scope;
        let may = |scope| caller.check(scope).is_ok();
        let may_submit = may(Scope::Submit) || caller.guest().is_some();
        Self { may_submit, may_manage: may(Scope::Manage), guest: None }
    }
}

/// A token with which anybody can read from the API of the owner's nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReadOnlyToken {
    pub token: String,
    /// The grant behind it, which `polity grant revoke` takes.
    pub grant: Digest,
    pub until: Time,
}

impl std::fmt::Debug for ReadOnlyToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReadOnlyToken").field("grant", &self.grant).finish_non_exhaustive()
    }
}

/// The truth about a simulated network, which none of its nodes knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SimulationInfo {
    /// In decimal digits, because JavaScript numbers cannot hold 64 bits.
    pub seed: String,
    pub nodes: Vec<SimulatedNode>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SimulatedNode {
    pub node: PublicKey,
    #[serde(flatten)]
    pub faults: Faults,
}

/// The faults of a simulated node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Faults {
    pub is_killed: bool,
    /// It runs, but has no link to any other node.
    pub is_cut_off: bool,
    /// It signs wrong results.
    pub lies: bool,
}
