//! Chooses the peers to talk to, given that this node is connected to only a few.

use super::Chain;
use futures::{
    StreamExt,
    future::ready,
    stream::{self, BoxStream, FuturesUnordered},
};
use identity::PublicKey;
use protocol::port::{Events, PeerEvent, Presence, Streams, reachable};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::sleep;

/// The maximum number of peers that are asked for one purpose.
pub(super) const ASKED_PEERS: usize = 256;
/// How long dials may take before twice as many follow.
const DIAL_STAGGER: Duration = Duration::from_millis(250);
/// The first and the longest pause between two polls of the neighbours. A peer becomes a neighbour
/// without an event, usually just after its connection or its admission.
const POLL_PAUSES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_secs(2));
/// Followers that turn to the validators in one round while the ledger has stalled.
const FOLLOWERS_PER_ROUND: usize = 8;

/// The online nodes among `nodes`, for a caller that needs any one of them. The connected ones come
/// first, and others are dialled only if the caller reads on.
pub fn any_online(streams: &dyn Streams, mut nodes: Vec<PublicKey>) -> BoxStream<'_, PublicKey> {
    let me = streams.me();
    nodes.retain(|node| *node != me);
    // Each node prefers another one, which spreads the load.
    let first = first_turn(me) % nodes.len().max(1);
    nodes.rotate_left(first);
    let (connected, others): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|node| streams.presence(node) == Presence::Online);
    let dials = (1..=ASKED_PEERS).zip(others).map(|(number, node)| async move {
        sleep(DIAL_STAGGER * number.ilog2()).await;
        streams.connect(node).await.then_some(node)
    });
    let dials: FuturesUnordered<_> = dials.collect();
    stream::iter(connected).chain(dials.filter_map(ready)).boxed()
}

/// Where a node begins when it goes through peers in turn, so that nodes do not all ask the same
/// one.
pub(super) fn first_turn(me: PublicKey) -> usize {
    u16::from_be_bytes([me.0[0], me.0[1]]).into()
}

impl Chain {
    /// The neighbours that are in the roster, whenever they change, until the network closes. A
    /// node that is not in the roster has none.
    pub fn member_neighbours(&self, streams: Arc<dyn Streams>) -> Events<BTreeSet<PublicKey>> {
        let start = (self.clone(), streams.events(), streams, BTreeSet::new());
        let changes = stream::unfold(start, |(chain, mut events, streams, last)| async move {
            let (mut head, mut pause) = (chain.head(), POLL_PAUSES.0);
            loop {
                let (roster, mut lost) = (chain.ledger().roster_since(), None);
                tokio::select! {
                    event = events.next() => match event? {
                        PeerEvent::Up(_) => pause = POLL_PAUSES.0,
                        // It may be back already, and then counts as new at the next poll.
                        PeerEvent::Down(peer) => lost = Some(peer),
                    },
                    _ = head.changed() => if chain.ledger().roster_since() != roster {
                        pause = POLL_PAUSES.0;
                    },
                    () = sleep(pause) => pause = (3 * pause).min(POLL_PAUSES.1),
                }
                let is_member = chain.admits(&streams.me());
                let mut now = BTreeSet::from_iter(streams.neighbours());
                now.retain(|peer| is_member && lost != Some(*peer) && chain.admits(peer));
                if now != last {
                    return Some((now.clone(), (chain, events, streams, now)));
                }
            }
        });
        changes.boxed()
    }

    /// The connected peers, within a bound: validators first, then other members, then strangers.
    pub(super) fn best_peers(&self, streams: &dyn Streams) -> Vec<PublicKey> {
        let (ledger, mut peers) = (self.ledger(), streams.peers());
        let is_stranger = |peer: &PublicKey| ledger.roster().node(peer).is_none();
        peers.sort_by_key(|peer| (is_stranger(peer), !ledger.validators().contains(peer)));
        peers.truncate(ASKED_PEERS);
        peers
    }

    /// Dials the validators, and returns those that are online. This node may be one of them.
    pub(crate) async fn reach_validators(&self, streams: &dyn Streams) -> BTreeSet<PublicKey> {
        reachable(streams, self.ledger().validators().to_vec()).await
    }

    /// Whether a follower of a stalled ledger may dial validators in this round. The larger the
    /// network, the longer it waits, so the load on the validators stays the same.
    pub(super) fn is_turn_to_dial(&self, round: usize) -> bool {
        let nodes = self.ledger().roster().nodes().count();
        round.is_multiple_of((nodes / FOLLOWERS_PER_ROUND).max(1))
    }
}
