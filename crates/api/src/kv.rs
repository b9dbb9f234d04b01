//! Keys, sets and locks that an owner's programs share.
//!
//! A value is bytes. JSON has it as `value` if it is UTF-8, and as `base64` otherwise.

pub use crate::datasets::Base64;
pub use protocol::kv::Consistency;

use bytes::Bytes;
use identity::PublicKey;
use protocol::{Height, Time};
use serde::{Deserialize, Serialize};

/// The lease of a lock, unless the request names another one.
pub const DEFAULT_LEASE_MS: u64 = 30_000;

/// What an answer about keys can be relied on for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    /// It includes every write that finished before the request began, on any node.
    Linearizable,
    /// It shows a state that a quorum has agreed on, but the latest writes may be missing.
    Sequential,
    /// It is this node's state. Nodes that can reach each other end with the same one.
    Eventual,
    /// It rests on a write that the ledger has not confirmed, and that may still lose.
    Provisional,
}

impl Guarantee {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Sequential => "sequential",
            Self::Eventual => "eventual",
            Self::Provisional => "provisional",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PrefixInfo {
    /// With a slash at its end.
    pub prefix: String,
    pub consistency: Consistency,
}

/// The state of a key. The answer to a write has a value only after `add`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyInfo {
    /// Without its owner.
    pub key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base64: Option<Base64>,
    /// 0 if the key is absent. Versions grow, but not by one, and a key never has the same one
    /// twice.
    pub version: u64,
    pub consistency: Consistency,
    pub guarantee: Guarantee,
    /// Writes to an eventual or hybrid key that lost against a concurrent one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostWrite>,
}

impl KeyInfo {
    /// The state of an absent key.
    pub fn absent(key: impl Into<String>, consistency: Consistency, guarantee: Guarantee) -> Self {
        let (key, lost) = (key.into(), Vec::new());
        Self { key, value: None, base64: None, version: 0, consistency, guarantee, lost }
    }

    pub fn with_value(self, bytes: &Bytes) -> Self {
        let (value, base64) = text_or_base64(bytes);
        Self { value, base64, ..self }
    }

    /// The value, in whichever form it came.
    pub fn bytes(&self) -> Option<&[u8]> {
        let text = self.value.as_ref().map(String::as_bytes);
        text.or(self.base64.as_ref().map(|bytes| &bytes.0[..]))
    }
}

/// The fields `value` and `base64` for these bytes.
pub fn text_or_base64(bytes: &Bytes) -> (Option<String>, Option<Base64>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text.into()), None),
        Err(_) => (None, Some(Base64(bytes.clone()))),
    }
}

/// A write that did not prevail. It has no value if it was a removal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LostWrite {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base64: Option<Base64>,
    /// The node that accepted it.
    pub node: PublicKey,
    pub time: Time,
}

/// One key of a commit. It has at most one of `value`, `base64`, `add` and `remove`. With none of
/// them the commit only checks its conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyWrite {
    pub key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base64: Option<Base64>,
    /// Adds to a whole number of 64 bits. An absent key counts as 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add: Option<i64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remove: bool,
    /// The version that the key must have; 0 if it must be absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_version: Option<u64>,
    /// The fencing number with which the key must be locked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
}

/// A commit that has taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommitInfo {
    /// The keys that it wrote or removed, in the order of the request.
    pub keys: Vec<KeyInfo>,
    pub guarantee: Guarantee,
    /// The block that decided it, if it has keys on the ledger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<Height>,
    /// The cluster has not confirmed that it has applied its part, so `keys` lacks the cluster's
    /// keys. It does so by itself, and no linearizable read shows their old values meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyPage {
    pub keys: Vec<KeyInfo>,
    /// If more keys follow, the `after` of the next request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// With the cursor of the first page, a watch reports every change since the listing.
    pub cursor: String,
    pub guarantee: Guarantee,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyUpdates {
    /// The newest state of each key that has changed, the oldest change first. A removed key has
    /// the version 0.
    pub keys: Vec<KeyInfo>,
    /// For the next request. For cluster and ledger keys, that may go to another node.
    pub cursor: String,
    pub guarantee: Guarantee,
}

/// A set below an eventual prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SetInfo {
    pub key: String,
    /// Sorted.
    pub members: Vec<String>,
    pub guarantee: Guarantee,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LockInfo {
    pub key: String,
    /// The fencing number. Every later holder of this lock gets a higher one.
    pub fence: u64,
    /// When the lease ends, by the time of the cluster's log or of the ledger. A holder that counts
    /// the lease from when it sent its request needs no synchronised clock.
    pub expires: Time,
    pub consistency: Consistency,
    pub guarantee: Guarantee,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldKind {
    Lock,
    /// A commit that the cluster has prepared, and that waits for the ledger.
    Commit,
}

/// A lock or a prepared commit, which keeps others from writing some keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HoldInfo {
    pub kind: HoldKind,
    /// The keys, or a prefix that is being removed.
    pub keys: Vec<String>,
    pub consistency: Consistency,
    /// What the holder of a lock calls itself, or the key of the node that began a commit.
    pub holder: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    pub since: Time,
    pub expires: Time,
    /// Why it is still held, and what ends it.
    pub reason: String,
    /// By this node's clock it should have ended.
    pub overdue: bool,
}
