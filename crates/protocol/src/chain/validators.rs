//! Changes of the set of validators.
//!
//! The validators of the genesis are those of epoch 0. A quorum of an epoch's validators can vote
//! for another set, which takes over [`HAND_OVER_BLOCKS`] blocks later. The last block of an epoch
//! commits to the next set, and the old validators certify that block. So these blocks alone lead a
//! reader from the genesis to the validators of any epoch.

use crate::{
    Certificate, Error, Genesis, Header, Height, Time, chain::block::validators_digest, limits,
};
use identity::{Digest, NetworkId, PublicKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Blocks from the one with the deciding vote to the last one of the epoch. New validators use them
/// to get ready.
pub const HAND_OVER_BLOCKS: u64 = 10;

/// The default of [`crate::Params::checkpoint_blocks`]. The header of a checkpoint commits to the
/// whole state of the ledger, so that a new node can begin there.
pub const CHECKPOINT_BLOCKS: u64 = 1_024;

/// Whether the validators of the genesis are meant: old files do not name epochs.
pub(crate) fn is_first_epoch(epoch: &u64) -> bool {
    *epoch == 0
}

/// Nodes that become validators, and validators that no longer are.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ValidatorChange {
    /// Sorted.
    #[serde(default)]
    pub add: Vec<PublicKey>,
    /// Sorted.
    #[serde(default)]
    pub remove: Vec<PublicKey>,
}

impl ValidatorChange {
    /// The id by which people talk about a proposal. The same change has another id in the next
    /// epoch.
    pub fn id(&self, network: NetworkId, epoch: u64) -> Digest {
        let epoch = epoch.to_be_bytes();
        Digest::of(
            "polity change of validators",
            &[network.0.as_bytes(), &epoch, &canonical::encode(self)],
        )
    }

    /// The validators after the change, sorted.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the reason if nothing changes, or no set of validators results.
    pub fn apply(&self, validators: &[PublicKey]) -> Result<Vec<PublicKey>, Error> {
        let wrong = |reason: String| Err(Error::invalid("change of validators", reason));
        if self.add.is_empty() && self.remove.is_empty() {
            return wrong("it changes nothing".into());
        }
        let mut all: BTreeSet<_> = validators.iter().copied().collect();
        if let Some(key) = self.remove.iter().find(|key| !all.remove(key)) {
            return wrong(format!("{key} is not a validator"));
        }
        if let Some(key) = self.add.iter().find(|key| validators.contains(key)) {
            return wrong(format!("{key} is a validator already"));
        }
        all.extend(&self.add);
        if all.is_empty() || all.len() > limits::VALIDATORS {
            let (left, most) = (all.len(), limits::VALIDATORS);
            return wrong(format!("{left} validators would be left; 1 to {most} are possible"));
        }
        Ok(all.into_iter().collect())
    }
}

/// A validator's vote for a change. The first vote is the proposal. Of the votes that a validator
/// signs in an epoch, only the latest counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValidatorsVote {
    /// The epoch that would end.
    pub epoch: u64,
    pub change: ValidatorChange,
    /// When the validator signed it.
    pub issued: Time,
}

impl Sign for ValidatorsVote {
    const DOMAIN: &'static str = "validators vote";
}

impl ValidatorsVote {
    /// Checks the signature and the form.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(vote: &Signed<Self>, network: NetworkId) -> Result<(), Error> {
        vote.check(network)?;
        let ValidatorChange { add, remove } = &vote.payload.change;
        let is_ordered = |keys: &[PublicKey]| {
            keys.len() <= limits::VALIDATORS && keys.windows(2).all(|pair| pair[0] < pair[1])
        };
        if !is_ordered(add) || !is_ordered(remove) {
            let reason = "its keys repeat or are out of order";
            return Err(Error::invalid("change of validators", reason));
        }
        Ok(())
    }
}

/// The end of an epoch: the proof that these validators follow those of the epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HandOver {
    /// The header of the last block of the epoch.
    pub header: Header,
    /// The certificate of the epoch's validators over that block.
    pub certificate: Certificate,
    /// The validators of the next epoch.
    pub validators: Vec<PublicKey>,
}

/// The validators of the first epochs of a network, each proven by the one before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenValidators {
    network: NetworkId,
    epochs: Vec<Vec<PublicKey>>,
    /// The last block of each epoch but the last one.
    ends: Vec<Height>,
    /// Whether an epoch ended with a [`crate::Recovery`].
    pub(crate) is_recovered: bool,
}

impl ProvenValidators {
    /// Follows the hand-overs from a genesis that the caller trusts.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn new(genesis: &Genesis, hand_overs: &[HandOver]) -> Result<Self, Error> {
        let network = genesis.network();
        let mut proven = Self {
            network,
            epochs: vec![genesis.validators.clone()],
            ends: vec![],
            is_recovered: false,
        };
        let mut height = Height(0);
        for HandOver { header, certificate, validators } in hand_overs {
            let wrong = |reason: &str| Err(Error::invalid("hand-over between validators", reason));
            if header.height <= height {
                return wrong("it is not later than the one before");
            }
            height = header.height;
            if certificate.payload != header.digest() {
                return wrong("the certificate belongs to another block");
            }
            if certificate.epoch != proven.ends.len() as u64 {
                return wrong("it ends another epoch");
            }
            if header.next_validators != Some(validators_digest(validators)) {
                return wrong("the block names other validators");
            }
            let signers = proven.of_header(header, certificate.epoch)?;
            header.check_certificate(certificate, network, signers)?;
            proven.is_recovered |= header.recovery_id().is_some();
            proven.epochs.push(validators.clone());
            proven.ends.push(header.height);
        }
        Ok(proven)
    }

    /// The validators that certify a block of this epoch.
    ///
    /// # Errors
    /// If the epoch is not proven or ended before the block, or the header is of another network or
    /// names others.
    pub fn of_header(&self, header: &Header, epoch: u64) -> Result<&[PublicKey], Error> {
        if header.network != self.network {
            let (expected, got) = (self.network, header.network);
            return Err(Error::ForeignNetwork { expected, got });
        }
        let at = usize::try_from(epoch).unwrap_or(usize::MAX);
        if self.ends.get(at).is_some_and(|last| header.height > *last) {
            return Err(Error::invalid("header", "certified by validators that had handed over"));
        }
        let known = self.epochs.get(at);
        known
            .filter(|validators| header.validators == validators_digest(validators))
            .map(Vec::as_slice)
            .ok_or_else(|| Error::invalid("header", "certified by another set of validators"))
    }

    /// The validators of every proven epoch.
    pub fn epochs(&self) -> &[Vec<PublicKey>] {
        &self.epochs
    }

    /// Whether a node was a validator in one of the epochs.
    pub fn contains(&self, node: &PublicKey) -> bool {
        self.epochs.iter().any(|validators| validators.contains(node))
    }
}
