//! Conversions between the protocol's types and the engine's: keys, digests, certificates and
//! votes.

mod votes;

pub(crate) use votes::{contradiction, is_contradiction};

use crate::{
    Error, Settings,
    scheme::{Keys, Scheme},
};
use commonware_codec::{Copying, DecodeExt, types::lazy::Lazy};
use commonware_consensus::{
    simplex::types::{Finalization, Proposal},
    types::{Epoch, Participant, Round, View},
};
use commonware_cryptography::{Signer, certificate::Signers, ed25519, sha256};
use commonware_utils::ordered::Set;
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signature};
use protocol::Certificate;

/// A validator's key in the engine's form.
pub(crate) type Key = ed25519::PublicKey;
/// A certificate in the engine's form.
pub(crate) type Finalized = Finalization<Scheme, sha256::Digest>;

pub(crate) fn digest(digest: Digest) -> sha256::Digest {
    sha256::Digest(digest.0)
}

/// Converts a key to the engine's form.
///
/// # Errors
/// If the bytes are not a point on the curve.
pub(crate) fn key(key: &PublicKey) -> Result<Key, Error> {
    Key::decode(Copying(&key.0))
        .map_err(|_| Error::Settings(format!("validator {key} is not a valid key")))
}

/// Converts a key to the protocol's form.
pub(crate) fn public(key: &Key) -> PublicKey {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(key);
    PublicKey(bytes)
}

/// Validators in the engine's order, which is also that of the settings.
///
/// # Errors
/// [`Error::Settings`].
pub(crate) fn validators(validators: &[PublicKey]) -> Result<Set<Key>, Error> {
    let keys = validators.iter().map(key).collect::<Result<Vec<_>, _>>()?;
    let set = Set::try_from(keys).map_err(|e| Error::Settings(format!("validators: {e}")))?;
    assert!(
        set.iter().map(public).eq(validators.iter().copied()),
        "both sides sort keys in the same way"
    );
    Ok(set)
}

/// The scheme that signs this validator's votes and checks all votes.
///
/// # Errors
/// [`Error::NotAValidator`] or [`Error::Settings`].
pub(crate) fn scheme(settings: &Settings, secret: &SecretKey) -> Result<Scheme, Error> {
    let private = ed25519::PrivateKey::decode(Copying(secret.seed()))
        .map_err(|_| Error::Settings("the secret key is not a valid key".into()))?;
    assert_eq!(
        public(&private.public_key()),
        secret.public(),
        "both sides derive the same key from a seed (RFC 8032)"
    );
    let namespace = Certificate::namespace(settings.network);
    Keys::signer(&namespace, validators(&settings.validators)?, private)
        .map(Scheme::new)
        .ok_or_else(|| Error::NotAValidator(secret.public()))
}

/// The scheme that only checks the votes of these validators.
///
/// # Errors
/// [`Error::Settings`].
pub(crate) fn verifier(network: NetworkId, of: &[PublicKey]) -> Result<Scheme, Error> {
    Ok(Scheme::new(Keys::verifier(&Certificate::namespace(network), validators(of)?)))
}

/// Converts a finalization to the protocol's certificate.
///
/// # Panics
/// If a signature does not have 64 bytes. The engine has checked it before.
pub(crate) fn certificate(finalization: &Finalized) -> Certificate {
    let proposal = &finalization.proposal;
    let signers = finalization.certificate.signers.iter().map(Participant::get);
    let signatures = finalization.certificate.signatures.iter().map(signature);
    Certificate {
        epoch: proposal.round.epoch().get(),
        view: proposal.round.view().get(),
        parent_view: proposal.parent.get(),
        payload: Digest(proposal.payload.0),
        signatures: signers.zip(signatures).collect(),
    }
}

/// Converts a signature to the protocol's form.
///
/// # Panics
/// If it does not have 64 bytes. The engine has checked it before.
fn signature(signature: &Lazy<ed25519::Signature>) -> Signature {
    let signature = signature.get().expect("the engine checked the signature");
    let mut bytes = [0; 64];
    bytes.copy_from_slice(signature);
    Signature(bytes)
}

/// Converts a verified certificate to the engine's form.
///
/// # Panics
/// If the certificate was not verified: its signers may be out of range.
pub(crate) fn finalization(certificate: &Certificate, validators: usize) -> Finalized {
    let validators = u32::try_from(validators).expect("the number of validators fits into 32 bits");
    let round = Round::new(Epoch::new(certificate.epoch), View::new(certificate.view));
    let payload = digest(certificate.payload);
    let signers = certificate.signatures.iter().map(|(signer, _)| Participant::new(*signer));
    let signature = |(_, signature): &(u32, Signature)| {
        let engines = ed25519::Signature::decode(Copying(&signature.0));
        Lazy::from(engines.expect("any 64 bytes decode as a signature"))
    };
    Finalized {
        proposal: Proposal::new(round, View::new(certificate.parent_view), payload),
        certificate: ed25519::certificate::Certificate {
            signers: Signers::new(validators, signers)
                .expect("a verified certificate has valid signers"),
            signatures: certificate.signatures.iter().map(signature).collect(),
        },
    }
}

#[cfg(test)]
mod tests;
