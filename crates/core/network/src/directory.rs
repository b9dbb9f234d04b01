//! The addresses of all members, as each one has signed them. Every node has a copy.

use crate::{address::MAX_ADDRESSES, rate_limiter::RateLimiter};
use bytes::Bytes;
use identity::{NetworkId, PublicKey, SecretKey, Sign, Signed};
use protocol::port::Offence;
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Maximum length of one address, in bytes.
const MAX_ADDRESS_BYTES: usize = 256;
/// Bytes of the checksum of all records whose keys begin with the same byte.
const CHECKSUM_BYTES: usize = 4;
/// Maximum number of records that wait for the admission of their nodes.
const MAX_UNLISTED: usize = 1_024;
/// Records of such nodes that this node verifies each second.
const UNLISTED_PER_S: u32 = 100;
/// Records that all strangers together get in answer to summaries: each second, and at once.
const STRANGER_RECORDS_PER_S: u32 = 10_000;
const STRANGER_BURST: u32 = 100_000;
/// New records of one member that this node takes at once, and the pause between further ones.
const AUTHOR_BURST: u32 = 32;
const AUTHOR_PAUSE: Duration = Duration::from_secs(10);
/// Keeps two processes with the same key from outbidding each other all the time.
const OUTBID_PAUSE: Duration = Duration::from_secs(10);

/// Where a node listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Addresses {
    /// Grows with each start of the node.
    pub(crate) run: u64,
    /// Grows with each change within a run.
    revision: u64,
    /// Multiaddr texts.
    pub(crate) at: Vec<String>,
}

impl Sign for Addresses {
    const DOMAIN: &'static str = "addresses";
}

pub(crate) type Record = Arc<Signed<Addresses>>;

fn version(record: &Record) -> (u64, u64) {
    (record.payload.run, record.payload.revision)
}

pub(crate) struct Directory {
    key: SecretKey,
    network: NetworkId,
    own: Record,
    may_outbid_at: Instant,
    /// The records of other members. The roster bounds their number.
    listed: HashMap<PublicKey, Record>,
    author_rates: HashMap<PublicKey, RateLimiter>,
    /// A record may arrive before the block that admits its node. Until then it goes no further.
    unlisted: HashMap<PublicKey, Record>,
    unlisted_rate: RateLimiter,
    stranger_rate: RateLimiter,
    /// The nodes whose records are to be passed on, each with the peers that have it already.
    changes: HashMap<PublicKey, Vec<PublicKey>>,
}

impl Directory {
    pub(crate) fn new(key: SecretKey, network: NetworkId, run: u64, now: Instant) -> Self {
        let own = Signed::new(Addresses { run, revision: 0, at: Vec::new() }, network, &key);
        Self {
            key,
            network,
            own: Arc::new(own),
            may_outbid_at: now,
            listed: HashMap::new(),
            author_rates: HashMap::new(),
            unlisted: HashMap::new(),
            unlisted_rate: RateLimiter::new(UNLISTED_PER_S, MAX_UNLISTED as u32, now),
            stranger_rate: RateLimiter::new(STRANGER_RECORDS_PER_S, STRANGER_BURST, now),
            changes: HashMap::new(),
        }
    }

    pub(crate) fn run(&self) -> u64 {
        self.own.payload.run
    }

    pub(crate) fn lists(&self, peer: &PublicKey) -> bool {
        self.listed.contains_key(peer)
    }

    /// Sets the addresses of this node.
    pub(crate) fn announce(&mut self, mut at: Vec<String>) {
        at.retain(|text| text.len() <= MAX_ADDRESS_BYTES);
        if at != self.own.payload.at {
            self.sign(self.run(), at);
        }
    }

    fn sign(&mut self, run: u64, at: Vec<String>) {
        let addresses = Addresses { run, revision: self.own.payload.revision + 1, at };
        self.own = Arc::new(Signed::new(addresses, self.network, &self.key));
        self.changes.insert(self.own.by, Vec::new());
    }

    /// Adds a record that `sender` has passed on. Returns whether it is a new one of a member.
    pub(crate) fn add(
        &mut self,
        record: &Record,
        sender: PublicKey,
        is_member: impl Fn(&PublicKey) -> bool,
        now: Instant,
    ) -> Result<bool, Offence> {
        let node = record.by;
        let known = self.get(&node).or(self.unlisted.get(&node)).map(version);
        if known == Some(version(record))
            && let Some(holders) = self.changes.get_mut(&node)
            && !holders.contains(&sender)
        {
            holders.push(sender);
        }
        if known >= Some(version(record)) {
            return Ok(false);
        }
        if node == self.own.by {
            // The clock has gone back since an earlier run.
            if now >= self.may_outbid_at {
                self.check(record)?;
                self.may_outbid_at = now + OUTBID_PAUSE;
                self.sign(record.payload.run.saturating_add(1), self.own.payload.at.clone());
            }
        } else if is_member(&node) {
            if self.author_rates.get(&node).is_some_and(|rate| !rate.allows(now)) {
                // A later comparison of summaries brings the newest record.
                return Ok(false);
            }
            // A forgery must not use up the rate of its victim.
            self.check(record)?;
            let new = || RateLimiter::with_interval(AUTHOR_PAUSE, AUTHOR_BURST, now);
            self.author_rates.entry(node).or_insert_with(new).take(now);
            self.unlisted.remove(&node);
            self.listed.insert(node, record.clone());
            self.changes.insert(node, vec![sender]);
            return Ok(true);
        } else if self.unlisted_rate.ready() <= now {
            self.unlisted_rate.take(now);
            self.check(record)?;
            if self.unlisted.len() >= MAX_UNLISTED {
                // The next comparison of summaries brings back those that matter.
                self.unlisted.clear();
            }
            self.unlisted.insert(node, record.clone());
        }
        Ok(false)
    }

    fn check(&self, record: &Record) -> Result<(), Offence> {
        let at = &record.payload.at;
        if at.len() > MAX_ADDRESSES || at.iter().any(|text| text.len() > MAX_ADDRESS_BYTES) {
            return Err(Offence::Oversized);
        }
        record.check(self.network).map_err(|_| Offence::BadSignature)
    }

    fn get(&self, node: &PublicKey) -> Option<&Record> {
        if *node == self.own.by { Some(&self.own) } else { self.listed.get(node) }
    }

    /// Applies a change of the members, and returns the records of new ones.
    pub(crate) fn set_members(&mut self, is_member: impl Fn(&PublicKey) -> bool) -> Vec<Record> {
        self.listed.retain(|node, _| is_member(node));
        self.author_rates.retain(|node, _| is_member(node));
        let mut admitted = Vec::new();
        for (node, record) in self.unlisted.extract_if(|node, _| is_member(node)) {
            self.listed.insert(node, record.clone());
            self.changes.insert(node, Vec::new());
            admitted.push(record);
        }
        admitted
    }

    /// The records that changed since the last call, each with the peers that have it already.
    pub(crate) fn take_changes(&mut self) -> Vec<(Record, Vec<PublicKey>)> {
        let changes = std::mem::take(&mut self.changes).into_iter();
        changes.filter_map(|(node, holders)| Some((self.get(&node)?.clone(), holders))).collect()
    }

    /// A checksum for each first byte of a key.
    pub(crate) fn summary(&self) -> Bytes {
        let mut sums = [[0; CHECKSUM_BYTES]; 256];
        for record in self.records() {
            for (sum, byte) in sums[usize::from(record.by.0[0])].iter_mut().zip(record.signature.0)
            {
                *sum ^= byte;
            }
        }
        Bytes::copy_from_slice(sums.as_flattened())
    }

    /// The records that a peer with this summary may lack.
    pub(crate) fn missing_from(&self, summary: &[u8]) -> Vec<Record> {
        let own = self.summary();
        let differs = |record: &&Record| {
            let start = usize::from(record.by.0[0]) * CHECKSUM_BYTES;
            own.get(start..start + CHECKSUM_BYTES) != summary.get(start..start + CHECKSUM_BYTES)
        };
        self.records().filter(differs).cloned().collect()
    }

    /// As [`Self::missing_from`], or nothing while strangers have used up their common rate.
    pub(crate) fn missing_from_stranger(&mut self, summary: &[u8], now: Instant) -> Vec<Record> {
        if now < self.stranger_rate.ready() {
            return Vec::new();
        }
        let records = self.missing_from(summary);
        records.iter().for_each(|_| self.stranger_rate.take(now));
        records
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        std::iter::once(&self.own).chain(self.listed.values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(n: u8, run: u64) -> Directory {
        let network = NetworkId(identity::Digest([1; 32]));
        Directory::new(SecretKey::from_seed([n; 32]), network, run, Instant::now())
    }

    /// Sends what `to` lacks, and returns the number of new records of members.
    fn send(from: &Directory, to: &mut Directory, is_member: bool) -> usize {
        let records = from.missing_from(&to.summary());
        let add = |it: &&Record| to.add(it, from.own.by, |_| is_member, Instant::now()).unwrap();
        records.iter().filter(add).count()
    }

    #[test]
    fn a_record_is_passed_on_only_after_the_admission_of_its_node() {
        let (mut member, newcomer) = (directory(1, 1), directory(2, 1));
        assert_eq!(send(&newcomer, &mut member, false), 0);
        assert!(member.take_changes().is_empty());
        assert_eq!(member.set_members(|_| true).len(), 1);
        assert_eq!(member.take_changes().len(), 1);
        assert!(newcomer.missing_from(&member.summary()).is_empty());
    }

    #[test]
    fn a_node_whose_clock_went_back_replaces_its_earlier_record() {
        let (mut other, mut restarted) = (directory(1, 1), directory(2, 5));
        assert_eq!(send(&directory(2, 9), &mut other, true), 1);
        assert_eq!(send(&restarted, &mut other, true), 0);
        send(&other, &mut restarted, true);
        assert_eq!(send(&restarted, &mut other, true), 1);
    }

    #[test]
    fn an_altered_record_is_refused() {
        let mut record = directory(2, 1).own;
        Arc::make_mut(&mut record).payload.at.push("/ip4/127.0.0.1/tcp/1".into());
        let added = directory(1, 1).add(&record, record.by, |_| true, Instant::now());
        assert_eq!(added, Err(Offence::BadSignature));
    }

    #[test]
    fn answers_to_strangers_share_one_rate() {
        let now = Instant::now();
        let mut directory = directory(1, 1);
        directory.stranger_rate = RateLimiter::new(1, 2, now);
        let times = [now, now, now, now + Duration::from_secs(1)];
        assert_eq!(times.map(|at| directory.missing_from_stranger(&[], at).len()), [1, 1, 0, 1]);
    }

    #[test]
    fn each_member_has_its_own_rate_of_records() {
        let (mut ours, now) = (directory(1, 1), Instant::now());
        let mut add = |n, run, at| {
            let record = directory(n, run).own;
            ours.add(&record, record.by, |_| true, at).unwrap()
        };
        assert_eq!((1..=50).filter(|run| add(2, *run, now)).count(), AUTHOR_BURST as usize);
        assert!(add(3, 1, now));
        assert_eq!([50, 51].map(|run| add(2, run, now + AUTHOR_PAUSE)), [true, false]);
    }
}
