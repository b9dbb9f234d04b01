//! The genesis document, which founds a network and fixes everything that its consensus depends on.

use crate::{CHECKPOINT_BLOCKS, DAY_MS, Error, Limits, RULES, Time, limits};
use identity::{Digest, NetworkId, PublicKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An owner's statement that it takes part in founding a network, with its first node.
///
/// Signed by the owner under [`NetworkId::FOUNDING`], because the network has no id yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founder {
    /// The owner's first node: a validator if the genesis makes it one.
    pub node: PublicKey,
    /// The name that the owner gave itself, 1 to 64 characters; unverified.
    pub name: String,
    /// Where the node can be reached (multiaddr texts), at most 8.
    pub addresses: Vec<String>,
}

impl Sign for Founder {
    const DOMAIN: &'static str = "founder";
}

/// What the replicas of one task must differ in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Distinct {
    /// Owners: more precisely parties, see [`crate::Roster::party`].
    #[default]
    Owners,
    /// Nodes, even of the same owner. Agreement then shows determinism, not honesty. This is only
    /// for a polity that one owner founded alone, and to which no other owner is admitted.
    Nodes,
}

impl Distinct {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::Owners
    }
}

/// The parameters of a network, which are the same on every node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// How long a validator waits for a leader before it votes to skip it.
    pub leader_timeout_ms: u64,
    /// The longest time without a block.
    pub heartbeat_ms: u64,
    /// How far a block's time may be ahead of a validator's clock.
    pub clock_drift_ms: u64,
    /// The longest time between a job's submission and its expiry.
    pub job_lifetime_ms: u64,
    /// The longest validity of an invitation.
    pub invitation_lifetime_ms: u64,
    /// How old the beacon of a draw may be, in blocks.
    pub draw_age_blocks: u64,
    /// How long an owner loses a right: the first time, the second time, and so on. The last value
    /// applies to all further times. Block time.
    pub sanctions_ms: Vec<u64>,
    /// How many of a thousand final tasks are run again by other owners.
    pub audit_per_mille: u16,
    /// How many owners run such a task again.
    pub auditors: u16,
    /// How long validators have to decide a dispute, plus an eighth of that for each open
    /// dispute that goes first, and two thirds for each other filer with an open one. Block time.
    pub verdict_ms: u64,
    /// The maximum fuel that validators and auditors spend on one task. A task that may use more
    /// can be disputed only once it is final.
    pub verdict_fuel: u64,
    /// The bytes of memory that they give its program. Its output gets a quarter of that.
    #[serde(default = "verdict_memory_bytes", skip_serializing_if = "is_verdict_memory_bytes")]
    pub verdict_memory_bytes: u64,
    /// Disputes that one owner may have open.
    pub open_disputes: u32,
    /// Accusations of one party that may fail before it loses the right to accuse and dispute.
    /// Before [`crate::VERDICT_RULES`], undecided disputes count too.
    pub failed_disputes: u32,
    /// Whether nodes may be configured to misbehave. Only `polity demo` founds such a network.
    pub demonstration: bool,
    /// What the replicas of one task must differ in.
    #[serde(default, skip_serializing_if = "Distinct::is_default")]
    pub distinct: Distinct,
    /// The rules that the ledger follows from its first block on (see [`crate::RULES`]).
    #[serde(default = "first_rules", skip_serializing_if = "is_first_rules")]
    pub rules: u32,
    /// The maximum number of blocks from one checkpoint to the next.
    #[serde(default = "checkpoint_blocks", skip_serializing_if = "is_checkpoint_blocks")]
    pub checkpoint_blocks: u64,
}

impl Params {
    /// The most that a validator or an auditor spends on one run.
    pub fn rerun_limits(&self) -> Limits {
        Limits {
            fuel: self.verdict_fuel,
            memory_bytes: self.verdict_memory_bytes,
            output_bytes: self.verdict_memory_bytes / 4,
            wall_ms: self.verdict_ms / 3,
        }
    }

    /// Whether validators and auditors spend as much as these limits allow.
    pub fn covers(&self, limits: &Limits) -> bool {
        let most = self.rerun_limits();
        limits.fuel <= most.fuel
            && limits.memory_bytes <= most.memory_bytes
            && limits.output_bytes <= most.output_bytes
            && limits.wall_ms <= most.wall_ms
    }
}

fn verdict_memory_bytes() -> u64 {
    2 << 30
}

fn is_verdict_memory_bytes(bytes: &u64) -> bool {
    *bytes == verdict_memory_bytes()
}

fn checkpoint_blocks() -> u64 {
    CHECKPOINT_BLOCKS
}

fn is_checkpoint_blocks(blocks: &u64) -> bool {
    *blocks == CHECKPOINT_BLOCKS
}

fn first_rules() -> u32 {
    1
}

fn is_first_rules(rules: &u32) -> bool {
    *rules == first_rules()
}

impl Default for Params {
    fn default() -> Self {
        Self {
            leader_timeout_ms: 400,
            heartbeat_ms: 60_000,
            clock_drift_ms: 10_000,
            job_lifetime_ms: 7 * DAY_MS,
            invitation_lifetime_ms: 7 * DAY_MS,
            draw_age_blocks: 100_000,
            sanctions_ms: vec![3_600_000, DAY_MS, 30 * DAY_MS],
            audit_per_mille: 20,
            auditors: 2,
            verdict_ms: 1_800_000,
            verdict_fuel: 1_000_000_000_000,
            verdict_memory_bytes: verdict_memory_bytes(),
            open_disputes: 256,
            failed_disputes: 3,
            demonstration: false,
            distinct: Distinct::Owners,
            rules: first_rules(),
            checkpoint_blocks: CHECKPOINT_BLOCKS,
        }
    }
}

/// The genesis document. Its digest is the id of the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Genesis {
    /// Version of this document: 1.
    pub version: u8,
    /// The name of the network; unverified.
    pub name: String,
    /// When it was founded; the time of block 0.
    pub founded: Time,
    /// The founders, sorted by owner key, all different.
    pub founders: Vec<Signed<Founder>>,
    /// The validators, which are some of the founders' nodes, sorted.
    pub validators: Vec<PublicKey>,
    pub params: Params,
}

impl Genesis {
    /// Founds a network of these owners. The nodes of the first `validators` of them are the
    /// validators.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the founders or the count do not make a network.
    pub fn found(
        name: String,
        founded: Time,
        founders: Vec<Signed<Founder>>,
        validators: usize,
        params: Params,
    ) -> Result<Self, Error> {
        if validators == 0 || validators > founders.len() {
            return Err(Error::invalid(
                "genesis",
                format!(
                    "{validators} validators of {} founders; every validator is a founder's node",
                    founders.len()
                ),
            ));
        }
        let mut voting: Vec<_> = founders[..validators].iter().map(|f| f.payload.node).collect();
        voting.sort();
        let mut founders = founders;
        founders.sort_by_key(|f| f.by);
        let genesis = Self { version: 1, name, founded, founders, validators: voting, params };
        genesis.check()?;
        Ok(genesis)
    }

    /// Reads and checks a document.
    ///
    /// # Errors
    /// If it is not canonical, or not a genesis.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let genesis: Self = canonical::decode(bytes, limits::GENESIS_BYTES)?;
        genesis.check()?;
        Ok(genesis)
    }

    /// The canonical bytes.
    pub fn encode(&self) -> Vec<u8> {
        canonical::encode(self)
    }

    /// The id of the network, which is a digest of this document.
    pub fn network(&self) -> NetworkId {
        NetworkId(Digest::of("polity genesis", &[&self.encode()]))
    }

    /// The number of faulty validators that the network tolerates: f in n ≥ 3f + 1.
    pub fn tolerated_faults(&self) -> usize {
        crate::Certificate::tolerated_faults(self.validators.len())
    }

    fn check(&self) -> Result<(), Error> {
        let wrong = |reason: String| Err(Error::invalid("genesis", reason));
        if self.version != 1 {
            return wrong(format!("version {}; this polity reads version 1", self.version));
        }
        if self.founders.is_empty() || self.founders.len() > limits::VALIDATORS * 8 {
            return wrong(format!("{} founders", self.founders.len()));
        }
        let mut nodes = BTreeSet::new();
        for pair in self.founders.windows(2) {
            if pair[0].by >= pair[1].by {
                return wrong(format!(
                    "owner {} is listed twice as a founder, or out of order",
                    pair[1].by
                ));
            }
        }
        for founder in &self.founders {
            founder.check(NetworkId::FOUNDING)?;
            check_name(&founder.payload.name)?;
            let addresses = &founder.payload.addresses;
            if addresses.len() > 8 || addresses.iter().any(|a| a.len() > 256) {
                return wrong(format!("too many or too long addresses of {}", founder.by));
            }
            if !nodes.insert(founder.payload.node) {
                return wrong(format!("node {} is named twice", founder.payload.node));
            }
        }
        check_name(&self.name)?;
        if self.validators.is_empty() || self.validators.len() > limits::VALIDATORS {
            return wrong(format!("{} validators", self.validators.len()));
        }
        if self.validators.windows(2).any(|pair| pair[0] >= pair[1]) {
            return wrong("validators repeat, or are out of order".into());
        }
        if let Some(unknown) = self.validators.iter().find(|v| !nodes.contains(v)) {
            return wrong(format!("validator {unknown} is not a founder's node"));
        }
        let p = &self.params;
        if p.rules == 0 || p.rules > RULES {
            let reason = "the network follows rules that this version of polity does not know; \
                          install a newer version";
            return wrong(reason.into());
        }
        if [p.leader_timeout_ms, p.heartbeat_ms, p.job_lifetime_ms, p.checkpoint_blocks]
            .contains(&0)
        {
            return wrong("a duration of zero".into());
        }
        if p.sanctions_ms.is_empty() || p.sanctions_ms.len() > 16 || p.sanctions_ms.contains(&0) {
            return wrong("1 to 16 durations of sanctions, none of them zero".into());
        }
        if p.audit_per_mille > 1_000 || p.auditors > 16 {
            return wrong("more than 1,000 of 1,000 tasks, or more than 16 auditors".into());
        }
        if p.distinct == Distinct::Nodes && self.founders.len() > 1 {
            return wrong("several founders, but replicas of one owner".into());
        }
        if p.verdict_ms == 0 || p.open_disputes == 0 || p.failed_disputes == 0 {
            return wrong("nobody could dispute".into());
        }
        Ok(())
    }
}

/// Checks a name that is shown to people: it must be short and free of control characters.
pub(crate) fn check_name(name: &str) -> Result<(), Error> {
    if name.is_empty() || name.chars().count() > 64 || name.chars().any(char::is_control) {
        return Err(Error::invalid("name", "1 to 64 characters, none of them control characters"));
    }
    Ok(())
}
