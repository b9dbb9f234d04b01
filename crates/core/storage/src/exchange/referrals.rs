//! Remembers which peers have asked for a large blob, so that the server sends it only to the
//! first, and refers each later one to an earlier one, if possible in its own location.

use identity::PublicKey;
use objects::{Cid, Codec};
use std::{
    collections::{HashMap, HashSet},
    mem,
    time::Duration,
};
use tokio::time::Instant;

/// Sending a smaller blob again is quicker than a detour.
pub(super) const MIN_REFERRED_BYTES: usize = 128 << 10;
/// The number of peers to which one peer passes a blob on.
const FAN_OUT: usize = 2;
/// Requests are remembered for one or two periods. A period ends at either limit.
const PERIOD: Duration = Duration::from_secs(1_800);
const MAX_PERIOD_REQUESTS: usize = 32_768;

/// A request with this CID accepts referrals, and offers to pass its blobs on. Servers of earlier
/// releases answer it as missing.
pub(super) fn marker() -> Cid {
    Cid::of(Codec::Raw, b"polity blob exchange: referrals")
}

/// A peer, and its location when it asked.
#[derive(Clone, Copy)]
pub(super) struct Asker {
    pub(super) peer: PublicKey,
    pub(super) location: PublicKey,
}

#[derive(Default)]
pub(super) struct Referrals {
    /// The peers in the order of their requests. Those of each location form a tree, and so do the
    /// roots of these trees.
    current: HashMap<Cid, Vec<Asker>>,
    previous: HashMap<Cid, Vec<Asker>>,
    requests: usize,
    period_start: Option<Instant>,
}

impl Referrals {
    /// The peer from which `asker` should get the blob, or `None` if the server has to send it.
    /// `here` is the location of the server.
    pub(super) fn refer(
        &mut self,
        asker: Asker,
        cid: Cid,
        here: Option<PublicKey>,
    ) -> Option<PublicKey> {
        let age = self.period_start.get_or_insert_with(Instant::now).elapsed();
        if age >= PERIOD || self.requests >= MAX_PERIOD_REQUESTS {
            let ended = mem::take(self);
            self.period_start = Some(Instant::now());
            if age < 2 * PERIOD {
                self.previous = ended.current;
            }
        }
        let askers = self.current.entry(cid).or_insert_with(|| {
            let earlier = self.previous.remove(&cid).unwrap_or_default();
            self.requests += earlier.len();
            earlier
        });
        let place = askers.iter().position(|it| it.peer == asker.peer).unwrap_or_else(|| {
            self.requests += 1;
            askers.push(asker);
            askers.len() - 1
        });
        let (earlier, location) = (&askers[..place], askers[place].location);
        let near: Vec<_> = earlier.iter().filter(|it| it.location == location).collect();
        if !near.is_empty() || here == Some(location) {
            return parent_among(&near);
        }
        let mut seen = HashSet::new();
        parent_among(&Vec::from_iter(earlier.iter().filter(|it| seen.insert(it.location))))
    }
}

/// The parent of the next peer in the tree of the `earlier` ones.
fn parent_among(earlier: &[&Asker]) -> Option<PublicKey> {
    Some(earlier[earlier.len().checked_sub(1)? / FAN_OUT].peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blob_enters_each_location_once_and_never_that_of_its_server() {
        // The tens of a number are its location, and the server is in the first.
        let key = |n: u8| PublicKey([n; 32]);
        let mut referrals = Referrals::default();
        let sources = [21, 31, 11, 32, 22, 12, 23, 24, 41, 22].map(|n| {
            let asker = Asker { peer: key(n), location: key(n / 10) };
            referrals.refer(asker, marker(), Some(key(1))).map_or(0, |source| source.0[0])
        });
        assert_eq!(sources, [0, 21, 0, 31, 21, 11, 21, 22, 31, 21]);
    }
}
