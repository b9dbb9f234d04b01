//! The last information that each connected peer gave about itself.

use api::PeerStatusInfo;
use identity::PublicKey;
use protocol::Profile;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::sync::watch;

/// The last information of each peer, for as long as the peer is connected.
#[derive(Clone, Default)]
pub struct PeerInfoCache(Arc<Inner>);

#[derive(Default)]
struct Inner {
    peers: Mutex<BTreeMap<PublicKey, CachedPeerInfo>>,
    /// Notified of every new profile.
    updates: watch::Sender<()>,
}

/// The information that a peer gave about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedPeerInfo {
    pub about: PeerStatusInfo,
    /// The performance that the peer measured; no other node has checked it.
    pub profile: Option<Profile>,
    /// Round trip time, in milliseconds.
    pub rtt_ms: u64,
}

impl CachedPeerInfo {
    fn is_measured(&self) -> bool {
        self.profile.as_ref().is_some_and(|profile| profile.speed.is_some())
    }
}

impl PeerInfoCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PublicKey, CachedPeerInfo>> {
        self.0.peers.lock().expect("no thread panics while it holds the lock on the cache")
    }

    /// Replaces the information of a peer.
    pub fn insert(&self, peer: PublicKey, info: CachedPeerInfo) {
        let before = self.lock().insert(peer, info.clone());
        if info.profile.is_some() && before.is_none_or(|before| before.profile != info.profile) {
            self.0.updates.send_replace(());
        }
    }

    pub fn remove(&self, peer: &PublicKey) {
        self.lock().remove(peer);
    }

    /// Whether the information of a peer includes measurements.
    pub fn is_measured(&self, peer: &PublicKey) -> bool {
        self.lock().get(peer).is_some_and(CachedPeerInfo::is_measured)
    }

    pub fn of(&self, peer: &PublicKey) -> Option<CachedPeerInfo> {
        self.lock().get(peer).cloned()
    }

    /// Peers with a profile, and their round trip times in milliseconds.
    pub fn profiles(&self) -> Vec<(PublicKey, Profile, u64)> {
        let peers = self.lock();
        let known = peers
            .iter()
            .filter_map(|(peer, info)| Some((*peer, info.profile.clone()?, info.rtt_ms)));
        known.collect()
    }

    /// Notifies when [`Self::profiles`] has a new profile.
    pub fn updates(&self) -> watch::Receiver<()> {
        self.0.updates.subscribe()
    }
}
