//! The network of one simulated process: after its death, nothing that it left behind can send or
//! receive.

use super::slow::SlowStream;
use crate::watch;
use futures::{FutureExt, StreamExt, TryFutureExt, future};
use identity::PublicKey;
use protocol::port::{
    Answer, Events, Incoming, Offence, PeerEvent, Protocol, Stream, StreamError, Streams,
};
use sim::{Random, streams::MeshNode};
use std::sync::{Arc, Mutex};

/// Streams with random delays that end with their process.
pub(super) struct ProcessStreams {
    pub(super) node: Arc<MeshNode>,
    pub(super) died: watch::Receiver<bool>,
    pub(super) random: Arc<Mutex<Random>>,
}

fn slow(stream: Stream, random: &Mutex<Random>) -> Stream {
    Box::new(SlowStream::new(stream, random.lock().unwrap().fork()))
}

impl Streams for ProcessStreams {
    fn me(&self) -> PublicKey {
        self.node.me()
    }

    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>> {
        if *self.died.borrow() {
            return future::ready(Err(StreamError::Closed)).boxed();
        }
        let random = self.random.clone();
        let opened = self.node.open(peer, protocol);
        opened.map_ok(move |stream| slow(stream, &random)).boxed()
    }

    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError> {
        let random = self.random.clone();
        let accepted = self.node.accept(protocol)?;
        let slowly = move |Incoming { peer, stream }| {
            let stream = slow(stream, &random);
            Incoming { peer, stream }
        };
        Ok(accepted.map(slowly).boxed())
    }

    fn peers(&self) -> Vec<PublicKey> {
        self.node.peers()
    }

    fn events(&self) -> Events<PeerEvent> {
        self.node.events()
    }

    fn know(&self, peer: PublicKey, addresses: Vec<String>) {
        self.node.know(peer, addresses);
    }

    fn penalise(&self, peer: PublicKey, offence: Offence) {
        self.node.penalise(peer, offence);
    }
}
