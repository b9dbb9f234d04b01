//! Tests of the blob exchange, also with peers that misbehave.

mod fetching;
mod large_files;
mod passing_on;
mod serving;
mod silent_peers;

use super::*;
use bytes::Bytes;
use futures::future;
use identity::{PublicKey, SecretKey};
use objects::Cid;
use protocol::{
    Time,
    port::{Answer, BlobError, Blobs, Streams},
};
use sim::{
    blobs::{MemoryBlobs, blob},
    streams::{Mesh, MeshNode},
};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

fn key(seed: u8) -> PublicKey {
    SecretKey::from_seed([seed; 32]).public()
}

/// A stopped clock. Once `is_over` is set, every wait ends at once.
#[derive(Default)]
struct TestClock {
    is_over: AtomicBool,
}

impl Clock for TestClock {
    fn now(&self) -> Time {
        Time(0)
    }

    fn until(&self, _: Time) -> Answer<'static, ()> {
        if self.is_over.load(Ordering::Relaxed) {
            Box::pin(future::ready(()))
        } else {
            Box::pin(future::pending())
        }
    }
}

/// A node that serves its blobs to every peer.
struct Node {
    streams: Arc<MeshNode>,
    blobs: MemoryBlobs,
    _server: Server,
}

fn node(mesh: &Mesh, seed: u8, config: Config) -> Node {
    let (streams, blobs) = (mesh.node(key(seed)), MemoryBlobs::new());
    let anyone = |_: PublicKey, _: &Cid| true;
    let server = serve(
        Arc::new(blobs.clone()),
        streams.clone(),
        Arc::new(TestClock::default()),
        Arc::new(anyone),
        config,
    );
    Node { streams, blobs, _server: server.expect("the protocol is free") }
}

impl Node {
    fn fetcher(&self, config: Config) -> Fetcher {
        let clock = Arc::new(TestClock::default());
        Fetcher::new(Arc::new(self.blobs.clone()), self.streams.clone(), clock, config)
    }

    async fn has(&self, cid: Cid) -> bool {
        self.blobs.has(vec![cid]).await.expect("memory answers")[0]
    }
}

/// A store that gives an empty answer to each request for several blobs. A caller that asks again
/// and again gets an error in the end.
#[derive(Default)]
pub(crate) struct EmptyAnswers {
    blobs: MemoryBlobs,
    requests: AtomicUsize,
}

impl Blobs for EmptyAnswers {
    fn put(&self, blobs: Vec<(Cid, Bytes)>) -> Answer<'static, Result<(), BlobError>> {
        self.blobs.put(blobs)
    }

    fn get(&self, cid: Cid) -> Answer<'static, Result<Option<Bytes>, BlobError>> {
        self.blobs.get(cid)
    }

    fn get_some(
        &self,
        _: Vec<Cid>,
        _: usize,
    ) -> Answer<'static, Result<Vec<Option<Bytes>>, BlobError>> {
        let is_endless = self.requests.fetch_add(1, Ordering::Relaxed) == 1_000;
        let endless = || Err(BlobError::Io("the caller asks without end".into()));
        Box::pin(future::ready(if is_endless { endless() } else { Ok(Vec::new()) }))
    }

    fn has(&self, cids: Vec<Cid>) -> Answer<'static, Result<Vec<bool>, BlobError>> {
        self.blobs.has(cids)
    }
}
