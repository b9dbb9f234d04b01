//! Tests of bitswap, also with peers that misbehave.

mod fetching;
mod serving;
mod wire;

use super::{
    message::{Entry, Kind, Message, Payload, read_body, read_length, write},
    name::Name,
    *,
};
use crate::exchange::Serve;
use bytes::Bytes;
use concurrency::lock;
use futures::{StreamExt, future};
use identity::{PublicKey, SecretKey};
use objects::{Block, Cid, Codec};
use protocol::{
    Time,
    port::{Blobs, Clock, Events, Incoming, Stream, Streams},
};
use sim::{
    blobs::{MemoryBlobs, blob},
    clock::ManualClock,
    streams::{Mesh, MeshNode},
};
use std::sync::{Arc, Mutex};

fn key(seed: u8) -> PublicKey {
    SecretKey::from_seed([seed; 32]).public()
}

/// Refuses to serve the listed blobs.
#[derive(Default)]
struct BlockList(Mutex<Vec<Cid>>);

impl Serve for BlockList {
    fn may_serve(&self, _: PublicKey, cid: &Cid) -> bool {
        !lock(&self.0).contains(cid)
    }
}

/// A node with bitswap.
struct Node {
    bitswap: Bitswap,
    blobs: MemoryBlobs,
    clock: ManualClock,
    gate: Arc<BlockList>,
    service: Server,
}

fn node(mesh: &Mesh, seed: u8, config: Config) -> Node {
    let (blobs, clock, gate) =
        (MemoryBlobs::new(), ManualClock::at(Time(1_000_000)), Arc::new(BlockList::default()));
    let started = start(
        Arc::new(blobs.clone()),
        mesh.node(key(seed)),
        Arc::new(clock.clone()),
        gate.clone(),
        config,
    );
    let (bitswap, service) = started.expect("the protocol is free");
    Node { bitswap, blobs, clock, gate, service }
}

impl Node {
    async fn store(&self, blobs: &[(Cid, Bytes)]) {
        self.blobs.put(blobs.to_vec()).await.expect("memory takes it");
    }

    async fn has(&self, cid: Cid) -> bool {
        self.blobs.has(vec![cid]).await.expect("memory answers")[0]
    }
}

/// A peer that sends what the test says.
struct ScriptedPeer {
    node: Arc<MeshNode>,
    incoming: Events<Incoming>,
    stream: Option<Stream>,
}

impl ScriptedPeer {
    fn new(mesh: &Mesh, seed: u8) -> Self {
        Self::with_protocol(mesh, seed, PROTOCOL)
    }

    fn with_protocol(mesh: &Mesh, seed: u8, protocol: Protocol) -> Self {
        let node = mesh.node(key(seed));
        let incoming = node.accept(protocol).expect("the protocol is free");
        Self { node, incoming, stream: None }
    }

    async fn send(&self, to: u8, message: &Message) {
        let mut stream = self.node.open(key(to), PROTOCOL).await.expect("a stream");
        write(&mut stream, &message.encode()).await.expect("it is open");
    }

    /// The next message, on any stream.
    async fn receive(&mut self) -> Message {
        loop {
            if let Some(stream) = &mut self.stream {
                if let Some(length) = read_length(stream).await.expect("a message") {
                    let body = read_body(stream, length, || {}).await.expect("all of it");
                    return Message::decode(body).expect("well formed");
                }
                self.stream = None;
            }
            self.stream = Some(self.incoming.next().await.expect("a stream").stream);
        }
    }
}

fn want(cid: &Cid, kind: Kind) -> Entry {
    let name = Name::of(cid);
    Entry { name, priority: 1, cancel: false, kind, send_dont_have: true }
}

fn wants(entries: impl IntoIterator<Item = Entry>) -> Message {
    Message { wants: entries.into_iter().collect(), ..Message::default() }
}

fn payload((cid, bytes): &(Cid, Bytes)) -> Payload {
    Payload { prefix: Name::of(cid).prefix().into(), data: bytes.clone() }
}
