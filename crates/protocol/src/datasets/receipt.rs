//! The receipt of a question: its plan, and the public messages of its sum, signed by their
//! authors.
//!
//! This module checks who signed what. The crate `statistics` computes the total from the messages,
//! so the file does not state it.

use super::{Plan, training::FitRecord};
use crate::{
    Admission, Error, Genesis, HandOver, KeyChange, MembershipProof, ProvenValidators,
    ReceiptError, Warning, disputes::evidence::warnings_of, encoding::checksummed_file, limits,
    members::owner_keys::ProvenKeys, receipts::owner_proofs::OwnerProofs,
};
use identity::{Digest, NetworkId, PublicKey, Sign, Signed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const MAGIC: &[u8; 8] = b"POLITYQ1";

/// The steps of a sum, in their order. Sites share, the asker warns, and aggregators take the other
/// steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Open,
    Share,
    Collect,
    Check,
    Release,
    /// The sites' warnings about the answer, as lines of text. An answer without any lacks this
    /// step, so that version 0.3.0 can read its receipt.
    Warn,
}

/// A node's public message in one step of a sum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contribution {
    pub plan: Digest,
    pub step: Step,
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

impl Sign for Contribution {
    const DOMAIN: &'static str = "dataset contribution";
}

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuestionReceipt {
    /// Never trusted by itself.
    pub genesis: Genesis,
    pub plan: Signed<Plan>,
    /// The contributions of all steps except [`Step::Check`], which only aggregators can evaluate.
    pub contributions: Vec<Signed<Contribution>>,
    /// Admissions of the nodes that the genesis does not name.
    pub vouchers: Vec<Signed<Admission>>,
    /// Replaces `vouchers` from [`crate::PROOF_RULES`] on.
    pub membership: Option<MembershipProof>,
    pub key_changes: Vec<Signed<KeyChange>>,
    pub hand_overs: Vec<HandOver>,
    /// Only if the question is the last round of a fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fit: Option<FitRecord>,
}

/// The members behind a receipt whose signatures hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signers {
    pub network: NetworkId,
    /// The owner of each node: the asker, all sites and all aggregators.
    pub owners: BTreeMap<PublicKey, PublicKey>,
    pub warnings: Vec<Warning>,
}

impl QuestionReceipt {
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// The bytes of the file: magic, canonical bytes, SHA-256 of both.
    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode(MAGIC, self)
    }

    /// Reads a file, without checking its content.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`], or the error of the part that does not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReceiptError> {
        checksummed_file::decode(MAGIC, bytes, limits::RECEIPT_BYTES).map_err(ReceiptError::from)
    }

    /// Checks that the plan names nodes of distinct members, and that these signed the
    /// contributions.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify_signers(&self, pinned: Option<NetworkId>) -> Result<Signers, ReceiptError> {
        let genesis = Genesis::decode(&self.genesis.encode())?;
        let network = genesis.network();
        if let Some(pinned) = pinned.filter(|pinned| *pinned != network) {
            return Err(ReceiptError::OtherNetwork { pinned, found: network });
        }
        let validators = ProvenValidators::new(&genesis, &self.hand_overs)?;
        let proofs = OwnerProofs {
            genesis: &genesis,
            hand_overs: &self.hand_overs,
            blocks: Vec::new(),
            membership: self.membership.as_ref(),
            vouchers: &self.vouchers,
        };
        let keys = ProvenKeys::new(&self.key_changes, network)?;
        let owners = proofs.represented_owners(network, &validators, &keys)?;
        self.plan.check(network).map_err(Error::from)?;
        self.plan.payload.check()?;
        self.plan.payload.check_parties(self.plan.by, |node| owners.get(node).copied())?;
        self.check_contributions(network)?;
        Ok(Signers { network, owners, warnings: warnings_of(&validators, pinned) })
    }

    /// The message of a node in one step.
    pub fn message(&self, step: Step, node: &PublicKey) -> Option<&[u8]> {
        let found = self.contributions.iter().find(|it| it.payload.step == step && it.by == *node);
        found.map(|it| it.payload.bytes.as_slice())
    }

    fn check_contributions(&self, network: NetworkId) -> Result<(), Error> {
        let (plan, digest) = (&self.plan.payload, self.plan.payload.digest());
        let mut seen = BTreeSet::new();
        for contribution in &self.contributions {
            let (step, node) = (contribution.payload.step, contribution.by);
            let authors = match step {
                Step::Share => plan.sites.as_slice(),
                Step::Warn => std::slice::from_ref(&plan.asker),
                Step::Open | Step::Collect | Step::Check | Step::Release => &plan.aggregators,
            };
            let flaw = if contribution.payload.plan != digest {
                "belongs to another question"
            } else if !authors.contains(&node) || !seen.insert((step, node)) {
                "repeats, or the plan does not ask for it"
            } else if contribution.check(network).is_err() {
                "is not what that node signed"
            } else {
                continue;
            };
            return Err(Error::invalid(
                "receipt",
                format!("a message of …{} {flaw}", node.short()),
            ));
        }
        Ok(())
    }
}
