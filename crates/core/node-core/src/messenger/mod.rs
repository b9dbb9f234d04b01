//! Messages between homes and workers: delivered in order to each peer, acknowledged, and sent
//! again until they arrive or the peer is gone. Messages that wait for one peer are sent together.

mod loss;
mod merge;
mod outbox;
mod receiver;
mod sender;
#[cfg(test)]
mod tests;
mod window;
mod wire;

pub use loss::{MessageKind, MessageLoss};

use concurrency::lock;
use identity::PublicKey;
use merge::OutgoingMessage;
use outbox::Outbox;
use protocol::{ToHome, ToWorker, port::Streams};
use sender::Sender;
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
};

/// Maximum number of messages that wait to be handled by one role of this node.
const MAX_INBOX: usize = 256;
/// Maximum number of messages to one peer that are sent and not acknowledged yet.
const MAX_UNACKNOWLEDGED: usize = 32;
/// How long a stream may make no progress before it is replaced.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUTS: Timeouts = Timeouts {
    sender_idle: Duration::from_secs(10),
    receiver_idle: Duration::from_secs(180),
    give_up: Duration::from_secs(600),
};

#[derive(Clone, Copy)]
struct Timeouts {
    /// How long a sender keeps a stream, and so its connection, open without a message.
    sender_idle: Duration,
    /// Longer than that of any sender, so that few senders use a stream that is closed.
    receiver_idle: Duration,
    /// How long messages wait for a peer that is gone. If it returns later, the home asks again for
    /// everything that it still needs.
    give_up: Duration,
}

/// A message to a worker or to a home.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NodeMessage {
    Worker(Box<ToWorker>),
    Home(Box<ToHome>),
}

/// A message that arrived. Sending `done` acknowledges it; if `done` is dropped, the message comes
/// again.
pub struct InboundMessage<M> {
    pub from: PublicKey,
    pub message: M,
    pub(crate) done: oneshot::Sender<()>,
}

/// Sends messages in the name of one node. Cheap to clone.
#[derive(Clone)]
pub struct Messenger {
    me: PublicKey,
    shared: Arc<Shared>,
}

struct Shared {
    streams: Arc<dyn Streams>,
    /// Nodes of this process: messages between them take no stream.
    local_inboxes: Mutex<HashMap<PublicKey, LocalInboxes>>,
    /// By sender and recipient.
    outboxes: Mutex<HashMap<(PublicKey, PublicKey), Arc<Outbox>>>,
    senders: Mutex<JoinSet<()>>,
    loss: MessageLoss,
    timeouts: Timeouts,
}

/// The inboxes of one node, one for each role: a home that waits for its log must not delay the
/// worker, or the two could wait for each other.
#[derive(Clone)]
struct LocalInboxes {
    worker: mpsc::Sender<InboundMessage<ToWorker>>,
    home: mpsc::Sender<InboundMessage<ToHome>>,
}

/// The messages that arrive at this node.
pub struct InboundQueues {
    pub for_worker: mpsc::Receiver<InboundMessage<ToWorker>>,
    pub for_home: mpsc::Receiver<InboundMessage<ToHome>>,
}

impl Messenger {
    /// Starts sending, and returns the queues of messages that arrive.
    pub fn new(streams: Arc<dyn Streams>) -> (Self, InboundQueues) {
        Self::with_loss(streams, Arc::new(|_| false))
    }

    /// As [`Self::new`], for a node that drops messages on purpose.
    pub fn with_loss(streams: Arc<dyn Streams>, loss: MessageLoss) -> (Self, InboundQueues) {
        Self::start(streams, loss, TIMEOUTS)
    }

    fn start(
        streams: Arc<dyn Streams>,
        loss: MessageLoss,
        timeouts: Timeouts,
    ) -> (Self, InboundQueues) {
        let me = streams.me();
        let shared = Arc::new(Shared {
            streams,
            local_inboxes: Mutex::default(),
            outboxes: Mutex::default(),
            senders: Mutex::default(),
            loss,
            timeouts,
        });
        let messenger = Self { me, shared };
        let (for_worker, for_home) = messenger.open(me);
        (messenger, InboundQueues { for_worker, for_home })
    }

    /// A messenger for a further node of this process, which has only a worker, and the messages
    /// that arrive for this worker.
    pub fn for_local_node(
        &self,
        node: PublicKey,
    ) -> (Self, mpsc::Receiver<InboundMessage<ToWorker>>) {
        // Such a node is the home of no job: it has no use for messages to homes.
        let (for_worker, _) = self.open(node);
        (Self { me: node, shared: self.shared.clone() }, for_worker)
    }

    fn open(
        &self,
        node: PublicKey,
    ) -> (mpsc::Receiver<InboundMessage<ToWorker>>, mpsc::Receiver<InboundMessage<ToHome>>) {
        let (worker, for_worker) = mpsc::channel(MAX_INBOX);
        let (home, for_home) = mpsc::channel(MAX_INBOX);
        lock(&self.shared.local_inboxes).insert(node, LocalInboxes { worker, home });
        (for_worker, for_home)
    }

    /// Queues a message at once. The result is true when the peer has handled it, and false if the
    /// messenger has given up.
    pub(crate) fn deliver(
        &self,
        to: PublicKey,
        message: NodeMessage,
    ) -> impl Future<Output = bool> + use<> {
        let (delivered, acknowledged) = oneshot::channel();
        self.queue(to, OutgoingMessage::new(message, Some(delivered)));
        async move { acknowledged.await.is_ok() }
    }

    /// Queues a message. This never waits, so a peer that does not read delays no other peer.
    pub(crate) fn send(&self, to: PublicKey, message: NodeMessage) {
        self.queue(to, OutgoingMessage::new(message, None));
    }

    /// Opens the stream to a peer now, so that the next message does not wait for that.
    pub(crate) fn open_ahead(&self, to: PublicKey) {
        self.outbox(to);
    }

    /// Whether a node belongs to this process.
    pub fn is_local(&self, node: &PublicKey) -> bool {
        lock(&self.shared.local_inboxes).contains_key(node)
    }

    /// Whether to drop the next message of this kind on purpose.
    pub(crate) fn drops(&self, kind: MessageKind) -> bool {
        (self.shared.loss)(kind)
    }

    /// Ends the pause between two attempts to reach a peer, because the peer is back.
    pub(crate) fn retry_now(&self, peer: PublicKey) {
        if let Some(outbox) = lock(&self.shared.outboxes).get(&(self.me, peer)) {
            outbox.changed.notify_one();
        }
    }

    fn queue(&self, to: PublicKey, mut message: OutgoingMessage) {
        // If the sender has just ended, the next iteration starts another one.
        while let Some(refused) = self.outbox(to).push(message) {
            message = refused;
        }
    }

    fn outbox(&self, to: PublicKey) -> Arc<Outbox> {
        let Shared { streams, outboxes, senders, loss, timeouts, .. } = &*self.shared;
        let mut outboxes = lock(outboxes);
        if let Some(known) = outboxes.get(&(self.me, to)).filter(|outbox| !outbox.is_closed()) {
            return known.clone();
        }
        let mut senders = lock(senders);
        // So there are never more senders and outboxes than were busy at the same time.
        if std::iter::from_fn(|| senders.try_join_next()).count() > 0 {
            outboxes.retain(|_, outbox| !outbox.is_closed());
        }
        let local = self.inboxes_of(&to);
        let outbox = Arc::new(Outbox::new(local.is_some()));
        outboxes.insert((self.me, to), outbox.clone());
        match local {
            Some(inboxes) => {
                senders.spawn(sender::deliver_locally(self.me, inboxes, outbox.clone()))
            }
            None => {
                let (streams, outbox, loss) = (streams.clone(), outbox.clone(), loss.clone());
                senders.spawn(Sender { to, streams, outbox, loss, timeouts: *timeouts }.run())
            }
        };
        outbox
    }

    fn inboxes_of(&self, node: &PublicKey) -> Option<LocalInboxes> {
        lock(&self.shared.local_inboxes).get(node).cloned()
    }
}

impl LocalInboxes {
    /// Puts a message into its inbox; `None` if the inbox is closed. The returned receiver resolves
    /// when the message was handled.
    async fn put(&self, from: PublicKey, message: NodeMessage) -> Option<oneshot::Receiver<()>> {
        let (done, handled) = oneshot::channel();
        let is_queued = match message {
            NodeMessage::Worker(message) => {
                self.worker.send(InboundMessage { from, message: *message, done }).await.is_ok()
            }
            NodeMessage::Home(message) => {
                self.home.send(InboundMessage { from, message: *message, done }).await.is_ok()
            }
        };
        is_queued.then_some(handled)
    }
}
