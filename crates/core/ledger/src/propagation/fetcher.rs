//! Decides which peer a node asks for the blocks that it lacks.

use identity::PublicKey;
use protocol::{Certificate, Height, Time};

/// Requests at the same time, beside those reserved for validators. At most one of them goes to a
/// peer outside the roster.
const MAX_REQUESTS: usize = 4;
const MAX_OFFERS: usize = 32;
/// How long the open requests may bring no block before the next peer is asked too.
const STALL_MS: u64 = 500;
/// The same if they bring blocks, because a peer may send them slowly on purpose.
const TURN_MS: u64 = 5_000;

/// Asks the first peer that has new blocks, and another one only if that does not help.
#[derive(Debug, Default)]
pub struct Fetcher {
    head: Height,
    /// Validators' offers first, then those of other members, each in order of arrival.
    offers: Vec<Offer>,
    requests: Vec<Offer>,
    /// When the head last grew or a request last began.
    last_progress: Time,
    last_request: Time,
    /// This many validators may be asked at once, however many other requests are open.
    reserved: usize,
}

/// The height that a peer claims to have.
#[derive(Clone, Copy, Debug)]
struct Offer {
    peer: PublicKey,
    height: Height,
    is_member: bool,
    is_validator: bool,
}

impl Fetcher {
    /// Records that a peer claims to have the blocks up to `height`.
    pub fn hear(&mut self, peer: PublicKey, height: Height, is_member: bool) {
        self.add(Offer { peer, height, is_member, is_validator: false });
    }

    /// As [`Self::hear`], for one of this many `validators`. The faulty ones cannot fill all
    /// places.
    pub fn hear_validator(&mut self, peer: PublicKey, height: Height, validators: usize) {
        self.reserved = Certificate::tolerated_faults(validators) + 1;
        self.add(Offer { peer, height, is_member: true, is_validator: true });
    }

    fn add(&mut self, offer: Offer) {
        match self.offers.iter_mut().find(|earlier| earlier.peer == offer.peer) {
            Some(earlier) => *earlier = offer,
            None => self.offers.push(offer),
        }
        self.offers.sort_by_key(|offer| (!offer.is_member, !offer.is_validator));
        self.offers.truncate(MAX_OFFERS);
    }

    /// Records that the request to a peer has ended, with or without blocks.
    pub fn finish(&mut self, peer: PublicKey) {
        self.requests.retain(|request| request.peer != peer);
    }

    /// The peer to ask for the blocks after `head`. Call it after each change, and at
    /// [`Self::wake_at`].
    pub fn poll(&mut self, now: Time, head: Height) -> Option<PublicKey> {
        if head > self.head {
            (self.head, self.last_progress) = (head, now);
        }
        self.offers.retain(|offer| offer.height > head);
        if now < self.wake_at()? {
            return None;
        }
        let offer = self.offers.remove(self.next_offer()?);
        self.requests.push(offer);
        (self.last_progress, self.last_request) = (now, now);
        Some(offer.peer)
    }

    pub fn wake_at(&self) -> Option<Time> {
        let next = self.offers[self.next_offer()?];
        // A member never waits for a stranger.
        let must_wait = self.requests.iter().any(|open| open.is_member || !next.is_member);
        let due = self.last_progress.after_ms(STALL_MS).min(self.last_request.after_ms(TURN_MS));
        Some(if must_wait { due } else { self.last_request })
    }

    fn next_offer(&self) -> Option<usize> {
        let validators = self.requests.iter().filter(|open| open.is_validator).count();
        let may_ask = |offer: &Offer| {
            let allows =
                |open: &Offer| open.peer != offer.peer && (open.is_member || offer.is_member);
            let is_reserved = offer.is_validator && validators < self.reserved;
            (is_reserved || self.requests.len() < MAX_REQUESTS) && self.requests.iter().all(allows)
        };
        self.offers.iter().position(may_ask)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_member_is_asked_and_the_next_one_only_after_silence_or_failure() {
        let (mut fetcher, peer) = (Fetcher::default(), |n| PublicKey([n; 32]));
        (100..200).for_each(|n| fetcher.hear(peer(n), Height(u64::MAX), false));
        (1..=4).for_each(|n| fetcher.hear(peer(n), Height(1), true));
        assert_eq!(fetcher.poll(Time(0), Height(0)), Some(peer(1)));
        fetcher.finish(peer(1));
        assert_eq!(fetcher.poll(Time(0), Height(0)), Some(peer(2)));
        assert_eq!(fetcher.poll(Time(499), Height(0)), None);
        assert_eq!(fetcher.wake_at(), Some(Time(500)));
        assert_eq!(fetcher.poll(Time(500), Height(0)), Some(peer(3)));
        (2..=3).for_each(|n| fetcher.finish(peer(n)));
        assert_eq!(fetcher.poll(Time(600), Height(1)), Some(peer(100)));
        assert_eq!(fetcher.poll(Time(9_000), Height(1)), None, "one stranger at a time");
        assert_eq!(fetcher.wake_at(), None);
        fetcher.hear(peer(1), Height(3), true);
        assert_eq!(fetcher.poll(Time(9_001), Height(2)), Some(peer(1)), "despite the stranger");
    }

    #[test]
    fn a_peer_that_sends_blocks_slowly_has_only_one_turn_alone() {
        let (mut fetcher, peer) = (Fetcher::default(), |n| PublicKey([n; 32]));
        (1..=2).for_each(|n| fetcher.hear(peer(n), Height(1_000), true));
        let asked = (0..100).filter_map(|n| Some((n, fetcher.poll(Time(100 * n), Height(n))?)));
        assert_eq!(asked.collect::<Vec<_>>(), [(0, peer(1)), (50, peer(2))]);
    }

    #[test]
    fn slow_members_and_a_slow_validator_leave_room_for_another_validator() {
        let (mut fetcher, peer) = (Fetcher::default(), |n| PublicKey([n; 32]));
        let ask = |fetcher: &mut Fetcher, n| fetcher.poll(Time(n * TURN_MS), Height(n));
        (1..100).for_each(|n| fetcher.hear(peer(n), Height(1_000), true));
        assert_eq!((0..9).filter_map(|n| ask(&mut fetcher, n)).count(), MAX_REQUESTS);
        (1..100).for_each(|n| fetcher.hear(peer(n), Height(1_000), true));
        (101..=104).for_each(|n| fetcher.hear_validator(peer(n), Height(1_000), 4));
        let asked = [9, 10, 11].map(|n| ask(&mut fetcher, n));
        assert_eq!(asked, [Some(peer(101)), Some(peer(102)), None]);
    }
}
