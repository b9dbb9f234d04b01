//! Complete validators in one process, with streams in memory.
#![allow(dead_code, unreachable_pub)]

pub mod chain;

use chain::{Chain, Ledger, keys, settings, tx};
use consensus::{Config, Error, Event, Handle, Journal, Settings, start};
use futures::future::join_all;
use identity::{Digest, SecretKey};
use protocol::HashedTx;
use sim::streams::Mesh;
use std::{path::PathBuf, sync::Arc, time::Duration};
use tempfile::TempDir;
use tokio::{sync::mpsc, time::timeout};

/// Timeout for every condition. No test asserts anything about speed.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Waits for a condition, up to the timeout.
pub async fn within_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    match timeout(TIMEOUT, future).await {
        Ok(value) => value,
        Err(_) => panic!("it never happened: {what}"),
    }
}

/// Validators with their directories and ledgers. Each may be running or stopped.
pub struct Network {
    pub mesh: Mesh,
    pub keys: Vec<SecretKey>,
    pub settings: Settings,
    pub config: Config,
    pub chains: Vec<Arc<Chain>>,
    pub handles: Vec<Option<Handle>>,
    pub events: Vec<Option<mpsc::Receiver<Event>>>,
    dir: TempDir,
}

impl Network {
    /// Validators that do not run yet.
    pub fn new(count: usize) -> Self {
        // Logs appear only with RUST_LOG. A second network in the same process uses the first one's
        // subscriber.
        let _ = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_test_writer()
            .try_init();
        let keys = keys(count);
        Self {
            mesh: Mesh::default(),
            settings: settings(count),
            config: Config { threads: 1, ..Config::default() },
            chains: keys.iter().map(|key| Chain::new(key.public())).collect(),
            handles: (0..count).map(|_| None).collect(),
            events: (0..count).map(|_| None).collect(),
            dir: tempfile::tempdir().expect("a directory for the test"),
            keys,
        }
    }

    /// Validators that all run.
    pub fn started(count: usize) -> Self {
        let mut network = Self::new(count);
        for index in 0..count {
            network.start(index);
        }
        network
    }

    pub fn dir(&self, index: usize) -> PathBuf {
        self.dir.path().join(index.to_string())
    }

    pub fn start(&mut self, index: usize) {
        self.try_start(index, false).expect("the validator starts");
    }

    pub fn try_start(&mut self, index: usize, required: bool) -> Result<(), Error> {
        let key = &self.keys[index];
        let journal = Journal { dir: self.dir(index), required };
        let streams = self.mesh.node(key.public());
        let app = Arc::new(Ledger(self.chains[index].clone()));
        let settings = self.settings.clone();
        let (handle, events) = start(self.config.clone(), key, settings, &journal, streams, app)?;
        self.handles[index] = Some(handle);
        self.events[index] = Some(events);
        Ok(())
    }

    /// Shuts one validator down while it cannot reach the others.
    pub async fn stop(&mut self, index: usize) {
        let handle = self.handles[index].take().expect("it runs");
        let stopped = self.keys[index].public();
        let others = self.keys.iter().map(|key| key.public()).filter(|key| *key != stopped);
        let others: Vec<_> = others.collect();
        others.iter().for_each(|other| self.mesh.cut(stopped, *other));
        handle.shutdown().await.expect("it had not failed");
        others.iter().for_each(|other| self.mesh.heal(stopped, *other));
        self.mesh.remove(stopped);
    }

    pub fn submit(&self, index: usize, number: u64) -> Digest {
        let tx = tx(number);
        let handle = self.handles[index].as_ref().expect("it runs");
        let (tx, runtime) = (HashedTx::new(tx), tokio::runtime::Handle::current());
        let digest = tx.digest();
        let taken = tokio::task::block_in_place(|| runtime.block_on(handle.submit(tx)));
        taken.expect("there is room");
        digest
    }

    /// Waits until these validators have this transaction.
    pub async fn wait_for_all(&self, indexes: &[usize], digest: Digest) {
        within_timeout(
            "a transaction is final",
            join_all(indexes.iter().map(|&p| self.chains[p].wait_for_tx(digest))),
        )
        .await;
    }

    /// Stops all validators and checks that they have the same blocks.
    pub async fn stop_all_and_check(mut self) -> Self {
        for index in 0..self.handles.len() {
            if self.handles[index].is_some() {
                self.stop(index).await;
            }
        }
        self.assert_one_chain();
        self
    }

    pub fn assert_one_chain(&self) {
        let chains: Vec<_> = self.chains.iter().map(|chain| chain.blocks()).collect();
        let longest = chains.iter().max_by_key(|chain| chain.len()).expect("validators");
        for chain in &chains {
            for (ours, theirs) in chain.iter().zip(longest) {
                assert_eq!(ours.block.header, theirs.block.header);
            }
        }
    }

    /// Checks every certificate of one chain. Returns their number.
    pub fn assert_certified(&self, index: usize) -> usize {
        let mut certified = 0;
        for entry in self.chains[index].blocks() {
            let Some(certificate) = entry.certificate else { continue };
            assert_eq!(certificate.payload, entry.block.header.digest());
            certificate
                .verify(self.settings.network, &self.settings.validators)
                .expect("the certificate holds");
            certified += 1;
        }
        certified
    }
}
