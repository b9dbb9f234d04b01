//! The known peers: their addresses, and when to dial each of them.

use crate::{
    Config,
    address::{MAX_ADDRESSES, is_quic, is_relayed},
};
use identity::PublicKey;
use libp2p::Multiaddr;
use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant},
};

/// How often a peer that others reach is dialled without success before this node asks a relay for
/// help.
const UNREACHED_FAILURES: u32 = 2;
/// Ends a dial during which new addresses keep arriving. A peer has four lists of addresses.
const MAX_TRIED: usize = 4 * MAX_ADDRESSES;
/// After the loss of a QUIC connection, one dial in this many tries TCP. Otherwise every second
/// outage would end during such an attempt, and leave the two nodes on TCP.
const DIALS_PER_TCP_DIAL: u32 = 8;
/// How long after its loss a peer may be dialled without pauses.
const FAST_REDIAL_PERIOD: Duration = Duration::from_secs(180);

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
    /// The order for dials on demand. A peer with relays is probably behind a router, and the caller
    /// cannot wait for two timeouts.
    const RELAYS_EARLY: [Self; 3] = [Self::Quic, Self::Relayed, Self::Others];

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

/// A peer that is connected or has an address.
pub(crate) struct Candidate {
    pub(crate) peer: PublicKey,
    pub(crate) is_member: bool,
    pub(crate) is_wanted: bool,
    pub(crate) is_legacy: bool,
    pub(crate) is_connected: bool,
    pub(crate) is_dialling: bool,
    /// Whether the last dial failed, or the peer declined to be a neighbour.
    pub(crate) has_failed: bool,
    /// The end of the pause after that.
    pub(crate) next: Instant,
}

impl Candidate {
    pub(crate) fn is_missing(&self) -> bool {
        !self.is_connected && !self.is_dialling
    }
}

struct Entry {
    /// Whether this node requested the peer. Such a peer is never forgotten.
    wanted: bool,
    /// Whether the peer was a member at the last review. Such a peer is not forgotten either.
    is_member: bool,
    /// Whether the peer had no control stream when it was last connected.
    is_legacy: bool,
    has_declined: bool,
    /// Whether the last connection used QUIC, and fell silent.
    has_lost_quic: bool,
    /// The addresses in the peer's record in the directory.
    signed: Vec<Multiaddr>,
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
    /// The addresses that this dial has tried, and those of them at which another node answered.
    tried: Vec<Multiaddr>,
    wrong: Vec<Multiaddr>,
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
    /// The connected peers without a control stream.
    legacy: HashSet<PublicKey>,
    neighbours: usize,
    /// The number of other members at the last review.
    members: usize,
    reviews: u64,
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
            legacy: HashSet::new(),
            neighbours: config.neighbours,
            members: 0,
            reviews: 0,
        }
    }

    /// Adds addresses of a peer that this node must not forget. Returns false if the book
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

    /// Sets the addresses from a new record of a member, which is worth a dial at once.
    pub(crate) fn set_signed(&mut self, peer: PublicKey, signed: Vec<Multiaddr>, now: Instant) {
        let interval = self.interval;
        let Some(entry) = self.entry(peer, now) else { return };
        entry.signed = signed;
        entry.is_member = true;
        entry.has_declined = false;
        entry.has_lost_quic = false;
        entry.tried.clear();
        (entry.failures, entry.next, entry.pause) = (0, now, interval);
    }

    /// Records whether a connected peer lacks the control stream.
    pub(crate) fn set_legacy(&mut self, peer: PublicKey, is_legacy: bool) {
        if let Some(entry) = self.entries.get_mut(&peer) {
            entry.is_legacy = is_legacy;
        }
        if is_legacy {
            self.legacy.insert(peer);
        } else {
            self.legacy.remove(&peer);
        }
    }

    pub(crate) fn legacy_peers(&self) -> impl Iterator<Item = &PublicKey> {
        self.legacy.iter()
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
        entry.has_lost_quic = false;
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

    /// Records that a peer is disconnected. It may be dialled again at once.
    pub(crate) fn left(&mut self, peer: &PublicKey, now: Instant) {
        self.legacy.remove(peer);
        let Some(entry) = self.entries.get_mut(peer) else { return };
        entry.connected = false;
        entry.missing_since = now;
        entry.next = now;
        if !entry.wanted && entry.addresses().next().is_none() {
            self.entries.remove(peer);
        }
    }

    /// Updates the membership of each peer, forgets strangers that are long gone, and lists the
    /// candidates.
    pub(crate) fn review(
        &mut self,
        now: Instant,
        is_member: impl Fn(&PublicKey) -> bool,
    ) -> Vec<Candidate> {
        for (peer, entry) in &mut self.entries {
            entry.is_member = is_member(peer);
        }
        self.forget(now);
        self.members = self.entries.values().filter(|entry| entry.is_member).count();
        self.reviews += 1;
        let usable =
            self.entries.iter().filter(|(_, it)| it.connected || it.addresses().next().is_some());
        let candidates = usable.map(|(peer, entry)| Candidate {
            peer: *peer,
            is_member: entry.is_member,
            is_wanted: entry.wanted,
            is_legacy: entry.is_legacy,
            is_connected: entry.connected,
            is_dialling: entry.attempt.is_some(),
            has_failed: entry.failures > 0 || entry.has_declined,
            next: entry.next,
        });
        candidates.collect()
    }

    /// The members that have the control stream, and have neither failed a dial nor declined.
    pub(crate) fn promising_members(&self) -> Vec<PublicKey> {
        let promising = self.entries.iter().filter(|(_, entry)| {
            entry.is_member && !entry.is_legacy && entry.failures == 0 && !entry.has_declined
        });
        promising.map(|(peer, _)| *peer).collect()
    }

    /// Whether the last dial of a peer has failed.
    pub(crate) fn has_failed(&self, peer: &PublicKey) -> bool {
        self.entries.get(peer).is_some_and(|entry| !entry.connected && entry.failures > 0)
    }

    /// The addresses over relays in a peer's latest record.
    pub(crate) fn signed_relays(&self, peer: &PublicKey) -> Vec<Multiaddr> {
        let signed = self.entries.get(peer).into_iter().flat_map(|entry| &entry.signed);
        signed.filter(|address| is_relayed(address)).cloned().collect()
    }

    /// The number of reviews. One follows every change of addresses or members.
    pub(crate) fn reviews(&self) -> u64 {
        self.reviews
    }

    /// Whether there are too many members to have all as neighbours.
    pub(crate) fn is_sparse(&self) -> bool {
        self.members > self.neighbours
    }

    /// Whether a peer is missing, and the pause after its last dial is over.
    pub(crate) fn is_due(&self, peer: &PublicKey, now: Instant) -> bool {
        self.entries
            .get(peer)
            .is_some_and(|it| !it.connected && it.attempt.is_none() && it.next <= now)
    }

    pub(crate) fn is_wanted(&self, peer: &PublicKey) -> bool {
        self.entries.get(peer).is_some_and(|entry| entry.wanted)
    }

    /// Whether a peer with relays has failed only once. The connection to its relay may not have been
    /// ready, or this node has let the peer go first.
    pub(crate) fn deserves_retry(&self, peer: &PublicKey) -> bool {
        self.entries.get(peer).is_some_and(|it| it.failures == 1 && it.addresses().any(is_relayed))
    }

    /// Starts a dial and returns the addresses to try; `None` if none is known.
    pub(crate) fn begin(&mut self, peer: &PublicKey) -> Option<Vec<Multiaddr>> {
        let is_sparse = self.is_sparse();
        let entry = self.entries.get_mut(peer)?;
        entry.tried.clear();
        entry.wrong.clear();
        entry.next_attempt(is_sparse)
    }

    /// Records that another node answered at an address, which cut the other attempts short.
    pub(crate) fn misdialled(&mut self, peer: &PublicKey, address: Multiaddr) {
        if let Some(entry) = self.entries.get_mut(peer)
            && entry.tried.contains(&address)
        {
            entry.tried.retain(|tried| Attempt::of(tried) != Attempt::of(&address));
            entry.wrong.push(address);
        }
    }

    /// Records a failed dial. Returns the addresses to try next, or `None` if the peer has to wait.
    pub(crate) fn failed(&mut self, peer: &PublicKey, now: Instant) -> Option<Vec<Multiaddr>> {
        let (longest, is_lower) = (self.longest_pause, self.me < *peer);
        let is_sparse = self.is_sparse();
        let entry = self.entries.get_mut(peer)?;
        if entry.attempt.take().is_some()
            && let Some(addresses) = entry.next_attempt(is_sparse)
        {
            // If both dialled through a relay at once, both would also start hole punching, and two
            // such attempts disturb each other. So the peer with the lower key is first. In a
            // sparse network usually only one of them dials.
            if entry.attempt != Some(Attempt::Relayed)
                || is_lower
                || is_sparse
                || entry.failures > 0
            {
                return Some(addresses);
            }
        }
        entry.attempt = None;
        entry.failures = entry.failures.saturating_add(1);
        // The key takes up to half off the pause, so that nodes that failed together spread out.
        entry.next = now + (entry.pause - entry.pause / 512 * u32::from(self.me.0[0]));
        entry.pause = (entry.pause * 2).min(longest);
        None
    }

    /// Records that a QUIC connection to the peer has fallen silent.
    pub(crate) fn lost_quic(&mut self, peer: &PublicKey) {
        if let Some(entry) = self.entries.get_mut(peer) {
            entry.has_lost_quic = true;
        }
    }

    /// Lets the next dials try TCP, because this machine may be in a network that blocks UDP now.
    pub(crate) fn moved(&mut self) {
        self.entries.values_mut().for_each(|entry| entry.has_lost_quic = false);
    }

    /// Cuts the pause after a failed dial short, if the peer was connected lately.
    pub(crate) fn hurry(&mut self, peer: &PublicKey, now: Instant) {
        if let Some(entry) = self.entries.get_mut(peer)
            && entry.was_connected
            && now < entry.missing_since + FAST_REDIAL_PERIOD
        {
            entry.pause = self.interval;
            entry.next = entry.next.min(now + self.interval);
        }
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

    /// The addresses of peers, as they reported them themselves.
    pub(crate) fn reached(&self) -> Vec<PeerAddresses> {
        let newest = self.entries.iter().map(|(peer, entry)| {
            (*peer, if entry.signed.is_empty() { &entry.own } else { &entry.signed }.clone())
        });
        newest.filter(|(_, addresses)| !addresses.is_empty()).collect()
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
        self.connected(peer);
        self.declined(peer, now);
    }

    /// Records that a peer does not want to be a neighbour now.
    pub(crate) fn declined(&mut self, peer: &PublicKey, now: Instant) {
        if let Some(entry) = self.entries.get_mut(peer) {
            entry.has_declined = true;
            entry.next = now + self.longest_pause;
        }
    }

    /// Removes strangers that this node did not request and that were not connected for a long time.
    fn forget(&mut self, now: Instant) {
        let forget = self.forget;
        self.entries.retain(|_, entry| {
            entry.wanted
                || entry.is_member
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
    /// In a sparse network, a `receiver` that has the directory gets only the older nodes.
    pub(crate) fn changes_since(&self, since: u64, receiver: &PublicKey) -> Vec<PeerAddresses> {
        let entries: Vec<_> = if self.is_sparse() && !self.legacy.contains(receiver) {
            self.legacy.iter().filter_map(|peer| self.entries.get_key_value(peer)).collect()
        } else {
            self.entries.iter().collect()
        };
        let changed = entries
            .into_iter()
            .filter(|(_, entry)| entry.connected && entry.version > since && !entry.own.is_empty());
        changed.map(|(peer, entry)| (*peer, entry.own.clone())).collect()
    }

    /// The entry of a peer. If the book is full, a new entry replaces the unrequested peer that was
    /// missing for the longest time, a stranger if possible.
    fn entry(&mut self, peer: PublicKey, now: Instant) -> Option<&mut Entry> {
        if peer == self.me {
            return None;
        }
        if !self.entries.contains_key(&peer) && self.entries.len() >= self.capacity {
            let strangers = self.entries.iter().filter(|(_, e)| !e.wanted && !e.connected);
            let longest_missing = strangers.min_by_key(|(_, e)| (e.is_member, e.missing_since))?;
            let longest_missing = *longest_missing.0;
            self.entries.remove(&longest_missing);
        }
        let pause = self.interval;
        Some(self.entries.entry(peer).or_insert_with(|| Entry {
            wanted: false,
            is_member: false,
            is_legacy: false,
            has_declined: false,
            has_lost_quic: false,
            signed: Vec::new(),
            tried: Vec::new(),
            wrong: Vec::new(),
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
    /// Begins the next attempt for which there are untried addresses, and returns them.
    fn next_attempt(&mut self, is_sparse: bool) -> Option<Vec<Multiaddr>> {
        if self.tried.len() + self.wrong.len() >= MAX_TRIED {
            return None;
        }
        let order = if is_sparse { Attempt::RELAYS_EARLY } else { Attempt::ALL };
        let skips_tcp = self.has_lost_quic
            && self.failures % DIALS_PER_TCP_DIAL < DIALS_PER_TCP_DIAL - 1
            && self.addresses().any(|address| Attempt::of(address) == Attempt::Quic);
        let is_wanted = |attempt: &Attempt| !skips_tcp || *attempt != Attempt::Others;
        let next = order.into_iter().filter(is_wanted).find_map(|attempt| {
            let addresses: Vec<_> = self
                .addresses()
                .filter(|address| Attempt::of(address) == attempt)
                .filter(|address| !self.tried.contains(address) && !self.wrong.contains(address))
                .cloned()
                .collect();
            (!addresses.is_empty()).then_some((attempt, addresses))
        });
        let (attempt, addresses) = next?;
        self.attempt = Some(attempt);
        self.tried.extend_from_slice(&addresses);
        Some(addresses)
    }

    /// All known addresses, each once.
    fn addresses(&self) -> impl Iterator<Item = &Multiaddr> {
        let own = self.own.iter().filter(|address| !self.given.contains(address));
        let reported = self.reported.iter();
        let reported = reported.filter(|a| !self.given.contains(a) && !self.own.contains(a));
        let others = self.given.iter().chain(own).chain(reported);
        self.signed.iter().chain(others.filter(|address| !self.signed.contains(address)))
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

    fn due(book: &AddressBook, now: Instant) -> Vec<PublicKey> {
        book.entries.keys().filter(|peer| book.is_due(peer, now)).copied().collect()
    }

    #[test]
    fn a_dial_goes_on_without_an_address_that_another_node_has_taken() {
        let (mut book, now) = (book(), Instant::now());
        book.know(peer(1), vec![tcp(1)], now);
        book.set_signed(peer(1), vec![tcp(2)], now);
        assert_eq!(book.begin(&peer(1)), Some(vec![tcp(2), tcp(1)]));
        book.misdialled(&peer(1), tcp(1));
        assert_eq!(book.failed(&peer(1), now), Some(vec![tcp(2)]));
        assert_eq!(book.failed(&peer(1), now), None);
    }

    #[test]
    fn quic_addresses_are_tried_first() {
        let (mut book, now) = (book(), Instant::now());
        let quic = at("/ip4/10.0.0.1/udp/1/quic-v1");
        book.know(peer(1), vec![tcp(1), quic.clone()], now);
        assert_eq!(book.begin(&peer(1)), Some(vec![quic]));
        assert!(due(&book, now).is_empty(), "a dial is under way");
        assert_eq!(book.failed(&peer(1), now), Some(vec![tcp(1)]));
        assert_eq!(book.failed(&peer(1), now), None);
        assert!(due(&book, now).is_empty(), "a pause");
        assert_eq!(book.begin(&peer(2)), None);
    }

    #[test]
    fn the_pause_between_dials_doubles_until_the_peer_connects() {
        let (mut book, mut now) = (book(), Instant::now());
        book.know(peer(1), vec![tcp(1)], now);
        for pause_ms in [100, 200, 300, 300] {
            assert_eq!(due(&book, now), [peer(1)]);
            book.begin(&peer(1));
            book.failed(&peer(1), now);
            assert!(due(&book, now + Duration::from_millis(pause_ms - 1)).is_empty());
            now += Duration::from_millis(pause_ms);
        }
        book.arrived(peer(1), vec![], now);
        assert!(due(&book, now).is_empty());
        book.left(&peer(1), now);
        assert_eq!(due(&book, now), [peer(1)]);
        book.failed(&peer(1), now);
        assert_eq!(due(&book, now + Duration::from_millis(100)), [peer(1)]);
    }

    #[test]
    fn reported_addresses_never_replace_a_peers_own() {
        let (mut book, now) = (book(), Instant::now());
        book.add_reported(peer(1), vec![tcp(1)], now);
        book.add_reported(ME, vec![tcp(1)], now);
        assert_eq!(due(&book, now), [peer(1)]);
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
        assert_eq!(book.changes_since(0, &ME), [(peer(1), vec![tcp(1)])]);
        assert!(book.changes_since(first, &ME).is_empty());
        assert!(book.arrived(peer(2), vec![tcp(2)], now));
        assert_eq!(book.changes_since(first, &ME), [(peer(2), vec![tcp(2)])]);
        book.left(&peer(2), now);
        assert!(
            book.changes_since(first, &ME).is_empty(),
            "disconnected before the change was listed"
        );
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
        assert_eq!(due(&book, now).len(), 4);
        assert!(book.know(peer(10), vec![tcp(1)], now));
        assert!(!book.know(peer(11), vec![tcp(1)], now), "full of wanted peers");
        book.forget(now + Duration::from_secs(60));
        assert_eq!(due(&book, now).len(), 4);
        let mut other = self::book();
        other.add_reported(peer(1), vec![tcp(1)], now);
        other.forget(now + Duration::from_millis(1_000));
        assert!(due(&other, now).is_empty());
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

    #[test]
    fn during_an_outage_dials_follow_each_other_and_rarely_use_tcp() {
        let mut book = book();
        let now = Instant::now();
        let quic = at("/ip4/10.0.0.1/udp/1/quic-v1");
        book.arrived(peer(1), vec![tcp(1), quic.clone()], now);
        book.lost_quic(&peer(1));
        book.left(&peer(1), now);
        for _ in 1..DIALS_PER_TCP_DIAL {
            assert_eq!(book.begin(&peer(1)), Some(vec![quic.clone()]));
            assert_eq!(book.failed(&peer(1), now), None);
            book.hurry(&peer(1), now);
            assert_eq!(due(&book, now + book.interval), [peer(1)]);
        }
        book.begin(&peer(1));
        assert_eq!(book.failed(&peer(1), now), Some(vec![tcp(1)]));
    }
}
