//! The known peers: their addresses, and when to dial each of them.

use crate::{
    Config,
    address::{MAX_ADDRESSES, is_quic, is_relayed},
};
use identity::PublicKey;
use libp2p::Multiaddr;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// How often a peer that others reach is dialled in vain before this node asks a relay for help.
const UNREACHED_FAILURES: u32 = 2;

/// A peer and the addresses where it listens.
pub(crate) type PeerAddresses = (PublicKey, Vec<Multiaddr>);

/// The addresses that the current dial of a peer tries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    /// All QUIC addresses at once.
    Quic,
    /// All other direct addresses.
    Others,
    /// All addresses over relays.
    Relayed,
}

impl Attempt {
    /// In this order, each after the one before it has failed.
    const ALL: [Self; 3] = [Self::Quic, Self::Others, Self::Relayed];

    fn of(address: &Multiaddr) -> Self {
        if is_relayed(address) {
            Self::Relayed
        } else if is_quic(address) {
            Self::Quic
        } else {
            Self::Others
        }
    }
}

struct Entry {
    /// Whether this node requested the peer. Such a peer is never forgotten.
    wanted: bool,
    /// Addresses that this node was given.
    given: Vec<Multiaddr>,
    /// Addresses that the peer itself reported when it was last connected.
    own: Vec<Multiaddr>,
    /// Addresses that other peers reported since then.
    reported: Vec<Multiaddr>,
    /// Whether the peer was connected since this node started.
    was_connected: bool,
    connected: bool,
    /// The version of the book with the last change that other peers should learn.
    version: u64,
    /// The dial that is under way.
    attempt: Option<Attempt>,
    /// How often all addresses failed since the last connection.
    failures: u32,
    next: Instant,
    pause: Duration,
    missing_since: Instant,
}

/// All known peers.
pub(crate) struct AddressBook {
    me: PublicKey,
    capacity: usize,
    interval: Duration,
    longest_pause: Duration,
    forget: Duration,
    version: u64,
    entries: HashMap<PublicKey, Entry>,
}

impl AddressBook {
    pub(crate) fn new(me: PublicKey, config: &Config) -> Self {
        Self {
            me,
            capacity: config.max_known_peers,
            interval: config.dial_interval(),
            longest_pause: Duration::from_millis(config.dial_backoff_max_ms),
            forget: Duration::from_millis(config.forget_ms),
            version: 0,
            entries: HashMap::new(),
        }
    }

    /// Adds addresses of a peer that this node wants to be connected to. Returns false if the book
    /// is full.
    pub(crate) fn know(&mut self, peer: PublicKey, given: Vec<Multiaddr>, now: Instant) -> bool {
        let Some(entry) = self.entry(peer, now) else { return false };
        entry.wanted = true;
        entry.next = now;
        merge(&mut entry.given, given);
        true
    }

    /// Adds a peer that was connected before this node was restarted.
    pub(crate) fn recall(&mut self, peer: PublicKey, own: Vec<Multiaddr>, now: Instant) {
        if let Some(entry) = self.entry(peer, now).filter(|entry| !entry.was_connected) {
            entry.own = own;
        }
    }

    /// Adds addresses that another peer reported. They never replace those of the peer itself.
    pub(crate) fn add_reported(
        &mut self,
        peer: PublicKey,
        addresses: Vec<Multiaddr>,
        now: Instant,
    ) {
        if addresses.is_empty() {
            return;
        }
        if let Some(entry) = self.entry(peer, now)
            && !entry.connected
        {
            let is_new =
                |address| !entry.own.contains(address) && !entry.reported.contains(address);
            if addresses.iter().any(is_new) {
                entry.next = now;
            }
            merge(&mut entry.reported, addresses);
        }
    }

    /// Records that a peer is connected, with its own addresses. Returns true if other peers should
    /// learn of it.
    pub(crate) fn arrived(
        &mut self,
        peer: PublicKey,
        mut own: Vec<Multiaddr>,
        now: Instant,
    ) -> bool {
        let (version, interval) = (self.version + 1, self.interval);
        let Some(entry) = self.entry(peer, now) else { return false };
        // A peer names its addresses in any order.
        own.sort_unstable();
        let changed = !entry.connected || entry.own != own;
        entry.own = own;
        entry.reported.clear();
        entry.was_connected = true;
        entry.connected = true;
        entry.attempt = None;
        entry.failures = 0;
        entry.pause = interval;
        if changed {
            entry.version = version;
            self.version = version;
        }
        changed
    }

    /// Records that a peer is disconnected. It is dialled again at once.
    pub(crate) fn left(&mut self, peer: &PublicKey, now: Instant) {
        let Some(entry) = self.entries.get_mut(peer) else { return };
        entry.connected = false;
        entry.missing_since = now;
        entry.next = now;
        if !entry.wanted && entry.own.is_empty() {
            self.entries.remove(peer);
        }
    }

    /// The peers to dial now, at most `limit`. Peers that this node did not request are included
    /// only if there is `room` for more connections.
    pub(crate) fn due(&self, now: Instant, room: bool, limit: usize) -> Vec<PublicKey> {
        let missing = self.entries.iter().filter(|(_, entry)| {
            !entry.connected
                && entry.attempt.is_none()
                && entry.next <= now
                && (entry.wanted || room)
                && entry.addresses().next().is_some()
        });
        missing.map(|(peer, _)| *peer).take(limit).collect()
    }

    /// Starts a dial and returns the addresses to try; `None` if none is known.
    pub(crate) fn begin(&mut self, peer: &PublicKey) -> Option<Vec<Multiaddr>> {
        self.entries.get_mut(peer)?.attempt_after(None)
    }

    /// Records a failed dial. Returns the addresses to try next, or `None` if the peer has to wait.
    pub(crate) fn failed(&mut self, peer: &PublicKey, now: Instant) -> Option<Vec<Multiaddr>> {
        let (longest, is_lower) = (self.longest_pause, self.me < *peer);
        let entry = self.entries.get_mut(peer)?;
        if let Some(last) = entry.attempt.take()
            && let Some(addresses) = entry.attempt_after(Some(last))
        {
            // If both took the way over a relay at once, both would also begin to make a hole, and
            // two such attempts disturb each other. So the peer with the lower key is first.
            if entry.attempt != Some(Attempt::Relayed) || is_lower || entry.failures > 0 {
                return Some(addresses);
            }
        }
        entry.attempt = None;
        entry.failures = entry.failures.saturating_add(1);
        entry.next = now + entry.pause;
        entry.pause = (entry.pause * 2).min(longest);
        None
    }

    /// Ends a dial, because there is a connection now, made by either side.
    pub(crate) fn connected(&mut self, peer: &PublicKey) {
        if let Some(entry) = self.entries.get_mut(peer) {
            entry.attempt = None;
        }
    }

    /// Whether the peer is being dialled.
    pub(crate) fn is_dialling(&self, peer: &PublicKey) -> bool {
        self.entries.get(peer).is_some_and(|entry| entry.attempt.is_some())
    }

    pub(crate) fn knows(&self, peer: &PublicKey) -> bool {
        self.entries.contains_key(peer)
    }

    /// Whether a known peer was not connected for this long.
    pub(crate) fn has_missing(&self, now: Instant, time: Duration) -> bool {
        self.entries.values().any(|entry| !entry.connected && entry.missing_since + time <= now)
    }

    /// The addresses of the peers that were connected, as they reported them.
    pub(crate) fn reached(&self) -> Vec<PeerAddresses> {
        let reached = self.entries.iter().filter(|(_, entry)| !entry.own.is_empty());
        reached.map(|(peer, entry)| (*peer, entry.own.clone())).collect()
    }

    /// The known addresses of a peer.
    pub(crate) fn addresses_of(&self, peer: &PublicKey) -> Vec<Multiaddr> {
        let entry = self.entries.get(peer);
        entry.map(|entry| entry.addresses().cloned().collect()).unwrap_or_default()
    }

    /// Whether there are peers that others are connected to, and this node was not since it started.
    pub(crate) fn has_unreached(&self) -> bool {
        self.entries.values().any(|entry| {
            !entry.connected
                && !entry.was_connected
                && !entry.reported.is_empty()
                && entry.failures >= UNREACHED_FAILURES
        })
    }

    /// Records that a connection was of no use, because the peer belongs to another network or does
    /// not identify itself.
    pub(crate) fn refused(&mut self, peer: &PublicKey, now: Instant) {
        if let Some(entry) = self.entries.get_mut(peer) {
            entry.attempt = None;
            entry.next = now + self.longest_pause;
        }
    }

    /// Removes peers that this node did not request and that were not connected for a long time.
    pub(crate) fn forget(&mut self, now: Instant) {
        let forget = self.forget;
        self.entries.retain(|_, entry| {
            entry.wanted
                || entry.connected
                || entry.attempt.is_some()
                || now.saturating_duration_since(entry.missing_since) < forget
        });
    }

    /// The version of the book. It grows with every change that other peers should learn.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// The connected peers that have addresses and changed after version `since`.
    pub(crate) fn changes_since(&self, since: u64) -> Vec<PeerAddresses> {
        let changed = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.connected && entry.version > since && !entry.own.is_empty());
        changed.map(|(peer, entry)| (*peer, entry.own.clone())).collect()
    }

    /// The entry of a peer. If the book is full, a new entry replaces the unrequested peer that was
    /// missing for the longest time.
    fn entry(&mut self, peer: PublicKey, now: Instant) -> Option<&mut Entry> {
        if peer == self.me {
            return None;
        }
        if !self.entries.contains_key(&peer) && self.entries.len() >= self.capacity {
            let strangers = self.entries.iter().filter(|(_, e)| !e.wanted && !e.connected);
            let longest_missing = strangers.min_by_key(|(_, e)| e.missing_since)?;
            let longest_missing = *longest_missing.0;
            self.entries.remove(&longest_missing);
        }
        let pause = self.interval;
        Some(self.entries.entry(peer).or_insert_with(|| Entry {
            wanted: false,
            given: Vec::new(),
            own: Vec::new(),
            reported: Vec::new(),
            was_connected: false,
            connected: false,
            version: 0,
            attempt: None,
            failures: 0,
            next: now,
            pause,
            missing_since: now,
        }))
    }
}

impl Entry {
    /// Begins the next attempt for which there are addresses, and returns them.
    fn attempt_after(&mut self, last: Option<Attempt>) -> Option<Vec<Multiaddr>> {
        let skipped = last.map_or(0, |last| last as usize + 1);
        let next = Attempt::ALL.into_iter().skip(skipped).find_map(|attempt| {
            let addresses: Vec<_> = self
                .addresses()
                .filter(|address| Attempt::of(address) == attempt)
                .cloned()
                .collect();
            (!addresses.is_empty()).then_some((attempt, addresses))
        });
        let (attempt, addresses) = next?;
        self.attempt = Some(attempt);
        Some(addresses)
    }

    /// All known addresses, each once.
    fn addresses(&self) -> impl Iterator<Item = &Multiaddr> {
        let own = self.own.iter().filter(|address| !self.given.contains(address));
        let reported = self.reported.iter();
        let reported = reported.filter(|a| !self.given.contains(a) && !self.own.contains(a));
        self.given.iter().chain(own).chain(reported)
    }
}

/// Adds new addresses and drops the oldest ones beyond the limit.
fn merge(kept: &mut Vec<Multiaddr>, new: Vec<Multiaddr>) {
    for address in new {
        if !kept.contains(&address) {
            kept.push(address);
        }
    }
    let surplus = kept.len().saturating_sub(MAX_ADDRESSES);
    kept.drain(..surplus);
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: PublicKey = PublicKey([0; 32]);

    fn peer(n: u8) -> PublicKey {
        PublicKey([n; 32])
    }

    fn at(text: &str) -> Multiaddr {
        text.parse().expect("an address")
    }

    fn tcp(port: u16) -> Multiaddr {
        at(&format!("/ip4/10.0.0.1/tcp/{port}"))
    }

    fn book() -> AddressBook {
        let config = Config {
            max_known_peers: 4,
            dial_interval_ms: 100,
            dial_backoff_max_ms: 300,
            forget_ms: 1_000,
            ..Config::default()
        };
        AddressBook::new(ME, &config)
    }

    #[test]
    fn quic_addresses_are_tried_first() {
        let (mut book, now) = (book(), Instant::now());
        let quic = at("/ip4/10.0.0.1/udp/1/quic-v1");
        book.know(peer(1), vec![tcp(1), quic.clone()], now);
        assert_eq!(book.begin(&peer(1)), Some(vec![quic]));
        assert!(book.due(now, true, 9).is_empty(), "a dial is under way");
        assert_eq!(book.failed(&peer(1), now), Some(vec![tcp(1)]));
        assert_eq!(book.failed(&peer(1), now), None);
        assert!(book.due(now, true, 9).is_empty(), "a pause");
        assert_eq!(book.begin(&peer(2)), None);
    }

    #[test]
    fn the_pause_between_dials_doubles_until_the_peer_connects() {
        let (mut book, mut now) = (book(), Instant::now());
        book.know(peer(1), vec![tcp(1)], now);
        for pause_ms in [100, 200, 300, 300] {
            assert_eq!(book.due(now, false, 9), [peer(1)]);
            book.begin(&peer(1));
            book.failed(&peer(1), now);
            assert!(book.due(now + Duration::from_millis(pause_ms - 1), true, 9).is_empty());
            now += Duration::from_millis(pause_ms);
        }
        book.arrived(peer(1), vec![], now);
        assert!(book.due(now, true, 9).is_empty());
        book.left(&peer(1), now);
        assert_eq!(book.due(now, false, 9), [peer(1)]);
        book.failed(&peer(1), now);
        assert_eq!(book.due(now + Duration::from_millis(100), false, 9), [peer(1)]);
    }

    #[test]
    fn reported_addresses_never_replace_a_peers_own() {
        let (mut book, now) = (book(), Instant::now());
        book.add_reported(peer(1), vec![tcp(1)], now);
        book.add_reported(ME, vec![tcp(1)], now);
        assert_eq!(book.due(now, true, 9), [peer(1)]);
        assert!(book.due(now, false, 9).is_empty(), "no room for strangers");
        book.arrived(peer(1), vec![tcp(2)], now);
        book.add_reported(peer(1), vec![tcp(3)], now);
        book.left(&peer(1), now);
        assert_eq!(book.begin(&peer(1)), Some(vec![tcp(2)]));
    }

    #[test]
    fn a_peer_from_before_a_restart_is_unreached_if_others_reach_it() {
        let (mut book, now) = (book(), Instant::now());
        book.recall(peer(1), vec![tcp(1)], now);
        for _ in 0..UNREACHED_FAILURES {
            book.begin(&peer(1));
            book.failed(&peer(1), now);
        }
        assert!(!book.has_unreached(), "the peer may be turned off");
        book.add_reported(peer(1), vec![tcp(1)], now);
        assert!(book.has_unreached());
    }

    #[test]
    fn each_change_is_listed_once() {
        let (mut book, now) = (book(), Instant::now());
        assert!(book.arrived(peer(1), vec![tcp(1)], now));
        assert!(!book.arrived(peer(1), vec![tcp(1)], now), "nothing new");
        let first = book.version();
        assert_eq!(book.changes_since(0), [(peer(1), vec![tcp(1)])]);
        assert!(book.changes_since(first).is_empty());
        assert!(book.arrived(peer(2), vec![tcp(2)], now));
        assert_eq!(book.changes_since(first), [(peer(2), vec![tcp(2)])]);
        book.left(&peer(2), now);
        assert!(book.changes_since(first).is_empty(), "disconnected before the change was listed");
    }

    #[test]
    fn unrequested_peers_are_dropped_first() {
        let (mut book, now) = (book(), Instant::now());
        for n in 1..=3 {
            assert!(book.know(peer(n), vec![tcp(1)], now));
        }
        for n in 4..=9 {
            book.add_reported(peer(n), vec![tcp(1)], now);
        }
        assert_eq!(book.due(now, true, 9).len(), 4);
        assert!(book.know(peer(10), vec![tcp(1)], now));
        assert!(!book.know(peer(11), vec![tcp(1)], now), "full of wanted peers");
        book.forget(now + Duration::from_secs(60));
        assert_eq!(book.due(now, true, 9).len(), 4);
        let mut other = self::book();
        other.add_reported(peer(1), vec![tcp(1)], now);
        other.forget(now + Duration::from_millis(1_000));
        assert!(other.due(now, true, 9).is_empty());
    }

    #[test]
    fn the_addresses_of_one_peer_are_bounded() {
        let (mut book, now) = (book(), Instant::now());
        for port in 1..=40 {
            book.add_reported(peer(1), vec![tcp(port)], now);
        }
        let kept = book.begin(&peer(1)).expect("addresses");
        assert_eq!((kept.len(), kept.last()), (MAX_ADDRESSES, Some(&tcp(40))));
    }
}
