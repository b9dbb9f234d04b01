//! The home's signature on agreements.
//!
//! The home chooses the first replica and skips candidates. Without its signature, any member could
//! make these choices in its own favour, and settle the tasks of another owner.

use crate::{Agreements, Error, HomeSignature, Tx};
use identity::{Digest, NetworkId, SecretKey, Sign, SignatureVerifier, Signed, canonical};
use serde::Serialize;

/// What the home signs.
#[derive(Serialize)]
struct SubmittedAgreements {
    digest: Digest,
}

impl Sign for SubmittedAgreements {
    const DOMAIN: &'static str = "agreements";
}

impl Agreements {
    /// Signs the agreements as a node of their home, and replaces an earlier signature.
    pub fn sign(&mut self, key: &SecretKey) {
        let Signed { by, signature, .. } =
            Signed::new(self.signed_content(), self.order.payload.network, key);
        self.home = Some(HomeSignature { by, signature });
    }

    /// The digest of the transaction without the home's signature. A cluster knows its transactions
    /// by this digest, which stays the same when its leader or the rules change.
    pub fn unsigned_digest(&self) -> Digest {
        Tx::digest_of(&Tx::encode_agreements(&Self { home: None, ..self.clone() }))
    }

    /// Checks the signature if there is one, but not whether the signer belongs to the home.
    pub(crate) fn check_home_signature(
        &self,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        let Some(HomeSignature { by, signature }) = self.home else { return Ok(()) };
        Ok(verifier.see(&Signed { payload: self.signed_content(), by, signature }, network)?)
    }

    fn signed_content(&self) -> SubmittedAgreements {
        let Self { order, additions, drawn, commits, reveals, tasks, home: _ } = self;
        // The root in each statement stands for its leaves, which are most of the bytes.
        let commits: Vec<_> = commits.iter().map(|batch| &batch.statement).collect();
        let reveals: Vec<_> = reveals.iter().map(|batch| &batch.statement).collect();
        let content = canonical::encode(&(order, additions, drawn, commits, reveals, tasks));
        SubmittedAgreements { digest: Digest::of("polity agreements", &[&content]) }
    }
}
