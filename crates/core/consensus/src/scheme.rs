//! The engine's Ed25519 signatures, with a signer that contradicts none of its [`EarlierVotes`].
//!
//! A filter on the network would come too late: the engine also puts its votes into certificates.

use crate::{convert::Key, recall::EarlierVotes};
use commonware_codec::Read;
use commonware_consensus::simplex::{scheme::Namespace, types::Subject};
use commonware_cryptography::{
    Digest,
    certificate::{self, AssemblyError, Attestation, Membership, Verification, Verifier},
    ed25519::{self, certificate::Certificate},
};
use commonware_parallel::Strategy;
use commonware_utils::{N3f1, iter::NonEmpty, ordered::Set, sync::Mutex};
use rand_core::CryptoRng;
use std::sync::Arc;

pub(crate) type Keys = ed25519::certificate::Generic<Namespace>;

#[derive(Clone, Debug)]
pub(crate) struct Scheme {
    keys: Keys,
    pub(crate) earlier: Arc<Mutex<EarlierVotes>>,
}

impl Scheme {
    pub(crate) fn new(keys: Keys) -> Self {
        Self { keys, earlier: Arc::default() }
    }
}

impl certificate::Scheme for Scheme {
    type Signature = ed25519::Signature;

    fn sign<D: Digest>(&self, subject: Subject<'_, D>) -> Option<Attestation<Self>> {
        if self.earlier.lock().is_forbidden(subject) {
            return None;
        }
        self.keys.sign(subject)
    }

    fn me(&self) -> Option<Membership> {
        self.keys.signer_index().map(Membership::Signer)
    }

    fn participants(&self) -> &Set<Key> {
        &self.keys.participants
    }

    fn verify_attestation<R: CryptoRng, D: Digest>(
        &self,
        _: &mut R,
        subject: Subject<'_, D>,
        attestation: &Attestation<Self>,
        _: &impl Strategy,
    ) -> bool {
        self.keys.verify_attestation(subject, attestation)
    }

    fn verify_attestations<R: CryptoRng, D: Digest, I: IntoIterator<Item = Attestation<Self>>>(
        &self,
        random: &mut R,
        subject: Subject<'_, D>,
        attestations: I,
        strategy: &impl Strategy,
    ) -> Verification<Self> {
        self.keys.verify_attestations(random, subject, attestations, strategy)
    }

    fn optimistic_assemble<'a, R: CryptoRng, D: Digest, I, J>(
        &self,
        random: &mut R,
        subject: Subject<'_, D>,
        pending: I,
        verified: J,
        strategy: &impl Strategy,
    ) -> Result<Certificate, Verification<Self>>
    where
        I: IntoIterator<Item = Attestation<Self>, IntoIter: ExactSizeIterator + Send>,
        J: IntoIterator<Item = &'a Attestation<Self>, IntoIter: Send>,
    {
        certificate::verify_then_assemble::<Self, _, D, _, _>(
            self, random, subject, pending, verified, strategy,
        )
    }

    fn assemble<I: Iterator<Item = Attestation<Self>> + Send>(
        &self,
        attestations: NonEmpty<I>,
        _: &impl Strategy,
    ) -> Result<Certificate, AssemblyError> {
        self.keys.assemble::<Self, _>(attestations)
    }

    fn is_attributable() -> bool {
        Keys::is_attributable()
    }
}

impl Verifier for Scheme {
    type Subject<'a, D: Digest> = Subject<'a, D>;
    type Faults = N3f1;
    type PublicKey = Key;
    type Certificate = Certificate;

    fn verify_certificate<R: CryptoRng, D: Digest>(
        &self,
        random: &mut R,
        subject: Subject<'_, D>,
        certificate: &Certificate,
        strategy: &impl Strategy,
    ) -> bool {
        self.keys.verify_certificate::<Self, _>(random, subject, certificate, strategy)
    }

    fn verify_certificates<'a, R: CryptoRng, D: Digest, I>(
        &self,
        random: &mut R,
        certificates: NonEmpty<I>,
        strategy: &impl Strategy,
    ) -> bool
    where
        I: Iterator<Item = (Subject<'a, D>, &'a Certificate)>,
    {
        self.keys.verify_certificates::<Self, _, _, _>(random, certificates, strategy)
    }

    fn is_batchable() -> bool {
        Keys::is_batchable()
    }

    fn max_certificate_size(participants: u32) -> usize {
        Keys::max_certificate_size(participants)
    }

    fn certificate_codec_config(&self) -> <Certificate as Read>::Cfg {
        self.keys.certificate_codec_config()
    }

    fn certificate_codec_config_unbounded() -> <Certificate as Read>::Cfg {
        Keys::certificate_codec_config_unbounded()
    }
}
