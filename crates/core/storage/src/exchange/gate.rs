//! Decides which peer may fetch which blob.

use identity::PublicKey;
use objects::Cid;
use protocol::port::{Answer, Blobs};
use std::sync::Arc;

/// Decides which peer may fetch which blob. For example, the outputs of a task may be fetched only
/// after they are revealed. The server asks for every single blob, so the answer must come quickly.
/// A refused peer gets the same answer as if the blob were missing.
pub trait Serve: Send + Sync + 'static {
    /// Whether `peer` may have the blob. To withhold certain bytes, compare digests and not CIDs:
    /// the same bytes have a different CID with every codec.
    fn may_serve(&self, peer: PublicKey, cid: &Cid) -> bool;

    /// Waits until the gate can decide about `peer`. The exchange delays its answer until then,
    /// because a refusal would tell the peer that the blob is missing.
    fn ready(&self, _peer: PublicKey) -> Answer<'_, ()> {
        Box::pin(async {})
    }

    /// The blobs that the exchange reads for `peer`, if they are not the same for all peers.
    fn blobs_for(&self, _peer: PublicKey) -> Option<Arc<dyn Blobs>> {
        None
    }
}

impl<F: Fn(PublicKey, &Cid) -> bool + Send + Sync + 'static> Serve for F {
    fn may_serve(&self, peer: PublicKey, cid: &Cid) -> bool {
        self(peer, cid)
    }
}
