//! What devices, homes and owners sign about commands and devices.

use super::{Labels, PauseCause, Revocation};
use crate::{End, Error, Height, JobId, Time, check_labels, is_printable, limits, printable};
use identity::{Digest, NetworkId, PublicKey, Sign, SignatureVerifier, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The transactions of fleets, apart from orders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FleetTx {
    Start(Signed<Start>),
    Record(Signed<DeviceRecord>),
    Control(Signed<Control>),
    Labels(Signed<NodeLabels>),
    Edge(Signed<EdgeVoucher>),
    Revoke(Signed<Revocation>),
}

impl From<FleetTx> for crate::Tx {
    fn from(tx: FleetTx) -> Self {
        Self::Fleet(Box::new(tx))
    }
}

impl FleetTx {
    pub fn signer(&self) -> PublicKey {
        match self {
            Self::Start(signed) => signed.by,
            Self::Record(signed) => signed.by,
            Self::Control(signed) => signed.by,
            Self::Labels(signed) => signed.by,
            Self::Edge(signed) => signed.by,
            Self::Revoke(signed) => signed.by,
        }
    }

    /// The command that the transaction is about, if any.
    pub fn job(&self) -> Option<JobId> {
        match self {
            Self::Start(start) => Some(start.payload.job),
            Self::Record(record) => Some(record.payload.job),
            Self::Control(control) => Some(control.payload.job),
            Self::Labels(_) | Self::Edge(_) | Self::Revoke(_) => None,
        }
    }

    /// Checks signature and form.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_by(
        &self,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        match self {
            Self::Start(start) => Ok(verifier.see(start, network)?),
            Self::Control(control) => Ok(verifier.see(control, network)?),
            Self::Record(record) => {
                verifier.see(record, network)?;
                record.payload.check()
            }
            Self::Labels(labels) => {
                verifier.see(labels, network)?;
                check_labels(&labels.payload.labels)
            }
            Self::Edge(voucher) => {
                verifier.see(voucher, network)?;
                check_labels(&voucher.payload.labels)
            }
            Self::Revoke(revocation) => {
                verifier.see(revocation, network)?;
                revocation.payload.chain.check(network)
            }
        }
    }
}

/// A device asks for its turn. It runs the program only after the ledger has taken this very
/// statement, so it runs nothing twice, even without its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Start {
    pub job: JobId,
    /// From 1.
    pub attempt: u8,
    /// Random. The device recognises its own statement by it.
    pub nonce: Digest,
}

impl Sign for Start {
    const DOMAIN: &'static str = "command start";
}

/// How a command ended on a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeviceEnd {
    Ended(End),
    /// The device stopped the program at its time limit.
    TimedOut,
    /// The device ran nothing.
    Refused,
    /// The device could not run the program to its end, or could not keep its changes.
    Failed,
    /// The device was interrupted, and does not know how far the program got.
    Unknown,
}

impl DeviceEnd {
    /// Whether the program ended with exit code 0.
    pub fn is_completed(self) -> bool {
        self == Self::Ended(End::Exit(0))
    }
}

impl fmt::Display for DeviceEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(end) => end.fmt(f),
            Self::TimedOut => f.write_str("timed out"),
            Self::Refused => f.write_str("refused"),
            Self::Failed => f.write_str("failed"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

/// A device's report of how a command ended. Nobody else can check it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeviceRecord {
    pub job: JobId,
    pub end: DeviceEnd,
    /// The last line that the program printed, or the reason why it did not run to its end.
    pub line: String,
    /// A UnixFS file; absent if it would be empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stdout: Option<Cid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stderr: Option<Cid>,
    /// The result files: a list of [`crate::Output`] in DAG-CBOR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<Cid>,
    /// The SHA-256 that the operator has granted for a native program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program_sha256: Option<Digest>,
}

impl Sign for DeviceRecord {
    const DOMAIN: &'static str = "command record";
}

impl DeviceRecord {
    /// A record without output.
    pub fn new(job: JobId, end: DeviceEnd, line: &str) -> Self {
        let line = printable(line.trim(), limits::RECORD_LINE_CHARS);
        Self { job, end, line, stdout: None, stderr: None, files: None, program_sha256: None }
    }

    pub fn objects(&self) -> impl Iterator<Item = Cid> + use<> {
        [self.stdout, self.stderr, self.files].into_iter().flatten()
    }

    fn check(&self) -> Result<(), Error> {
        let most = limits::RECORD_LINE_CHARS;
        if self.line.chars().count() <= most && self.line.chars().all(is_printable) {
            return Ok(());
        }
        let reason = format!("its line has more than {most} characters, or control characters");
        Err(Error::invalid("record", reason))
    }
}

/// A step in the course of a command. Signed by its home, or by the owner of its home, except for
/// [`Action::CancelOnOwnDevices`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Control {
    pub job: JobId,
    /// The block with the previous statement of this kind, or with the order.
    pub after: Height,
    pub action: Action,
}

impl Sign for Control {
    const DOMAIN: &'static str = "command control";
}

/// What a [`Control`] does. No action stops a program that is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The order itself opens the first wave.
    OpenNextWave,
    Pause(PauseCause),
    /// Continues. Failures so far do not count towards another pause.
    Resume,
    Cancel,
    /// Cancels the command on the devices of the owner who signs, wherever its home is.
    /// [`Control::after`] is the block with the order.
    CancelOnOwnDevices,
}

/// The labels of a node's settings, so that commands find it while it is away. Signed by the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeLabels {
    /// One more than in the node's previous statement.
    pub number: u64,
    pub labels: Labels,
}

impl Sign for NodeLabels {
    const DOMAIN: &'static str = "labels";
}

/// An owner's statement that a key is one of its edge devices, or no longer is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EdgeVoucher {
    pub device: PublicKey,
    /// The owner's node that talks to the device. Without one the device is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<PublicKey>,
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The latest statement counts.
    pub issued: Time,
}

impl EdgeVoucher {
    /// How long the ledger takes a statement, in block time.
    pub const LIFETIME_MS: u64 = 3_600_000;
}

impl Sign for EdgeVoucher {
    const DOMAIN: &'static str = "edge voucher";
}
