//! Remembers which peers have asked for a large blob, so that the server sends it only to the
//! first, and refers each later one to an earlier one.

use identity::PublicKey;
use objects::{Cid, Codec};
use std::{collections::HashMap, mem, time::Duration};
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

#[derive(Default)]
pub(super) struct Referrals {
    /// The peers in the order of their requests, which makes them a tree.
    current: HashMap<Cid, Vec<PublicKey>>,
    previous: HashMap<Cid, Vec<PublicKey>>,
    requests: usize,
    period_start: Option<Instant>,
}

impl Referrals {
    /// The peer from which `asker` should get the blob, or `None` if the server has to send it.
    pub(super) fn refer(&mut self, asker: PublicKey, cid: Cid) -> Option<PublicKey> {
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
        let place = askers.iter().position(|peer| *peer == asker).unwrap_or_else(|| {
            self.requests += 1;
            askers.push(asker);
            askers.len() - 1
        });
        Some(askers[place.checked_sub(1)? / FAN_OUT])
    }
}
