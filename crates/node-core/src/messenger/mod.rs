//! Messages between homes and workers: delivered in order to each peer, acknowledged, and sent
//! again until they arrive or the peer is gone. Messages that wait for one peer are sent together.

mod merge;
mod transport;

use concurrency::IsAdmitted;
use identity::PublicKey;
use merge::{DeliveryWaiters, OutgoingMessage, merge_messages};
use protocol::{
    ToHome, ToWorker,
    port::{Protocol, StreamError, Streams},
};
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

/// Protocol of the messages between homes and workers.
const WORK: Protocol = Protocol("/polity/work/1");
/// Messages that wait for one peer, at most.
const MAX_QUEUED: usize = 256;
/// Messages that wait to be handled by one role of this node, at most.
const MAX_INBOX: usize = 256;
/// Messages to one peer that are sent and not acknowledged yet, at most.
const MAX_UNACKNOWLEDGED: usize = 32;
/// Peers that took no message and that the home has not processed yet, at most.
const MAX_LOST: usize = 256;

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

/// Sends messages in the name of one node. A cheap handle.
#[derive(Clone)]
pub struct Messenger {
    me: PublicKey,
    shared: Arc<Shared>,
}

struct Shared {
    streams: Arc<dyn Streams>,
    /// Nodes of this process: messages between them take no stream.
    local_inboxes: Mutex<HashMap<PublicKey, LocalInboxes>>,
    /// Queues by sender and recipient.
    queues: Mutex<HashMap<(PublicKey, PublicKey), mpsc::Sender<QueuedMessage>>>,
    lost: mpsc::Sender<PublicKey>,
    writers: Mutex<JoinSet<()>>,
    /// How long an idle stream, or the queue of a peer that is gone, is kept.
    idle: Duration,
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
    /// Peers that are connected and did not take a message: the messages to them are lost.
    pub lost: mpsc::Receiver<PublicKey>,
}

/// A message that waits, and the channel to the caller that waits for its delivery.
struct QueuedMessage {
    message: NodeMessage,
    delivered: oneshot::Sender<bool>,
}

impl Messenger {
    /// Starts sending, and returns the queues of messages that arrive.
    pub fn new(streams: Arc<dyn Streams>) -> (Self, InboundQueues) {
        Self::with_idle_timeout(streams, transport::SENDER_IDLE)
    }

    fn with_idle_timeout(streams: Arc<dyn Streams>, idle: Duration) -> (Self, InboundQueues) {
        let me = streams.me();
        let (lost_sender, lost) = mpsc::channel(MAX_LOST);
        let shared = Arc::new(Shared {
            streams,
            local_inboxes: Mutex::default(),
            queues: Mutex::default(),
            lost: lost_sender,
            writers: Mutex::default(),
            idle,
        });
        let messenger = Self { me, shared };
        let (for_worker, for_home) = messenger.open(me);
        (messenger, InboundQueues { for_worker, for_home, lost })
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
        let mut local_inboxes = self
            .shared
            .local_inboxes
            .lock()
            .expect("no thread panics while it holds the lock on the local inboxes");
        local_inboxes.insert(node, LocalInboxes { worker, home });
        (for_worker, for_home)
    }

    /// Sends a message; true once the peer has acknowledged it. The message is dropped if the peer
    /// goes away first: a caller that waits for an answer learns from the network that the peer is
    /// gone.
    pub(crate) async fn deliver(&self, to: PublicKey, message: NodeMessage) -> bool {
        let (delivered, acknowledged) = oneshot::channel();
        let mut queued = QueuedMessage { message, delivered };
        // The writer of the queue may end meanwhile: then the next call starts another one.
        while let Err(mpsc::error::SendError(back)) = self.queue(to).0.send(queued).await {
            if self.is_local(&to) {
                return false;
            }
            queued = back;
        }
        acknowledged.await.unwrap_or(false)
    }

    /// Queues a message without waiting for its delivery or for room in the queue, so that a peer
    /// that does not read delays no other peer. A message to a node of this process waits for room.
    pub(crate) async fn send(&self, to: PublicKey, message: NodeMessage) {
        // The answer shows whether the message arrived, or the network reports that the peer is
        // gone.
        let (delivered, _) = oneshot::channel();
        let mut queued = QueuedMessage { message, delivered };
        loop {
            let (queue, is_local) = self.queue(to);
            if is_local {
                // The queue only ends when the node ends.
                let _stopping = queue.send(queued).await;
                return;
            }
            match queue.try_send(queued) {
                Ok(()) => return,
                // The writer has just ended: the next iteration starts another one.
                Err(mpsc::error::TrySendError::Closed(back)) => queued = back,
                Err(mpsc::error::TrySendError::Full(_)) => return self.shared.report_lost(to),
            }
        }
    }

    /// Whether a node belongs to this process.
    pub fn is_local(&self, node: &PublicKey) -> bool {
        self.shared.inboxes_of(node).is_some()
    }

    /// The queue to a node, and whether the node belongs to this process.
    fn queue(&self, to: PublicKey) -> (mpsc::Sender<QueuedMessage>, bool) {
        let local = self.shared.inboxes_of(&to);
        let is_local = local.is_some();
        let mut queues = self
            .shared
            .queues
            .lock()
            .expect("no thread panics while it holds the lock on the queues");
        let known = queues.get(&(self.me, to)).filter(|queue| is_local || !queue.is_closed());
        if let Some(known) = known {
            return (known.clone(), is_local);
        }
        let (sender, receiver) = mpsc::channel(MAX_QUEUED);
        let mut writers = self
            .shared
            .writers
            .lock()
            .expect("no thread panics while it holds the lock on the writers");
        match local {
            Some(inboxes) => writers.spawn(transport::deliver_locally(self.me, inboxes, receiver)),
            None => {
                let (streams, lost) = (self.shared.streams.clone(), self.shared.lost.clone());
                writers.spawn(transport::send_to_peer(
                    to,
                    streams,
                    lost,
                    receiver,
                    self.shared.idle,
                ))
            }
        };
        // Finished writers are removed here, so there are never more than were busy at the same
        // time.
        while writers.try_join_next().is_some() {}
        queues.retain(|_, queue| !queue.is_closed());
        queues.insert((self.me, to), sender.clone());
        (sender, is_local)
    }

    /// Receives messages of peers until the network closes.
    pub async fn receive(self, is_admitted: IsAdmitted) -> Result<(), StreamError> {
        let inboxes =
            self.shared.inboxes_of(&self.me).expect("`Messenger::new` creates these inboxes");
        transport::receive_streams(
            self.shared.streams.clone(),
            inboxes,
            is_admitted,
            transport::READER_IDLE,
        )
        .await
    }
}

impl Shared {
    fn inboxes_of(&self, node: &PublicKey) -> Option<LocalInboxes> {
        let local_inboxes = self
            .local_inboxes
            .lock()
            .expect("no thread panics while it holds the lock on the local inboxes");
        local_inboxes.get(node).cloned()
    }

    fn report_lost(&self, peer: PublicKey) {
        report_lost(&self.lost, peer);
    }
}

fn report_lost(lost: &mpsc::Sender<PublicKey>, peer: PublicKey) {
    // If too many peers wait to be reported, this one is reported at the next message that it does
    // not take.
    if lost.try_send(peer).is_err() {
        tracing::debug!(
            peer = %peer.short(),
            "dropped the report of a peer that takes no messages: too many wait"
        );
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

#[cfg(test)]
mod tests {
    use super::*;
    use futures::AsyncReadExt;
    use identity::SecretKey;
    use objects::{Cid, Codec};
    use protocol::{
        JobId,
        port::{Offence, Stream, write_frame},
    };
    use sim::streams::{Mesh, MeshNode};

    fn key(n: u8) -> PublicKey {
        SecretKey::from_seed([n; 32]).public()
    }

    fn close() -> ToWorker {
        ToWorker::Close { job: JobId(Cid::of(Codec::Raw, b"job")), tasks: Vec::new() }
    }

    fn admit_all() -> IsAdmitted {
        Arc::new(|_| true)
    }

    fn message() -> NodeMessage {
        NodeMessage::Worker(Box::new(close()))
    }

    #[tokio::test]
    async fn a_message_counts_as_delivered_once_it_was_handled() {
        let mesh = Mesh::new();
        let (sender, _) = Messenger::new(mesh.node(key(1)));
        let (receiver, mut queues) = Messenger::new(mesh.node(key(2)));
        let receiving = tokio::spawn(receiver.receive(admit_all()));
        let delivery = tokio::spawn(async move { sender.deliver(key(2), message()).await });
        let inbound = queues.for_worker.recv().await.unwrap();
        assert_eq!((inbound.from, inbound.message), (key(1), close()));
        assert!(!delivery.is_finished());
        inbound.done.send(()).unwrap();
        assert!(delivery.await.unwrap());
        receiving.abort();
    }

    #[tokio::test]
    async fn a_message_to_the_own_node_takes_no_stream() {
        let mesh = Mesh::new();
        let (messenger, mut queues) = Messenger::new(mesh.node(key(1)));
        let delivery = tokio::spawn(async move { messenger.deliver(key(1), message()).await });
        queues.for_worker.recv().await.unwrap().done.send(()).unwrap();
        assert!(delivery.await.unwrap());
        assert_eq!(mesh.opened_streams(key(1)), 0);
    }

    #[tokio::test]
    async fn executors_of_one_process_use_their_own_keys_and_no_stream() {
        let mesh = Mesh::new();
        let (home, mut queues) = Messenger::new(mesh.node(key(1)));
        let (executor, mut for_executor) = home.for_local_node(key(2));
        let delivery = tokio::spawn(async move { home.deliver(key(2), message()).await });
        let inbound = for_executor.recv().await.unwrap();
        assert_eq!((inbound.from, inbound.message), (key(1), close()));
        inbound.done.send(()).unwrap();
        assert!(delivery.await.unwrap());

        let job = JobId(Cid::of(Codec::Raw, b"job"));
        let answer = ToHome::NoResult { job, replicas: Vec::new() };
        executor.send(key(1), NodeMessage::Home(Box::new(answer.clone()))).await;
        let inbound = queues.for_home.recv().await.unwrap();
        assert_eq!((inbound.from, inbound.message), (key(2), answer));
        assert_eq!(mesh.opened_streams(key(1)) + mesh.opened_streams(key(2)), 0);
    }

    #[tokio::test]
    async fn a_message_to_a_peer_that_is_gone_is_dropped() {
        let mesh = Mesh::new();
        let (sender, _) = Messenger::new(mesh.node(key(1)));
        mesh.node(key(2));
        mesh.cut(key(1), key(2));
        assert!(!sender.deliver(key(2), message()).await);
    }

    #[tokio::test]
    async fn a_malformed_message_is_an_offence() {
        let mesh = Mesh::new();
        let (receiver, _queues) = Messenger::new(mesh.node(key(2)));
        let receiving = tokio::spawn(receiver.receive(admit_all()));
        let client = mesh.node(key(1));
        let mut stream = loop {
            match client.open(key(2), WORK).await {
                Ok(stream) => break stream,
                Err(_) => tokio::task::yield_now().await,
            }
        };
        write_frame(&mut stream, b"nonsense").await.unwrap();
        mesh.wait_for_offences(1).await;
        assert_eq!(mesh.offences()[0].2, Offence::Malformed);
        receiving.abort();
    }

    /// Opens a stream as soon as the other side accepts it.
    async fn open(client: &MeshNode, to: PublicKey) -> Stream {
        loop {
            match client.open(to, WORK).await {
                Ok(stream) => return stream,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    }

    #[tokio::test]
    async fn idle_streams_of_strangers_do_not_block_nodes_of_the_roster() {
        let mesh = Mesh::new();
        let (receiver, mut queues) = Messenger::new(mesh.node(key(2)));
        let admitted: IsAdmitted = Arc::new(|peer| *peer == key(1));
        let receiving = tokio::spawn(receiver.receive(admitted));
        let (sender, _) = Messenger::new(mesh.node(key(1)));
        let mut held = Vec::new();
        for n in 0..300_u32 {
            let mut seed = [0xee; 32];
            seed[..4].copy_from_slice(&n.to_be_bytes());
            let stranger = mesh.node(SecretKey::from_seed(seed).public());
            held.push(open(&stranger, key(2)).await);
            // Lets the other side accept each stream.
            tokio::task::yield_now().await;
        }
        let delivery = tokio::spawn(async move { sender.deliver(key(2), message()).await });
        queues.for_worker.recv().await.unwrap().done.send(()).unwrap();
        assert!(delivery.await.unwrap());
        assert_eq!(mesh.offences(), []);
        drop(held);
        receiving.abort();
    }

    #[tokio::test]
    async fn an_idle_stream_is_closed_and_the_next_message_arrives_all_the_same() {
        let mesh = Mesh::new();
        let (receiver, mut queues) = Messenger::new(mesh.node(key(2)));
        let (inboxes, streams) = (receiver.shared.inboxes_of(&key(2)).unwrap(), mesh.node(key(2)));
        let idle = Duration::from_millis(1);
        let receiving =
            tokio::spawn(transport::receive_streams(streams, inboxes, admit_all(), idle));
        let mut silent = open(&mesh.node(key(3)), key(2)).await;
        // The stream ends, and the peer is not penalised.
        assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
        let (sender, _) = Messenger::new(mesh.node(key(1)));
        for _ in 0..3 {
            let sender = sender.clone();
            let delivery = tokio::spawn(async move { sender.deliver(key(2), message()).await });
            let inbound = queues.for_worker.recv().await.unwrap();
            // The stream of a message that is not handled yet stays open; an idle stream is closed
            // meanwhile.
            let mut other = open(&mesh.node(key(3)), key(2)).await;
            assert_eq!(other.read(&mut [0]).await.unwrap(), 0);
            inbound.done.send(()).unwrap();
            assert!(delivery.await.unwrap());
            assert!(queues.for_worker.try_recv().is_err(), "the message came once");
        }
        assert_eq!(mesh.offences(), []);
        receiving.abort();
    }

    #[tokio::test]
    async fn queues_of_peers_that_are_gone_end_and_a_returned_peer_gets_messages_again() {
        let mesh = Mesh::new();
        let (sender, _) = Messenger::with_idle_timeout(mesh.node(key(1)), Duration::from_millis(1));
        let gone = || (10..20).map(key);
        for peer in gone() {
            mesh.node(peer);
            mesh.cut(key(1), peer);
            assert!(!sender.deliver(peer, message()).await);
        }
        let ended = |peer: PublicKey| {
            let queues = sender.shared.queues.lock().unwrap();
            queues.get(&(key(1), peer)).is_none_or(mpsc::Sender::is_closed)
        };
        while !gone().all(ended) {
            tokio::task::yield_now().await;
        }
        let (receiver, mut queues) = Messenger::new(mesh.node(key(10)));
        let receiving = tokio::spawn(receiver.receive(admit_all()));
        mesh.heal(key(1), key(10));
        let (again, to) = (sender.clone(), key(10));
        let delivery = tokio::spawn(async move { again.deliver(to, message()).await });
        queues.for_worker.recv().await.unwrap().done.send(()).unwrap();
        assert!(delivery.await.unwrap());
        assert_eq!(sender.shared.queues.lock().unwrap().len(), 1);
        let writers = || {
            let mut writers = sender.shared.writers.lock().unwrap();
            while writers.try_join_next().is_some() {}
            writers.len()
        };
        while writers() > 1 {
            tokio::task::yield_now().await;
        }
        receiving.abort();
    }
}
