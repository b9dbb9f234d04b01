//! The port to provider records, which say which peers have an object.

use super::Answer;
use identity::PublicKey;
use objects::Cid;

/// Why an object is not announced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProvideError {
    /// Provider records are switched off.
    #[error("provider lookup is turned off; set ipfs.dht in config.toml")]
    Off,
    /// The node already announces as many objects as it may.
    #[error("{limit} objects are announced already, which is the maximum")]
    Full { limit: usize },
    /// The network is shutting down.
    #[error("the network is closed")]
    Closed,
}

/// Provider records; implemented by `network`, which keeps them in a distributed hash table
/// (Kademlia). Only roots have a record, because a peer that has a root is asked for the blocks
/// below it too.
pub trait Providers: Send + Sync + 'static {
    /// Announces that this node has an object, and repeats this until [`Self::withdraw`]. The
    /// answer comes when the object is registered for that, not when other peers know about it.
    fn provide(&self, cid: Cid) -> Answer<'static, Result<(), ProvideError>>;

    /// Stops announcing an object. Records that other peers have expire with time.
    fn withdraw(&self, cid: Cid);

    /// A few peers that announce an object. The network then knows their addresses. Empty if no
    /// peer announces it, or none answers in time.
    fn find(&self, cid: Cid) -> Answer<'static, Vec<PublicKey>>;
}
