//! Provider records, which name the nodes that have an object, in a distributed hash table
//! (Kademlia, as IPFS specifies it).
//!
//! Source: IPFS specification "IPFS Kademlia DHT". The key of a record is the multihash of the
//! object, whatever its codec. A node stores records for others, up to its limits, until they
//! expire.

use crate::{
    address::{is_private, is_relayed},
    names::Names,
};
use identity::PublicKey;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    kad::{
        self, QueryId, RecordKey,
        store::{self, RecordStore},
    },
};
use objects::Cid;
use protocol::port::ProvideError;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// The protocol of the polity's own table.
const DHT_PROTOCOL: &str = "kad/1.0.0";
/// Bytes of a CID before its multihash: version and codec.
const BEFORE_HASH: usize = 2;
/// Maximum number of searches at the same time.
const MAX_SEARCHES: usize = 64;

/// The distributed hash table that a node takes part in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DhtNetwork {
    #[default]
    Off,
    /// The polity's own table, which only members know.
    Own,
    /// The IPFS table for private networks: `/ipfs/lan/kad/1.0.0`.
    Lan,
    /// The public IPFS table: `/ipfs/kad/1.0.0`.
    Public,
}

/// Settings of provider records. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProviderConfig {
    /// The table to use, set by the program. Default: off.
    #[serde(skip)]
    pub table: DhtNetwork,
    /// Maximum number of objects that this node announces. Default: 4096.
    pub max_provided: usize,
    /// Maximum number of objects of other nodes that are remembered. Default: 65536.
    pub max_records: usize,
    /// Maximum number of providers that are remembered for one object. Default: 20.
    pub max_per_object: usize,
    /// A record of another node expires after this time, in milliseconds. Default: 172800000.
    pub lasts_ms: u64,
    /// Time between two announcements of the same object, in milliseconds. Default: 79200000.
    pub again_ms: u64,
    /// Timeout of a search, in milliseconds. Default: 10000.
    pub search_ms: u64,
    /// Timeout of an announcement, in milliseconds. It has to find the peers whose ids are closest to
    /// the object, and some of them may be silent. Default: 60000.
    pub announce_ms: u64,
}

impl Default for ProviderConfig {
    fn default() -> Self {
        Self {
            table: DhtNetwork::Off,
            max_provided: 4_096,
            max_records: 65_536,
            max_per_object: 20,
            lasts_ms: 48 * 3_600_000,
            again_ms: 22 * 3_600_000,
            search_ms: 10_000,
            announce_ms: 60_000,
        }
    }
}

/// The libp2p behaviour.
pub(crate) type Behaviour = kad::Behaviour<store::MemoryStore>;

/// Creates the behaviour for the configured table, if there is one.
pub(crate) fn behaviour(config: &ProviderConfig, names: &Names, me: PeerId) -> Option<Behaviour> {
    let protocol = match config.table {
        DhtNetwork::Off => return None,
        DhtNetwork::Own => names.own(DHT_PROTOCOL),
        DhtNetwork::Lan => StreamProtocol::new("/ipfs/lan/kad/1.0.0"),
        DhtNetwork::Public => StreamProtocol::new("/ipfs/kad/1.0.0"),
    };
    let ms = |ms: u64| Some(Duration::from_millis(ms));
    let mut settings = kad::Config::new(protocol);
    // The table has one timeout for all. `Searches` ends searches earlier.
    settings.set_query_timeout(Duration::from_millis(config.search_ms.max(config.announce_ms)));
    settings.set_provider_record_ttl(ms(config.lasts_ms));
    settings.set_provider_publication_interval(ms(config.again_ms));
    // This node stores no values of others, and `keep_record` stores their provider records.
    settings.set_record_filtering(kad::StoreInserts::FilterBoth);
    settings.set_caching(kad::Caching::Disabled);
    let bounds = store::MemoryStoreConfig {
        max_records: config.max_records,
        max_value_bytes: 0,
        max_providers_per_key: config.max_per_object,
        // The limit covers the objects of this node and of others.
        max_provided_keys: config.max_records.saturating_add(config.max_provided),
    };
    let store = store::MemoryStore::with_config(me, bounds);
    let mut behaviour = Behaviour::with_config(me, store, settings);
    behaviour.set_mode(Some(mode(config.table, &[])));
    Some(behaviour)
}

/// Whether a node with these external addresses answers questions about the table. In the public one,
/// others must be able to reach it from everywhere.
pub(crate) fn mode(table: DhtNetwork, external: &[&Multiaddr]) -> kad::Mode {
    let reachable = |address: &&Multiaddr| belongs_in(table, address);
    match table {
        DhtNetwork::Public if !external.iter().any(reachable) => kad::Mode::Client,
        _ => kad::Mode::Server,
    }
}

/// Whether an address may be in a table. In the public one, private addresses lead nowhere, and
/// strangers cannot use the relays of members.
pub(crate) fn belongs_in(table: DhtNetwork, address: &Multiaddr) -> bool {
    table != DhtNetwork::Public || !is_private(address) && !is_relayed(address)
}

/// The keys for which this node keeps provider records of others. They have a limit of their own, so
/// that they never take the room for what this node provides.
#[derive(Default)]
pub(crate) struct ForeignKeys {
    all: HashSet<RecordKey>,
    /// When the records of each key expire. The store itself removes them only when a peer asks.
    expiries: VecDeque<(Instant, RecordKey)>,
}

impl ForeignKeys {
    /// Stores a record, unless there are records for `limit` other keys.
    pub(crate) fn store(
        &mut self,
        store: &mut store::MemoryStore,
        record: kad::ProviderRecord,
        limit: usize,
        now: Instant,
    ) -> Result<(), store::Error> {
        while let Some((_, key)) = self.expiries.pop_front_if(|(expires, _)| *expires <= now) {
            match remove_expired(store, &key, now) {
                Some(later) => self.expiries.push_back((later, key)),
                None => {
                    self.all.remove(&key);
                }
            }
        }
        let (key, expires) = (record.key.clone(), record.expires.unwrap_or(now));
        let is_new = !self.all.contains(&key);
        if is_new && self.all.len() >= limit {
            return Err(store::Error::MaxProvidedKeys);
        }
        store.add_provider(record)?;
        if is_new {
            self.all.insert(key.clone());
            self.expiries.push_back((expires, key));
        }
        Ok(())
    }
}

/// Removes the expired records of a key. Returns when the last of the others expires.
fn remove_expired(
    store: &mut store::MemoryStore,
    key: &RecordKey,
    now: Instant,
) -> Option<Instant> {
    let records = store.providers(key);
    for record in records.iter().filter(|record| record.is_expired(now)) {
        store.remove_provider(key, &record.provider);
    }
    records.iter().filter_map(|record| record.expires).filter(|expires| *expires > now).max()
}

/// The key of an object's provider records.
pub(crate) fn key(cid: &Cid) -> RecordKey {
    RecordKey::new(&cid.to_bytes()[BEFORE_HASH..].to_vec())
}

/// A request from the handle to the network's thread.
pub(crate) enum ProviderRequest {
    Provide(Cid, oneshot::Sender<Result<(), ProvideError>>),
    Withdraw(Cid),
    Find(Cid, oneshot::Sender<Vec<PublicKey>>),
}

/// The running searches.
#[derive(Default)]
pub(crate) struct Searches(HashMap<QueryId, Search>);

struct Search {
    until: Instant,
    found: BTreeSet<PublicKey>,
    reply: oneshot::Sender<Vec<PublicKey>>,
}

impl Searches {
    /// Whether another search may begin.
    pub(crate) fn has_room(&self) -> bool {
        self.0.len() < MAX_SEARCHES
    }

    pub(crate) fn begin(
        &mut self,
        id: QueryId,
        until: Instant,
        reply: oneshot::Sender<Vec<PublicKey>>,
    ) {
        self.0.insert(id, Search { until, found: BTreeSet::new(), reply });
    }

    /// The searches whose time is over.
    pub(crate) fn expired(&self, now: Instant) -> Vec<QueryId> {
        let expired = self.0.iter().filter(|(_, search)| search.until <= now);
        expired.map(|(id, _)| *id).collect()
    }

    pub(crate) fn found(&mut self, id: &QueryId, peers: impl Iterator<Item = PublicKey>) {
        if let Some(search) = self.0.get_mut(id) {
            search.found.extend(peers);
        }
    }

    /// Sends the result of a search, unless the caller has stopped waiting.
    pub(crate) fn end(&mut self, id: &QueryId) {
        let Some(search) = self.0.remove(id) else { return };
        if search.reply.send(search.found.into_iter().collect()).is_err() {
            tracing::trace!("the caller of a search has stopped waiting");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Codec, Hash};

    #[test]
    fn the_record_key_does_not_depend_on_the_codec() {
        let raw = key(&Cid::of(Codec::Raw, b"x"));
        assert_eq!(raw, key(&Cid::of(Codec::DagPb, b"x")));
        assert_eq!(raw.as_ref()[..2], [0x12, 32]);
        assert_eq!(raw.as_ref().len(), 34);
        assert_ne!(raw, key(&Cid::with(Hash::Blake3, Codec::Raw, b"x")));
    }

    #[test]
    fn records_of_others_are_bounded_until_they_expire() {
        let (me, other, now) = (PeerId::random(), PeerId::random(), Instant::now());
        let (mut store, mut keys) = (store::MemoryStore::new(me), ForeignKeys::default());
        let later = |seconds| now + Duration::from_secs(seconds);
        let mut keep = |name: u8, seconds, at| {
            let mut record = kad::ProviderRecord::new(vec![name], other, Vec::new());
            record.expires = Some(later(seconds));
            keys.store(&mut store, record, 2, later(at)).is_ok()
        };
        assert!(keep(1, 10, 0) && keep(2, 10, 0));
        assert!(!keep(3, 10, 0), "there are two keys");
        assert!(keep(1, 20, 5), "a known key takes no further room");
        assert!(keep(3, 30, 12), "the record of the second key has expired");
        assert!(!keep(4, 30, 12), "that of the first key was renewed");
        assert!(store.providers(&RecordKey::new(&[2])).is_empty());
        assert_eq!(store.providers(&RecordKey::new(&[1])).len(), 1);
    }

    #[test]
    fn the_public_table_gets_only_addresses_that_lead_here_from_everywhere() {
        let relay = PeerId::random();
        let home: Multiaddr = "/ip4/192.168.1.2/tcp/4870".parse().expect("an address");
        let public: Multiaddr = "/ip4/8.8.8.8/tcp/4870".parse().expect("an address");
        let relayed = format!("/ip4/8.8.8.8/tcp/4870/p2p/{relay}/p2p-circuit");
        let relayed: Multiaddr = relayed.parse().expect("an address");
        let belongs = |table| [&home, &public, &relayed].map(|address| belongs_in(table, address));
        assert_eq!(belongs(DhtNetwork::Public), [false, true, false]);
        assert_eq!(belongs(DhtNetwork::Lan), [true; 3]);
        // A node behind a router only asks.
        assert_eq!(mode(DhtNetwork::Public, &[&home, &relayed]), kad::Mode::Client);
        assert_eq!(mode(DhtNetwork::Public, &[&home, &public]), kad::Mode::Server);
        assert_eq!(mode(DhtNetwork::Own, &[]), kad::Mode::Server);
    }

    #[test]
    fn settings_are_parsed_back_from_their_text() {
        let config = ProviderConfig::default();
        let text = serde_json::to_string(&config).expect("settings have a text");
        assert_eq!(serde_json::from_str::<ProviderConfig>(&text).expect("the same"), config);
    }
}
