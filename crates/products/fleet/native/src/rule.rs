//! The operator's rules as `config.toml` states them.

use crate::{Submitter, error::shown};
use data_encoding::HEXLOWER_PERMISSIVE;
use identity::PublicKey;
use serde::{Deserialize, Serialize};

/// One `[[fleet.access]]`: what the commands of some keys may touch on this device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessRule {
    pub keys: Vec<RuleKey>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// These paths may be read, too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<String>,
    /// Names of variables in the node's environment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
    /// Whether the programs of this rule may touch every file that the node's user may.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unconfined: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<ProgramRule>,
}

/// A native program that commands may start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProgramRule {
    pub path: String,
    /// In hex, as `sha256sum` prints it.
    pub sha256: String,
    /// The exact arguments that a command must give.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub any_args: bool,
}

impl ProgramRule {
    /// `None` if [`Self::sha256`] is not 64 hex digits.
    pub(crate) fn digest(&self) -> Option<[u8; 32]> {
        HEXLOWER_PERMISSIVE.decode(self.sha256.as_bytes()).ok()?.try_into().ok()
    }

    pub(crate) fn permits(&self, args: &[String]) -> bool {
        self.any_args || self.args == args
    }
}

/// The submitter to whom a rule applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum RuleKey {
    /// The owner of this node.
    Owner,
    Key(PublicKey),
}

impl RuleKey {
    pub(crate) fn is(self, submitter: Submitter) -> bool {
        match self {
            Self::Owner => submitter.is_owner,
            Self::Key(key) => key == submitter.key,
        }
    }
}

impl TryFrom<String> for RuleKey {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text == "owner" {
            return Ok(Self::Owner);
        }
        text.parse().map(Self::Key).map_err(|_| {
            format!("'{}' is not a key; write \"owner\" or a whole key, z6Mk…", shown(&text))
        })
    }
}

impl From<RuleKey> for String {
    fn from(grantee: RuleKey) -> Self {
        match grantee {
            RuleKey::Owner => "owner".into(),
            RuleKey::Key(key) => key.to_string(),
        }
    }
}
