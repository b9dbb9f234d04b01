//! Measured boot: the TPMs that an owner has enrolled, and what they say about their machines.

use identity::PublicKey;
use serde::{Deserialize, Serialize};

/// The content of one platform configuration register (PCR).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BootValue {
    pub pcr: u8,
    /// 64 hexadecimal digits.
    pub sha256: String,
}

impl BootValue {
    /// What a PC with Linux measures into this register.
    pub fn meaning(&self) -> &'static str {
        match self.pcr {
            0 => "firmware",
            1 => "firmware settings",
            2 => "firmware of cards",
            3 => "settings of cards",
            4 => "boot loader and kernel",
            5 => "partition table",
            7 => "Secure Boot policy",
            8 => "GRUB's commands",
            9 => "kernel and initrd",
            11 => "unified kernel image",
            12 => "kernel command line",
            13 => "system extensions",
            14 => "shim's keys",
            15 => "system identity",
            _ => "platform-specific",
        }
    }
}

/// The TPM of the node that answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TpmInfo {
    pub node: PublicKey,
    /// The SHA-256 of the endorsement key's `SubjectPublicKeyInfo`, in hexadecimal.
    pub fingerprint: String,
    /// Whether the TPM holds a certificate of its maker.
    pub has_certificate: bool,
    pub values: Vec<BootValue>,
}

/// The result of asking an enrolled node for a quote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BootState {
    /// The quote shows the pinned values. Only such a node runs jobs that ask for measured boot.
    #[serde(rename = "passed")]
    Verified,
    /// The quote is valid, but the owner has pinned no values.
    Unpinned,
    /// The quote is valid, and shows other values.
    Changed,
    /// The node answered without a valid quote.
    Failed,
    /// The node is offline or busy.
    Unavailable,
}

/// An enrolled node, just after a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BootInfo {
    pub node: PublicKey,
    /// As in [`TpmInfo`].
    pub fingerprint: String,
    /// The issuer of the TPM's certificate, if the enrolment checked it.
    pub maker: Option<String>,
    pub state: BootState,
    /// Why the node has not passed, and what to do.
    pub reason: Option<String>,
    pub pinned: Vec<BootValue>,
    /// Empty without a valid quote.
    pub values: Vec<BootValue>,
}
