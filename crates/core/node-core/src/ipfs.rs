//! Exchanges blocks with IPFS peers, which belong to no polity.
//!
//! This is off unless the node's owner enables it. When it is on, an IPFS peer gets the same blocks
//! as a member: everything that this node stores, except outputs before their reveal.

use crate::TaskSet;
use bytes::Bytes;
use identity::PublicKey;
use network::{Address, DhtNetwork, Network};
use objects::Cid;
use protocol::port::{Clock, ProvideError, Providers};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use storage::{
    Store, bitswap,
    exchange::{FetchError, Serve},
};

/// Settings for IPFS peers. Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether IPFS peers may connect and are served. Default: false.
    pub enabled: bool,
    /// The hash table (DHT) in which this node finds providers of content and announces its own
    /// content: that of IPFS for private networks (lan), that of public IPFS (public), the polity's
    /// own (own), or none (off).
    /// Default: lan.
    pub dht: DhtNetwork,
    /// IPFS peers that are asked for content that no member has, beside those that are connected.
    /// Default: none.
    pub peers: Vec<Address>,
    /// Settings of the block exchange protocol.
    pub bitswap: bitswap::Config,
    /// The HTTP gateway, which serves content to every client that reaches its address.
    pub gateway: gateway::ipfs::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: false,
            dht: DhtNetwork::Lan,
            peers: Vec::new(),
            bitswap: bitswap::Config::default(),
            gateway: gateway::ipfs::Config::default(),
        }
    }
}

impl Config {
    /// The hash table that this node takes part in.
    pub fn table(&self) -> DhtNetwork {
        if self.enabled { self.dht } else { DhtNetwork::Off }
    }
}

/// A client for IPFS peers.
#[derive(Clone, Debug)]
pub struct Ipfs {
    /// Fetches objects and whole graphs from given peers.
    pub(crate) bitswap: bitswap::Bitswap,
    /// Connects to peers that were given by address ([`Network::know_guest`]).
    pub network: Network,
    peers: Vec<PublicKey>,
}

impl Ipfs {
    /// Starts to serve IPFS peers if the settings enable it.
    ///
    /// # Errors
    /// If the network is closed.
    pub fn start(
        config: &Config,
        steady: Arc<dyn Clock>,
        store: &Store,
        network: &Network,
        gate: Arc<dyn Serve>,
        tasks: &mut TaskSet,
    ) -> anyhow::Result<Option<Self>> {
        if !config.enabled {
            return Ok(None);
        }
        let (bitswap, service) = bitswap::start(
            Arc::new(store.with_access(storage::Access::HotOnly)),
            Arc::new(network.clone()),
            steady,
            gate,
            config.bitswap.clone(),
        )?;
        tasks.spawn("bitswap", async move { Ok(service.ended().await?) });
        for peer in &config.peers {
            network.know_guest(peer)?;
        }
        let peers = config.peers.iter().map(|address| address.peer).collect();
        Ok(Some(Self { bitswap, network: network.clone(), peers }))
    }

    /// Fetches a block into the store: from the configured and connected IPFS peers, else from
    /// peers that provide it according to the hash table.
    ///
    /// # Errors
    /// As [`bitswap::Bitswap::fetch`].
    pub async fn fetch(&self, cid: Cid) -> Result<Bytes, FetchError> {
        let mut known = self.peers.clone();
        known.extend(self.network.guests());
        let fetched = self.bitswap.fetch(cid, &known).await;
        let Err(FetchError::NotFound { .. }) = &fetched else { return fetched };
        let mut providers = self.network.find(cid).await;
        providers.retain(|peer| !known.contains(peer));
        if providers.is_empty() { fetched } else { self.bitswap.fetch(cid, &providers).await }
    }

    /// Registers the addresses of peers, so that they can be asked.
    ///
    /// # Errors
    /// [`network::Error::Address`] for a text that is not the address of a peer.
    pub fn know(&self, addresses: &[String]) -> Result<Vec<PublicKey>, network::Error> {
        let parsed: Result<Vec<Address>, _> = addresses.iter().map(|text| text.parse()).collect();
        let know = |address: Address| self.network.know_guest(&address).map(|()| address.peer);
        parsed?.into_iter().map(know).collect()
    }

    /// Fetches the blocks that the store lacks, and the blocks below them if `extent` says so. This
    /// takes one session with the known peers, and a second one with the providers in the hash
    /// table if the first one did not find everything.
    ///
    /// # Errors
    /// As [`bitswap::Bitswap::fetch_all`].
    pub async fn fetch_all(
        &self,
        roots: &[Cid],
        extent: bitswap::Extent,
        mut report: impl FnMut(u64, u64) + Send,
    ) -> Result<(), FetchError> {
        let mut known = self.peers.clone();
        known.extend(self.network.guests());
        let fetched = self.bitswap.fetch_all(roots, &known, extent, &mut report).await;
        let Err(FetchError::NotFound { cid, .. }) = &fetched else { return fetched.map(drop) };
        let mut providers = self.network.find(*cid).await;
        if let Some(root) = roots.first().filter(|root| providers.is_empty() && *root != cid) {
            // A node that has a whole object announces only its root.
            providers = self.network.find(*root).await;
        }
        providers.retain(|peer| !known.contains(peer));
        if providers.is_empty() {
            return fetched.map(drop);
        }
        providers.extend(known);
        self.bitswap.fetch_all(roots, &providers, extent, &mut report).await.map(drop)
    }

    /// Announces in the hash table that this node has an object, with everything below it.
    pub async fn announce(&self, root: Cid) {
        match self.network.provide(root).await {
            Ok(()) | Err(ProvideError::Off) => {}
            Err(error) => {
                tracing::warn!(
                    %root, %error,
                    "this object could not be announced to IPFS"
                )
            }
        }
    }

    /// Ends the announcement of an object.
    pub fn withdraw(&self, root: Cid) {
        self.network.withdraw(root);
    }
}
