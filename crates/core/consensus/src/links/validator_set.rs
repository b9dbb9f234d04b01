//! The fixed set of validators in the form that the engine expects.

use crate::convert::Key;
use commonware_p2p::{PeerSetSubscription, PeerSetUpdate, Provider, TrackedPeers};
use commonware_utils::{channel::mpsc, ordered::Set, sync::Mutex};
use std::sync::Arc;

/// A set of peers that never changes.
#[derive(Clone, Debug)]
pub(crate) struct ValidatorSet {
    validators: Set<Key>,
    /// The engine would take a closed subscription for the end of the network, so the senders are
    /// kept.
    subscribers: Arc<Mutex<Vec<mpsc::UnboundedSender<PeerSetUpdate<Key>>>>>,
}

impl ValidatorSet {
    pub(super) fn new(validators: Set<Key>) -> Self {
        Self { validators, subscribers: Arc::default() }
    }

    fn tracked(&self) -> TrackedPeers<Key> {
        TrackedPeers::primary(self.validators.clone())
    }
}

impl Provider for ValidatorSet {
    type PublicKey = Key;

    async fn peer_set(&mut self, id: u64) -> Option<TrackedPeers<Key>> {
        (id == 0).then(|| self.tracked())
    }

    async fn subscribe(&mut self) -> PeerSetSubscription<Key> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let update = PeerSetUpdate { index: 0, latest: self.tracked(), all: self.tracked() };
        sender.send(update).expect("the receiver exists");
        self.subscribers.lock().push(sender);
        receiver
    }
}
