//! Decides which peers get streams and gossip: the members of the polity, unless a protocol is listed
//! for strangers.

use crate::{Config, address, names::Names};
use concurrency::lock;
use identity::PublicKey;
use libp2p::{PeerId, StreamProtocol};
use std::{
    collections::HashSet,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tokio::sync::watch;

/// Tells whether a node is a member.
pub type IsMember = Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>;

pub(crate) struct Gate {
    /// There are no members until this is set.
    is_member: OnceLock<IsMember>,
    /// See [`Config::for_strangers`].
    for_strangers: Option<Vec<StreamProtocol>>,
    allows_guests: bool,
    /// How long a stream of an unknown peer waits for this node's ledger to admit the peer.
    grace: Duration,
    /// The members that have passed. They lose their connections when they cease to be members.
    passed: Mutex<HashSet<PublicKey>>,
    changes: watch::Sender<()>,
}

impl Gate {
    pub(crate) fn new(config: &Config, names: &Names) -> Self {
        let listed = config.for_strangers.as_ref();
        Self {
            is_member: OnceLock::new(),
            for_strangers: listed.map(|all| all.iter().map(|one| names.protocol(*one)).collect()),
            allows_guests: config.guests.allowed,
            grace: config.open_timeout() / 2,
            passed: Mutex::default(),
            changes: watch::Sender::new(()),
        }
    }

    pub(crate) fn set_members(&self, is_member: IsMember) {
        // Only the first call counts. The function itself answers for every later state.
        let _known = self.is_member.set(is_member);
    }

    /// Wakes everything that waits for the admission of a peer.
    pub(crate) fn notify(&self) {
        self.changes.send_replace(());
    }

    /// Whether a peer may use this node as a relay.
    pub(crate) fn relays_for(&self, peer: &PeerId) -> bool {
        address::public_key(peer).is_some_and(|peer| self.pass_member(&peer))
    }

    /// Whether a peer gets gossip and all protocols.
    pub(crate) fn admits(&self, peer: &PublicKey) -> bool {
        self.for_strangers.is_none() || self.pass_member(peer)
    }

    /// Whether this node may have a stream of this protocol with a peer, in either direction.
    pub(crate) fn allows(&self, peer: &PublicKey, protocol: &StreamProtocol) -> bool {
        self.admits(peer)
            || self.for_strangers.iter().flatten().any(|listed| listed == protocol)
            || (self.allows_guests && Names::is_foreign(protocol))
    }

    /// As [`Self::allows`], but waits a little: a newcomer may know of its admission before this node
    /// does.
    pub(crate) async fn allows_soon(&self, peer: &PublicKey, protocol: &StreamProtocol) -> bool {
        self.allows(peer, protocol)
            || tokio::time::timeout(self.grace, self.admission(peer)).await.is_ok()
    }

    /// Resolves once the gate admits a peer.
    pub(crate) async fn admission(&self, peer: &PublicKey) {
        let mut changes = self.changes.subscribe();
        while !self.admits(peer) {
            changes.changed().await.expect("the gate holds the sender");
        }
    }

    /// The peers that have passed as members and have been removed since. Each is returned once.
    pub(crate) fn take_removed(&self) -> Vec<PublicKey> {
        lock(&self.passed).extract_if(|peer| !self.is_member(peer)).collect()
    }

    fn is_member(&self, peer: &PublicKey) -> bool {
        self.is_member.get().is_some_and(|is_member| is_member(peer))
    }

    fn pass_member(&self, peer: &PublicKey) -> bool {
        // Locked first, so that `take_removed` cannot run between the check and the insertion.
        let mut passed = lock(&self.passed);
        let is_member = self.is_member(peer);
        if is_member {
            passed.insert(*peer);
        }
        is_member
    }
}
