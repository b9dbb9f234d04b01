//! The messages between a node and its edge devices. `docs/reference/edge.md` describes their bytes.
//!
//! The node repeats an [`Instruction`] until the ledger shows its effect, and the device answers
//! each one from its journal. So the broker may drop, repeat and reorder messages, and a device
//! needs no timer.

use super::{DeviceRecord, Start};
use crate::{Error, JobId};
use bytes::Bytes;
use identity::{Digest, PublicKey, Sign, Signed, canonical};
use objects::{Cid, Codec};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// The maximum size of the stdout that a device sends, and of its stderr.
pub const OUTPUT_BYTES: usize = 64 << 10;
/// The largest encoded [`Script`].
pub const SCRIPT_BYTES: usize = 128 << 10;
/// The largest message in either direction.
pub const MESSAGE_BYTES: usize = 132 << 10;

/// The only message of a node. Signed by the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instruction {
    pub device: PublicKey,
    /// From the device's last [`Presence`]. A device that has another session answers with that.
    pub session: Option<Digest>,
    pub command: Option<DeviceCommand>,
}

impl Sign for Instruction {
    const DOMAIN: &'static str = "edge instruction";
}

/// What the ledger says about one command on one device, for [`super::DeviceStep::next`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceCommand {
    pub job: JobId,
    pub submitter: PublicKey,
    /// Whether the order asks for [`super::Access`].
    pub wants_access: bool,
    /// The device's last statement on the ledger.
    pub started: Option<Start>,
    pub next: NextAttempt,
    /// Why a device that has started must not run the program.
    pub stop: Option<String>,
    /// Absent until the device has started, and while the node lacks the files.
    pub program: Option<Program>,
}

/// Whether the device may ask for another attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NextAttempt {
    Now,
    Later,
    Never,
}

/// What a command runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Program {
    Script(Arc<Script>),
    /// A description of a program that is not a script.
    Other(String),
}

/// A script with its files. The content of a file is that of its blocks in order. All blocks are
/// raw, with SHA-256.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// One of `files`.
    pub name: String,
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub wall_ms: u64,
    pub output_bytes: u64,
    /// A block is at this URL followed by its CID.
    pub url: String,
    /// By relative path.
    pub files: BTreeMap<String, Vec<Cid>>,
    pub stdin: Vec<Cid>,
}

/// A message of a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeviceMessage {
    Presence(Signed<Presence>),
    Start(Signed<Start>),
    Report(Box<Report>),
}

impl DeviceMessage {
    /// Reads a message. The caller checks its signature.
    ///
    /// # Errors
    /// If the bytes are too many or not canonical, or a report has other output than its record
    /// names.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let message: Self = canonical::decode(bytes, MESSAGE_BYTES)?;
        if let Self::Report(report) = &message {
            report.check()?;
        }
        Ok(message)
    }

    pub fn signer(&self) -> PublicKey {
        match self {
            Self::Presence(presence) => presence.by,
            Self::Start(start) => start.by,
            Self::Report(report) => report.record.by,
        }
    }
}

/// A device's hello, or its last will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Presence {
    pub node: PublicKey,
    /// Random at each start of the client, so that no earlier instruction counts.
    pub session: Digest,
    pub online: bool,
}

impl Sign for Presence {
    const DOMAIN: &'static str = "edge presence";
}

/// A record with the output that it names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    pub record: Signed<DeviceRecord>,
    pub stdout: Bytes,
    pub stderr: Bytes,
}

impl Report {
    /// The blocks that the record names.
    pub fn blocks(&self) -> impl Iterator<Item = (Cid, Bytes)> {
        self.outputs().into_iter().filter_map(|(cid, bytes)| Some((cid?, bytes.clone())))
    }

    fn outputs(&self) -> [(Option<Cid>, &Bytes); 2] {
        [(self.record.payload.stdout, &self.stdout), (self.record.payload.stderr, &self.stderr)]
    }

    fn check(&self) -> Result<(), Error> {
        let is_named = |(cid, bytes): (Option<Cid>, &Bytes)| {
            bytes.len() <= OUTPUT_BYTES
                && cid == (!bytes.is_empty()).then(|| Cid::of(Codec::Raw, bytes))
        };
        if self.record.payload.files.is_none() && self.outputs().into_iter().all(is_named) {
            return Ok(());
        }
        let reason = format!(
            "its record must name its stdout and stderr of at most {OUTPUT_BYTES} bytes, and no files"
        );
        Err(Error::invalid("report", reason))
    }
}
