//! The recovery of a ledger that has lost its quorum for good.
//!
//! The remaining validators sign one block by hand, which follows the last certified block and
//! hands over to new validators. That block has no proposer. Its certificate has fewer signatures
//! than a quorum, so every node accepts it only on the word of its own owner, and readers of
//! receipts are told about it.

use crate::{Certificate, Error, HandOver, Header, Height, validators_digest};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signature, Signed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A proposal to continue the ledger with other validators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// The height of the last block of the old validators.
    pub after: Height,
    /// The digest of that block's header.
    pub parent: Digest,
    /// The new validators, sorted.
    pub validators: Vec<PublicKey>,
}

/// What a remaining validator signs. Votes of consensus have another domain, so neither can pass
/// for the other.
#[derive(Serialize)]
struct RecoveryVote {
    header: Digest,
}

impl Sign for RecoveryVote {
    const DOMAIN: &'static str = "recovery of the ledger";
}

fn id_of(after: Height, parent: &Digest, validators: &Digest) -> Digest {
    let after = after.0.to_be_bytes();
    Digest::of("polity recovery", &[&after, parent.as_bytes(), validators.as_bytes()])
}

impl Recovery {
    /// How many of the old validators must sign: one more than the tolerated faults. So one of them
    /// is honest, and the others cannot form a quorum without them.
    pub fn threshold(validators: usize) -> usize {
        Certificate::tolerated_faults(validators) + 1
    }

    /// The id with which people agree to it.
    pub fn id(&self) -> Digest {
        id_of(self.after, &self.parent, &validators_digest(&self.validators))
    }

    /// The signature of a remaining validator for the block of a recovery.
    pub fn sign(header: &Header, key: &SecretKey) -> Signature {
        Signed::new(RecoveryVote { header: header.digest() }, header.network, key).signature
    }

    /// Whether a key has signed the block of a recovery.
    pub fn is_signed_by(header: &Header, by: PublicKey, signature: Signature) -> bool {
        let vote = Signed { payload: RecoveryVote { header: header.digest() }, by, signature };
        vote.check(header.network).is_ok()
    }

    /// The certificate for the block that ends `epoch`, from signatures of its `validators`. It has
    /// no view, because consensus did not make it.
    pub fn certificate(
        header: &Header,
        (epoch, validators): (u64, &[PublicKey]),
        signatures: &BTreeMap<PublicKey, Signature>,
    ) -> Certificate {
        let signed = |(index, key)| Some((index, *signatures.get(key)?));
        let signatures = (0..).zip(validators).filter_map(signed).collect();
        Certificate { epoch, view: 0, parent_view: 0, payload: header.digest(), signatures }
    }
}

impl Header {
    /// The id of the recovery, if this is the block of one.
    pub fn recovery_id(&self) -> Option<Digest> {
        let validators = self.next_validators.filter(|_| self.proposer.is_none())?;
        Some(id_of(Height(self.height.0.checked_sub(1)?), &self.parent, &validators))
    }

    /// Checks the certificate of this very block: that of a quorum of `validators`, or for a
    /// recovery that of [`Recovery::threshold`] of them.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_certificate(
        &self,
        certificate: &Certificate,
        network: NetworkId,
        validators: &[PublicKey],
    ) -> Result<(), Error> {
        if certificate.payload != self.digest() || self.network != network {
            return Err(Error::invalid("block", "the certificate belongs to another block"));
        }
        if self.recovery_id().is_none() {
            return Ok(certificate.verify(network, validators)?);
        }
        let wrong = |reason: String| Err(Error::invalid("recovery of the ledger", reason));
        let Certificate { view, parent_view, signatures, .. } = certificate;
        if (*view, *parent_view) != (0, 0) || !signatures.is_sorted_by(|a, b| a.0 < b.0) {
            return wrong("its certificate has a view, or signers that repeat".into());
        }
        let (signers, needed) = (signatures.len(), Recovery::threshold(validators.len()));
        if signers < needed {
            return wrong(format!("{signers} of the validators signed, {needed} are needed"));
        }
        for &(signer, signature) in signatures {
            let key = validators.get(signer as usize);
            if !key.is_some_and(|key| Recovery::is_signed_by(self, *key, signature)) {
                return wrong(format!("the signature of validator {signer} is invalid"));
            }
        }
        Ok(())
    }
}

impl HandOver {
    /// The recovery with which the epoch ended, if it did not end by a vote.
    pub fn recovery(&self) -> Option<Recovery> {
        self.header.recovery_id().map(|_| Recovery {
            after: Height(self.header.height.0 - 1),
            parent: self.header.parent,
            validators: self.validators.clone(),
        })
    }
}

/// What a node tells its peers about recoveries. At most [`crate::limits::MESSAGE_BYTES`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecoveryReport {
    /// All hand-overs up to the last recovery of its ledger; none if there was no recovery.
    pub hand_overs: Vec<HandOver>,
    /// The recovery that this validator waits for, with its signature.
    pub signed: Option<(Recovery, Signature)>,
}
