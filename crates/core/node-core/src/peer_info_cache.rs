//! What other nodes last said about themselves, and whether they answered. Nodes are asked on use.

use api::PeerStatusInfo;
use concurrency::lock;
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use identity::PublicKey;
use protocol::{
    Profile, Time,
    port::{Presence, Streams},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout},
};

/// How long a survey normally waits for the next answer.
pub const PATIENCE: Duration = Duration::from_secs(3);
/// How long a caller waits for a node that was offline the last time.
pub const OFFLINE_PATIENCE: Duration = Duration::from_millis(300);
/// The shortest time between two dials of one node for surveys.
const MIN_INTERVAL: Duration = Duration::from_secs(5);
/// That time grows with the network, so that a live view costs at most 20 dials a second.
const INTERVAL_PER_NODE: Duration = Duration::from_millis(50);
/// The age at which a survey renews the description of a connected node.
const DESCRIPTION_LIFETIME: Duration = Duration::from_secs(90);
/// The age at which a contact says nothing about the presence of a node.
const CONTACT_LIFETIME: Duration = Duration::from_secs(300);
/// A node that has been lost for less than this may only be behind a broken link.
const MAX_OUTAGE: Duration = Duration::from_secs(900);
/// A change of this machine's clock by more than this outdates the comparisons with other clocks.
const CLOCK_JUMP: Duration = Duration::from_secs(2);

/// The last information of each node, until the node is found offline. Cheap to clone.
#[derive(Clone, Default)]
pub struct PeerInfoCache(Arc<Inner>);

#[derive(Default)]
struct Inner {
    peers: Mutex<BTreeMap<PublicKey, CachedPeerInfo>>,
    contacts: Mutex<BTreeMap<PublicKey, Contact>>,
    /// When each node that had answered was last found offline.
    losses: Mutex<BTreeMap<PublicKey, Instant>>,
    /// The last request for each node. Only one is open at a time, which bounds the queue.
    requests: Mutex<BTreeMap<PublicKey, watch::Receiver<()>>>,
    queue: Mutex<Option<mpsc::UnboundedSender<InfoRequest>>>,
    /// Notified of every new profile.
    updates: watch::Sender<()>,
}

/// The last time that a node answered or failed.
#[derive(Clone, Copy)]
struct Contact {
    has_answered: bool,
    at: Instant,
}

/// A node to ask. Dropping the request wakes the callers that wait for it.
pub struct InfoRequest {
    pub node: PublicKey,
    _done: watch::Sender<()>,
}

/// The information that a peer gave about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedPeerInfo {
    pub about: PeerStatusInfo,
    /// `None` if the peer is too old to say.
    pub features: Option<protocol::service::Features>,
    /// The performance that the peer measured; no other node has checked it.
    pub profile: Option<Profile>,
    /// Round trip time, in milliseconds.
    pub rtt_ms: u64,
    pub received: Instant,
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

    /// The requests, for the one task that asks nodes. Without that task they fail at once.
    pub fn take_requests(&self) -> mpsc::UnboundedReceiver<InfoRequest> {
        let (sender, receiver) = mpsc::unbounded_channel();
        *lock(&self.0.queue) = Some(sender);
        receiver
    }

    /// Queries a node in the background. The channel closes when it has answered or failed.
    pub fn request(&self, node: PublicKey) -> watch::Receiver<()> {
        let mut requests = lock(&self.0.requests);
        if let Some(open) = requests.get(&node).filter(|last| last.has_changed().is_ok()) {
            return open.clone();
        }
        let (_done, request) = watch::channel(());
        if let Some(queue) = &*lock(&self.0.queue)
            && queue.send(InfoRequest { node, _done }).is_ok()
        {
            requests.insert(node, request.clone());
        }
        request
    }

    /// Dials the nodes and fetches their descriptions. Returns when all have answered or failed.
    pub async fn refresh(&self, nodes: Vec<PublicKey>) {
        join_all(nodes.into_iter().map(|node| closed(self.request(node)))).await;
    }

    /// As [`Self::refresh`], for a user who waits: skips nodes that were asked lately, and returns
    /// once no answer has come for `patience`. The remaining requests go on.
    pub async fn survey(&self, streams: &dyn Streams, nodes: Vec<PublicKey>, patience: Duration) {
        let (mut likely, mut unlikely) = (FuturesUnordered::new(), Vec::new());
        for node in nodes {
            let has_failed = self.has_failed(&node);
            let is_known = streams.presence(&node) == Presence::Online && self.of(&node).is_some();
            match self.request_if_due(streams, node) {
                Some(request) if has_failed || is_known => unlikely.push(closed(request)),
                Some(request) => likely.push(closed(request)),
                None => {}
            }
        }
        let likely = async { while let Ok(Some(())) = timeout(patience, likely.next()).await {} };
        let ((), _late) = tokio::join!(likely, timeout(OFFLINE_PATIENCE, join_all(unlikely)));
    }

    /// The nodes whose clocks were compared with this machine's before it jumped to `now`.
    pub fn compared_before_jump(&self, now: Time) -> Vec<PublicKey> {
        let peers = self.lock();
        let outdated = peers.iter().filter(|(_, info)| {
            let expected = Duration::from_millis(info.about.at.0) + info.received.elapsed();
            expected.abs_diff(Duration::from_millis(now.0)) > CLOCK_JUMP
        });
        outdated.map(|(peer, _)| *peer).collect()
    }

    /// As [`Self::request`], unless the last contact is recent enough.
    pub fn request_if_due(
        &self,
        streams: &dyn Streams,
        node: PublicKey,
    ) -> Option<watch::Receiver<()>> {
        let known = u32::try_from(lock(&self.0.contacts).len()).unwrap_or(u32::MAX);
        let interval = match streams.presence(&node) {
            Presence::Offline => return None,
            Presence::Online if self.is_measured(&node) => DESCRIPTION_LIFETIME,
            Presence::Online | Presence::Unknown => MIN_INTERVAL.max(INTERVAL_PER_NODE * known),
        };
        let is_due = self.contact(&node).is_none_or(|last| last.at.elapsed() >= interval);
        (is_due && node != streams.me()).then(|| self.request(node))
    }

    /// The presence of a node by its connection, or else by a recent contact.
    pub fn presence(&self, streams: &dyn Streams, node: &PublicKey) -> Presence {
        let recent = self.contact(node).filter(|last| last.at.elapsed() < CONTACT_LIFETIME);
        match (streams.presence(node), recent) {
            _ if *node == streams.me() => Presence::Online,
            (Presence::Unknown, Some(last)) if last.has_answered => Presence::Online,
            (Presence::Unknown, Some(_)) => Presence::Offline,
            (presence, _) => presence,
        }
    }

    /// Whether the last contact with a node failed, however long ago.
    pub fn has_failed(&self, node: &PublicKey) -> bool {
        self.contact(node).is_some_and(|last| !last.has_answered)
    }

    fn contact(&self, node: &PublicKey) -> Option<Contact> {
        lock(&self.0.contacts).get(node).copied()
    }

    /// Notes a new connection. The node may have started again, so the next survey asks it.
    pub fn mark_connected(&self, node: &PublicKey) {
        lock(&self.0.contacts).remove(node);
    }

    /// Notes that a dial failed or a connection broke.
    pub fn mark_offline(&self, node: PublicKey) {
        if self.lock().remove(&node).is_some() {
            lock(&self.0.losses).insert(node, Instant::now());
        }
        lock(&self.0.contacts).insert(node, Contact { has_answered: false, at: Instant::now() });
    }

    /// The nodes that went offline in the last minutes. Some may be back.
    pub fn lost_lately(&self) -> Vec<PublicKey> {
        let mut losses = lock(&self.0.losses);
        losses.retain(|_, at| at.elapsed() < MAX_OUTAGE);
        losses.keys().copied().collect()
    }

    /// Wakes the receivers of [`Self::updates`].
    pub(crate) fn notify(&self) {
        self.0.updates.send_replace(());
    }

    /// Replaces the information of a peer.
    pub fn insert(&self, peer: PublicKey, info: CachedPeerInfo) {
        lock(&self.0.contacts).insert(peer, Contact { has_answered: true, at: Instant::now() });
        let before = self.lock().insert(peer, info.clone());
        if info.profile.is_some() && before.is_none_or(|before| before.profile != info.profile) {
            self.notify();
        }
    }

    pub fn remove(&self, peer: &PublicKey) {
        self.lock().remove(peer);
        lock(&self.0.contacts).remove(peer);
        lock(&self.0.requests).remove(peer);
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

async fn closed(mut request: watch::Receiver<()>) {
    while request.changed().await.is_ok() {}
}
