//! The evidence file, with which anybody can verify offline that a node lied.

use crate::{
    Admission, Cause, Certificate, Contradiction, Dispute, Error, Genesis, HandOver, JobId,
    KeyChange, MembershipProof, OutcomeDigest, ProvenValidators, StatementIds, TaskIndex,
    TaskTable, Verdicts, Warning,
    chain::validators::is_first_epoch,
    disputes::dispute::verdicts_of,
    encoding::{checksummed_file, checksummed_file::FileError},
    limits,
    members::owner_keys::ProvenKeys,
    receipts::owner_proofs::OwnerProofs,
};
use identity::{NetworkId, PublicKey, Signed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const MAGIC: &[u8; 8] = b"POLITYE1";

/// Why an evidence file was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvidenceError {
    /// The bytes are not an evidence file, or the file is cut short or changed.
    #[error("not an intact evidence file: {0}")]
    Damaged(&'static str),
    /// The genesis inside is not the pinned one.
    #[error("the evidence is from network {found}, not from the pinned {pinned}")]
    OtherNetwork {
        /// The network that the reader pins.
        pinned: NetworkId,
        /// The network of the file.
        found: NetworkId,
    },
    /// The accused has no voucher in the file.
    #[error("nothing in the file shows who owns {0}")]
    Unvouched(PublicKey),
    /// The disputes are about several tasks, or there are none.
    #[error("the disputes in the file are not about one task")]
    Tasks,
    /// The task table is not the job's.
    #[error("the task table is not the one that the job was signed with")]
    Table,
    /// No quorum of the validators found the same outcome.
    #[error("no quorum of the validators got the same result")]
    NoVerdict,
    /// The verdict refutes nobody.
    #[error("the verdict refutes nobody in the file")]
    NobodyRefuted,
    /// The contradiction is one that only a validator can commit, and the accused node is not one.
    #[error("{0} is not a validator")]
    NoValidator(PublicKey),
    /// A part of the evidence is invalid.
    #[error("{0}")]
    Part(#[from] Error),
}

/// A dispute about one task with its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Decided {
    /// The job's tasks, so that the disputed one can be run again.
    pub table: TaskTable,
    /// The disputes with all claims, as they were filed.
    pub disputes: Vec<Signed<Dispute>>,
    /// The signed rulings of the validators.
    pub verdicts: Vec<Signed<Verdicts>>,
    /// The epoch whose validators decided.
    #[serde(default, skip_serializing_if = "is_first_epoch")]
    pub epoch: u64,
}

/// The proof that a node lied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Proof {
    /// Two statements of one key that contradict each other.
    Contradiction(Box<Contradiction>),
    /// A dispute about an outcome, and its verdict.
    Verdict(Box<Decided>),
}

/// An evidence file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evidence {
    /// The network's genesis document, which is never trusted by itself.
    pub genesis: Genesis,
    /// Admissions of the nodes in the proof that the genesis does not name, sorted by key.
    pub vouchers: Vec<Signed<Admission>>,
    /// Replaces `vouchers` from [`crate::PROOF_RULES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<MembershipProof>,
    pub proof: Proof,
    /// The proofs of the validators that followed those of the genesis, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hand_overs: Vec<HandOver>,
    /// The changes that lead from owners to the later keys with which they signed in this file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_changes: Vec<Signed<KeyChange>>,
}

/// A node that is proven to have lied, and its offence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accused {
    pub node: PublicKey,
    pub owner: PublicKey,
    pub cause: Cause,
    /// The outcome that it claimed, if a verdict refutes it.
    pub claimed: Option<OutcomeDigest>,
}

/// The content of a verified evidence file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvidenceReport {
    pub network: NetworkId,
    /// The nodes that are proven to have lied.
    pub accused: Vec<Accused>,
    /// The disputed task and the outcome that the validators found, if there is a verdict.
    pub verdict: Option<(JobId, TaskIndex, OutcomeDigest)>,
    /// Node and owner of those that claimed the outcome that the validators found.
    pub confirmed: Vec<(PublicKey, PublicKey)>,
    pub warnings: Vec<Warning>,
}

impl Evidence {
    /// Whether bytes begin with the magic bytes of an evidence file.
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// The earlier name of [`Self::has_magic`].
    #[deprecated(note = "use `has_magic`")]
    pub fn begins(bytes: &[u8]) -> bool {
        Self::has_magic(bytes)
    }

    /// The bytes of the file: magic, canonical bytes, SHA-256 of both.
    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode(MAGIC, self)
    }

    /// Reads a file. [`Self::verify`] checks its content.
    ///
    /// # Errors
    /// [`EvidenceError::Damaged`], or the error of the part that does not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, EvidenceError> {
        checksummed_file::decode(MAGIC, bytes, limits::EVIDENCE_BYTES).map_err(
            |error| match error {
                FileError::Format(reason) => EvidenceError::Damaged(reason),
                FileError::Content(error) => EvidenceError::Part(error.into()),
            },
        )
    }

    /// Verifies everything, without a network, a clock, or trust in the sender.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, pinned: Option<NetworkId>) -> Result<EvidenceReport, EvidenceError> {
        let genesis = Genesis::decode(&self.genesis.encode())?;
        let network = genesis.network();
        if let Some(pinned) = pinned.filter(|pinned| *pinned != network) {
            return Err(EvidenceError::OtherNetwork { pinned, found: network });
        }
        let validators = ProvenValidators::new(&genesis, &self.hand_overs)?;
        let keys = ProvenKeys::new(&self.key_changes, network)?;
        let proofs = OwnerProofs {
            genesis: &genesis,
            hand_overs: &self.hand_overs,
            blocks: Vec::new(),
            membership: self.membership.as_ref(),
            vouchers: &self.vouchers,
        };
        let owners = proofs.owners(network, &validators, &keys)?;
        if !self.vouchers.is_sorted_by_key(|voucher| voucher.by) {
            return Err(Error::invalid("evidence", "its vouchers are out of order").into());
        }
        let owner_of =
            |node: PublicKey| owners.get(&node).copied().ok_or(EvidenceError::Unvouched(node));
        let mut report = EvidenceReport {
            network,
            accused: Vec::new(),
            verdict: None,
            confirmed: Vec::new(),
            warnings: warnings_of(&validators, pinned),
        };
        match &self.proof {
            Proof::Contradiction(contradiction) => {
                let (node, cause) = contradiction.check(network)?;
                let of_validators = matches!(cause, Cause::Votes { .. } | Cause::Verdicts { .. });
                if of_validators && !validators.contains(&node) {
                    return Err(EvidenceError::NoValidator(node));
                }
                let owner = owner_of(node)?;
                report.accused.push(Accused { node, owner, cause, claimed: None });
            }
            Proof::Verdict(decided) => {
                let (job, task, found) = decided.verdict(&validators, network)?;
                for (node, outcome) in decided.claims(network)? {
                    let owner = owner_of(node)?;
                    if outcome == found {
                        report.confirmed.push((node, owner));
                    } else {
                        let (cause, claimed) = (Cause::Refuted { job, task }, Some(outcome));
                        report.accused.push(Accused { node, owner, cause, claimed });
                    }
                }
                for (node, outcome) in decided.dissent(&job, task, found) {
                    let owner = owner_of(node)?;
                    let known =
                        |other: &Accused| (other.node, other.claimed) == (node, Some(outcome));
                    if !report.accused.iter().any(known) {
                        let (cause, claimed) = (Cause::Refuted { job, task }, Some(outcome));
                        report.accused.push(Accused { node, owner, cause, claimed });
                    }
                }
                if report.accused.is_empty() {
                    return Err(EvidenceError::NobodyRefuted);
                }
                report.verdict = Some((job, task, found));
            }
        }
        Ok(report)
    }
}

impl Decided {
    /// The disputed task, and the outcome that a quorum of the validators found.
    fn verdict(
        &self,
        validators: &ProvenValidators,
        network: NetworkId,
    ) -> Result<(JobId, TaskIndex, OutcomeDigest), EvidenceError> {
        let first = &self.disputes.first().ok_or(EvidenceError::Tasks)?.payload;
        let (order, task, addition) = (&first.order, first.task, first.addition);
        let one = |d: &Signed<Dispute>| {
            d.payload.order == *order && d.payload.task == task && d.payload.addition == addition
        };
        if !self.disputes.iter().all(one) {
            return Err(EvidenceError::Tasks);
        }
        let job = &order.payload;
        self.table.check()?;
        let is_table = match addition {
            Some(addition) => {
                let index = addition.index_of(task);
                self.table.cid() == addition.table
                    && index.is_some_and(|index| (index.0 as usize) < self.table.len())
            }
            None => self.table.cid() == job.table && self.table.len() == job.tasks as usize,
        };
        if !is_table {
            return Err(EvidenceError::Table);
        }
        let id = first.statement_id();
        let ids = StatementIds::new(job, &job.id(), &addition).ok_or(EvidenceError::Table)?;
        let found = verdicts_of(&self.verdicts, &ids, network, validators, &|_| self.epoch)?;
        Ok((id, task, *found.get(&task).ok_or(EvidenceError::NoVerdict)?))
    }

    /// Validators that signed another outcome than the quorum, with that outcome.
    fn dissent(
        &self,
        job: &JobId,
        task: TaskIndex,
        found: OutcomeDigest,
    ) -> BTreeSet<(PublicKey, OutcomeDigest)> {
        let ruled = |verdict: &Signed<Verdicts>| {
            let outcome = verdict.payload.on(job, task)?.outcome?;
            (outcome != found).then_some((verdict.by, outcome))
        };
        self.verdicts.iter().filter_map(ruled).collect()
    }

    /// All nodes with their claims. A node that claims several outcomes comes once for each.
    fn claims(
        &self,
        network: NetworkId,
    ) -> Result<BTreeSet<(PublicKey, OutcomeDigest)>, EvidenceError> {
        let mut all = BTreeSet::new();
        for dispute in &self.disputes {
            all.extend(Dispute::check(dispute, network)?.all());
        }
        Ok(all)
    }
}

/// The warnings that concern a network as a whole.
pub(crate) fn warnings_of(
    validators: &ProvenValidators,
    pinned: Option<NetworkId>,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if pinned.is_none() {
        warnings.push(Warning::Unpinned);
    }
    if validators.epochs().iter().any(|epoch| Certificate::quorum(epoch.len()) == epoch.len()) {
        warnings.push(Warning::NoFaultTolerance);
    }
    if validators.is_recovered {
        warnings.push(Warning::Recovered);
    }
    warnings
}
