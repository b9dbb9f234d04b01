//! Blocks validators that break the protocol, on behalf of the engine.

use super::peer_table::PeerTable;
use crate::{convert, convert::Key};
use commonware_actor::Feedback;
use commonware_p2p::{BlockedSubscription, Blocker};
use commonware_utils::{NZUsize, channel::ring};
use protocol::port::Offence;
use std::sync::Arc;

/// The engine calls this when a validator breaks the protocol.
#[derive(Clone)]
pub(crate) struct LinkBlocker {
    table: Arc<PeerTable>,
}

impl LinkBlocker {
    pub(super) fn new(table: Arc<PeerTable>) -> Self {
        Self { table }
    }
}

impl Blocker for LinkBlocker {
    type PublicKey = Key;

    fn block(&mut self, peer: Key) -> Feedback {
        self.table.block(&convert::public(&peer), Offence::Malformed);
        Feedback::Ok
    }

    fn blocked(&mut self) -> BlockedSubscription<Key> {
        let (sender, receiver) = ring::channel(NZUsize!(1));
        self.table.subscribe(sender);
        receiver
    }
}
