//! The simulated network, with senders that can tamper with messages and receivers that record
//! votes.

use crate::{convert::Key, engine::EngineNetwork};
use bytes::Bytes;
use commonware_actor::{Feedback, Unreliable};
use commonware_p2p::{
    CheckedSender, LimitedSender, Message, Receiver, Recipients, Sender as _,
    simulated::{self, Control, Manager},
};
use commonware_runtime::{IoBuf, IoBufs, deterministic::Context as Sim};
use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex},
    time::SystemTime,
};

/// The simulated network as the engine uses it.
pub(super) struct Simulated;

impl EngineNetwork for Simulated {
    type Sender = TamperingSender;
    type Receiver = RecordingReceiver;
    type Blocker = Control<Key, Sim>;
    type Peers = Manager<Key, Sim>;
}

/// The channels of a validator, in the order of their registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChannelName {
    Votes,
    Certificates,
    Resolver,
    Backfill,
    Blocks,
    Mempool,
    Recall,
}

impl ChannelName {
    pub(super) const ALL: [Self; 7] = [
        Self::Votes,
        Self::Certificates,
        Self::Resolver,
        Self::Backfill,
        Self::Blocks,
        Self::Mempool,
        Self::Recall,
    ];
}

/// The messages that a validator sends to one peer instead of an original message.
pub(super) type Tamper = Arc<dyn Fn(ChannelName, &Key, &Bytes) -> Vec<Bytes> + Send + Sync>;

/// Sends messages, after tampering if the test wants that.
#[derive(Clone)]
pub(super) struct TamperingSender {
    pub(super) channel: ChannelName,
    pub(super) network: simulated::Sender<Key, Sim>,
    pub(super) tamper: Option<Tamper>,
}

/// A message for a [`TamperingSender`], with its recipients.
pub(super) struct OutgoingMessage<'a> {
    sender: &'a mut TamperingSender,
    to: Vec<Key>,
}

impl LimitedSender for TamperingSender {
    type PublicKey = Key;
    type Checked<'a> = OutgoingMessage<'a>;

    fn check(&mut self, recipients: Recipients<Key>) -> Result<OutgoingMessage<'_>, SystemTime> {
        let to = self.network.check(recipients)?.recipients();
        Ok(OutgoingMessage { sender: self, to })
    }
}

impl CheckedSender for OutgoingMessage<'_> {
    type PublicKey = Key;

    fn recipients(&self) -> Vec<Key> {
        self.to.clone()
    }

    fn send(self, message: impl Into<IoBufs> + Send, priority: bool) -> Unreliable<Feedback> {
        let message = Bytes::from(message.into().coalesce());
        let TamperingSender { channel, network, tamper } = self.sender;
        let Some(tamper) = tamper else {
            network.send(Recipients::Some(self.to), message, priority);
            return Unreliable::new(Feedback::Ok);
        };
        for to in self.to {
            for tampered in tamper(*channel, &to, &message) {
                network.send(Recipients::One(to.clone()), tampered, priority);
            }
        }
        Unreliable::new(Feedback::Ok)
    }
}

/// The messages that arrived on one channel, in order.
pub(super) type RecordedVotes = Arc<Mutex<Vec<(Key, IoBuf)>>>;

/// Receives messages, and records them if the test wants that.
#[derive(Debug)]
pub(super) struct RecordingReceiver {
    pub(super) network: simulated::Receiver<Key>,
    pub(super) recorded: Option<RecordedVotes>,
}

impl Receiver for RecordingReceiver {
    type Error = simulated::Error;
    type PublicKey = Key;

    async fn recv(&mut self) -> Result<Message<Key>, simulated::Error> {
        let message = self.network.recv().await?;
        if let Some(recorded) = &self.recorded {
            recorded.lock().expect("nobody panics with it").push(message.clone());
        }
        Ok(message)
    }

    fn capacity(&self) -> NonZeroUsize {
        self.network.capacity()
    }
}
