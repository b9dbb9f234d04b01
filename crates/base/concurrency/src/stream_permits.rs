//! Limits how many streams of a protocol this node serves at the same time: in total, for one peer,
//! and for peers outside the roster, so that strangers cannot keep the nodes of the roster out.

use crate::lock;
use futures::StreamExt;
use identity::PublicKey;
use protocol::port::Events;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};
use tokio::task::JoinSet;

/// Tells whether a peer is a node of the roster.
pub type IsAdmitted = Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>;

/// How many streams are served at the same time.
#[derive(Clone, Copy, Debug)]
pub struct StreamLimits {
    /// Streams of all peers. Further ones are closed; the peer may try again later.
    pub streams: usize,
    /// Streams of peers that are not in the roster, out of `streams`.
    pub strangers: usize,
    /// Streams of one peer. Any more are closed.
    pub per_peer: usize,
}

/// Hands out the permits for the streams of one protocol.
pub struct StreamPermits {
    is_admitted: IsAdmitted,
    limits: StreamLimits,
    in_use: Arc<Mutex<InUse>>,
}

#[derive(Default)]
struct InUse {
    by_peer: HashMap<PublicKey, usize>,
    total: usize,
    strangers: usize,
}

/// The permission for one stream of a peer. Dropping it makes room for another stream.
pub struct StreamPermit {
    in_use: Arc<Mutex<InUse>>,
    peer: PublicKey,
    is_stranger: bool,
}

impl StreamPermits {
    /// Starts with all permits available.
    pub fn new(is_admitted: IsAdmitted, limits: StreamLimits) -> Self {
        Self { is_admitted, limits, in_use: Arc::default() }
    }

    /// For a protocol that treats all peers alike: `total` streams, and `per_peer` of one peer.
    pub fn without_roster(total: usize, per_peer: usize) -> Self {
        let limits = StreamLimits { streams: total, strangers: total, per_peer };
        Self::new(Arc::new(|_| true), limits)
    }

    /// Handles every incoming stream in a task of its own, until the network closes. `peer_of`
    /// names the peer, and `handle` keeps the permit as long as the stream counts. Dropping the
    /// future ends the tasks.
    pub async fn serve<S, F: Future<Output = ()> + Send + 'static>(
        &self,
        mut incoming: Events<S>,
        peer_of: impl Fn(&S) -> PublicKey,
        handle: impl Fn(S, StreamPermit) -> F,
    ) {
        let mut tasks = JoinSet::new();
        loop {
            tokio::select! {
                next = incoming.next() => {
                    let Some(stream) = next else { return };
                    if let Some(permit) = self.take(peer_of(&stream)) {
                        tasks.spawn(handle(stream, permit));
                    }
                }
                Some(done) = tasks.join_next() => {
                    if let Err(error) = done && error.is_panic() {
                        tracing::error!(%error, "serving a stream panicked");
                    }
                }
            }
        }
    }

    /// A permit for a stream of this peer; `None` if a limit is reached. That is not an offence:
    /// streams that an honest peer has given up keep their permits while this node is slow.
    pub fn take(&self, peer: PublicKey) -> Option<StreamPermit> {
        let is_stranger = !(self.is_admitted)(&peer);
        let mut in_use = lock(&self.in_use);
        let of_peer = in_use.by_peer.get(&peer).copied().unwrap_or(0);
        let full = in_use.total >= self.limits.streams || of_peer >= self.limits.per_peer;
        if full || (is_stranger && in_use.strangers >= self.limits.strangers) {
            tracing::debug!(peer = %peer.short(), "too many streams at once");
            return None;
        }
        *in_use.by_peer.entry(peer).or_default() += 1;
        in_use.total += 1;
        in_use.strangers += usize::from(is_stranger);
        Some(StreamPermit { in_use: self.in_use.clone(), peer, is_stranger })
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut in_use = lock(&self.in_use);
        in_use.total -= 1;
        in_use.strangers -= usize::from(self.is_stranger);
        if let Some(of_peer) = in_use.by_peer.get_mut(&self.peer) {
            *of_peer -= 1;
            if *of_peer == 0 {
                in_use.by_peer.remove(&self.peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::SecretKey;

    fn key(n: u8) -> PublicKey {
        SecretKey::from_seed([n; 32]).public()
    }

    /// Four streams, at most two of strangers; nodes 1 and 2 are in the roster.
    fn stream_permits() -> StreamPermits {
        let is_admitted: IsAdmitted = Arc::new(|peer| [key(1), key(2)].contains(peer));
        let limits = StreamLimits { streams: 4, strangers: 2, per_peer: 2 };
        StreamPermits::new(is_admitted, limits)
    }

    #[test]
    fn strangers_leave_permits_to_nodes_of_the_roster() {
        let stream_permits = stream_permits();
        let strangers: Vec<_> = (11..20).filter_map(|n| stream_permits.take(key(n))).collect();
        assert_eq!(strangers.len(), 2);
        let admitted: Vec<_> =
            [1, 2, 1, 2].into_iter().filter_map(|n| stream_permits.take(key(n))).collect();
        assert_eq!(admitted.len(), 2, "all permits are taken");
        drop((strangers, admitted));
        assert!(lock(&stream_permits.in_use).by_peer.is_empty());
        assert!(stream_permits.take(key(11)).is_some());
    }

    #[test]
    fn a_peer_that_opens_too_many_streams_is_only_refused_and_blocks_no_other() {
        let stream_permits = stream_permits();
        let of_peer: Vec<_> = (0..3).filter_map(|_| stream_permits.take(key(1))).collect();
        assert_eq!(of_peer.len(), 2);
        assert!(stream_permits.take(key(2)).is_some());
    }

    #[test]
    fn without_a_roster_any_peers_may_take_all_permits() {
        let stream_permits = StreamPermits::without_roster(3, 2);
        let taken: Vec<_> = (11..20).filter_map(|n| stream_permits.take(key(n))).collect();
        assert_eq!(taken.len(), 3);
    }
}
