//! The parts of a node that its capabilities use.

mod final_tx;
mod presence;
mod programs;
mod revocations;

pub use revocations::grant_has_ended;

use crate::{
    errors::refused_key, fetch::ObjectFetcher, home::Home, restrictions::Restrictions,
    worker::Executor,
};
use api::{ApiError, Code};
use data_dir::DataDir;
use identity::{PublicKey, SecretKey};
use ledger::Refusal;
use network::Network;
use offline::Failure;
use programs::CheckedPrograms;
use std::sync::Arc;
use tokio::sync::watch;

/// Cheap to clone.
#[derive(Clone)]
pub struct NodeContext {
    pub data: DataDir,
    pub home: Home,
    pub objects: ObjectFetcher,
    pub executor: Arc<Executor>,
    /// Streams and gossip. Unlike `home.streams`, it does not reach the further executors of this
    /// process.
    pub network: Network,
    pub restrictions: Restrictions,
    checked_programs: Arc<CheckedPrograms>,
    revocations: watch::Sender<revocations::Pending>,
}

impl NodeContext {
    /// # Errors
    /// If the pending revocations cannot be read.
    pub fn new(
        data: DataDir,
        home: Home,
        objects: ObjectFetcher,
        executor: Arc<Executor>,
        network: Network,
        restrictions: Restrictions,
    ) -> anyhow::Result<Self> {
        let (checked_programs, revocations) = (Arc::default(), revocations::load(&data)?);
        Ok(Self {
            data,
            home,
            objects,
            executor,
            network,
            restrictions,
            checked_programs,
            revocations,
        })
    }

    /// The key of this node.
    pub fn me(&self) -> PublicKey {
        self.home.key.public()
    }

    /// The admitted nodes that are connected, without the executors of this process.
    pub fn peers(&self) -> Vec<PublicKey> {
        let mut peers = self.home.streams.peers();
        peers.retain(|peer| !self.home.is_local(peer) && self.home.chain.admits(peer));
        peers
    }

    /// The owner and its current key, if this machine has the key. Reads it on every call, because
    /// a command can replace it while the node runs.
    pub fn owner_key(&self) -> Result<(PublicKey, SecretKey), ApiError> {
        let key = self.data.owner_key().map_err(|error| {
            ApiError::new(Code::NotAdmitted, error.to_string()).next("see why with: polity doctor")
        })?;
        let key = key.ok_or_else(|| {
            ApiError::new(Code::NotAdmitted, "this machine does not have the owner's key")
                .next(data_dir::owner_key::MISSING_ADVICE)
        })?;
        let owner = self.home.chain.ledger().owner_signing_with(&key.public());
        let owner = owner.map_err(|refusal| match refusal {
            Refusal::ReplacedKey(_) => {
                let Failure { message, next, .. } = data_dir::owner_key::replaced(&self.data);
                ApiError::new(Code::NotAdmitted, message).next(next.unwrap_or_default())
            }
            other => refused_key(other),
        })?;
        Ok((owner, key))
    }
}
