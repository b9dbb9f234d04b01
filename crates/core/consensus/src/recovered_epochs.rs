//! Lets the engine start after a recovery, whose block no engine has finalized.
//!
//! The engine's store continues only from a block with a finalization that it can verify. The
//! ledger has checked the recovery already. So this validator tells its own engine that a local key
//! was the only validator of that epoch, and finalizes the block with that key. No other node knows
//! the key, and no engine asks a peer for blocks up to its anchor.

use crate::{Anchor, Settings};
use identity::{Digest, SecretKey};

/// Replaces the validators of recovered epochs, and the certificate of the anchor if it ends one.
pub(crate) fn certify_locally(settings: &mut Settings, validator: &SecretKey) {
    let local = SecretKey::from_seed(Digest::of("polity local certifier", &[validator.seed()]).0);
    for epoch in settings.earlier.iter_mut().filter(|epoch| epoch.is_recovered) {
        epoch.validators = vec![local.public()];
    }
    if let Some(Anchor::Block(_, certificate)) = &mut settings.anchor
        && settings.earlier.last().is_some_and(|epoch| epoch.is_recovered)
    {
        (certificate.parent_view, certificate.view) = (0, 1);
        let signature = local.sign(&certificate.signing_bytes(settings.network));
        certificate.signatures = vec![(0, signature)];
    }
}
