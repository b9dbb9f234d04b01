//! Tests of the messenger with peers that are slow, gone or older, and with lost messages.

use super::{wire::Version, *};
use concurrency::IsAdmitted;
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use identity::{NetworkId, SecretKey, Signed, canonical};
use objects::{Cid, Codec};
use protocol::{
    Attempt, Height, JobId, TaskIndex,
    port::{Offence, Protocol, Stream, read_frame, write_frame},
};
use sim::streams::{Mesh, MeshNode};

const WORK: Protocol = Version::Numbered.protocol();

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
    executor.send(key(1), NodeMessage::Home(Box::new(answer.clone())));
    let inbound = queues.for_home.recv().await.unwrap();
    assert_eq!((inbound.from, inbound.message), (key(2), answer));
    assert_eq!(mesh.opened_streams(key(1)) + mesh.opened_streams(key(2)), 0);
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
    let timeouts = Timeouts { receiver_idle: Duration::from_millis(1), ..TIMEOUTS };
    let (receiver, mut queues) = Messenger::start(mesh.node(key(2)), Arc::new(|_| false), timeouts);
    let receiving = tokio::spawn(receiver.receive(admit_all()));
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
    let timeouts = Timeouts { give_up: Duration::ZERO, ..TIMEOUTS };
    let (sender, _) = Messenger::start(mesh.node(key(1)), Arc::new(|_| false), timeouts);
    let gone = || (10..20).map(key);
    for peer in gone() {
        mesh.node(peer);
        mesh.cut(key(1), peer);
        assert!(!sender.deliver(peer, message()).await);
    }
    let ended = |peer: PublicKey| {
        let queues = sender.shared.outboxes.lock().unwrap();
        queues.get(&(key(1), peer)).is_none_or(|outbox| outbox.is_closed())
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
    assert_eq!(sender.shared.outboxes.lock().unwrap().len(), 1);
    let writers = || {
        let mut writers = sender.shared.senders.lock().unwrap();
        while writers.try_join_next().is_some() {}
        writers.len()
    };
    while writers() > 1 {
        tokio::task::yield_now().await;
    }
    receiving.abort();
}

/// A message that cannot be merged with that of another number.
fn numbered(number: u32) -> ToWorker {
    ToWorker::Close { job: JobId(Cid::of(Codec::Raw, &number.to_be_bytes())), tasks: Vec::new() }
}

async fn handle_next(queues: &mut InboundQueues) -> ToWorker {
    let inbound = queues.for_worker.recv().await.unwrap();
    inbound.done.send(()).unwrap();
    inbound.message
}

#[tokio::test]
async fn a_peer_that_was_cut_off_gets_all_messages_in_order_although_some_are_lost() {
    let mesh = Mesh::new();
    let count = Mutex::new(0_u32);
    let loss: MessageLoss = Arc::new(move |_| {
        let mut count = lock(&count);
        *count += 1;
        identity::Digest::of("loss", &[&count.to_be_bytes()]).0[0] < 64
    });
    let (sender, _) = Messenger::with_loss(mesh.node(key(1)), loss.clone());
    let (receiver, mut queues) = Messenger::with_loss(mesh.node(key(2)), loss);
    let receiving = tokio::spawn(receiver.receive(admit_all()));
    mesh.cut(key(1), key(2));
    let deliver = |number| sender.deliver(key(2), NodeMessage::Worker(Box::new(numbered(number))));
    let deliveries: Vec<_> = (0..600).map(deliver).collect();
    tokio::task::yield_now().await;
    mesh.heal(key(1), key(2));
    for number in 0..600 {
        assert_eq!(handle_next(&mut queues).await, numbered(number));
    }
    assert_eq!(futures::future::join_all(deliveries).await, [true; 600]);
    assert!(queues.for_worker.try_recv().is_err(), "each message came once");
    receiving.abort();
}

#[tokio::test]
async fn a_message_that_was_not_handled_comes_again() {
    let mesh = Mesh::new();
    let (sender, _) = Messenger::new(mesh.node(key(1)));
    let (receiver, mut queues) = Messenger::new(mesh.node(key(2)));
    let receiving = tokio::spawn(receiver.receive(admit_all()));
    let delivery = sender.deliver(key(2), message());
    drop(queues.for_worker.recv().await);
    assert_eq!(handle_next(&mut queues).await, close());
    assert!(delivery.await);
    receiving.abort();
}

#[tokio::test]
async fn a_released_node_exchanges_plain_frames_and_the_sender_closes_its_idle_stream() {
    let (mesh, plain) = (Mesh::new(), Protocol("/polity/work/1"));
    let (released, bytes) = (mesh.node(key(2)), canonical::encode(&message()));
    let mut incoming = released.accept(plain).unwrap();
    let timeouts = Timeouts { sender_idle: Duration::from_millis(1), ..TIMEOUTS };
    let (messenger, mut queues) =
        Messenger::start(mesh.node(key(1)), Arc::new(|_| false), timeouts);
    let receiving = tokio::spawn(messenger.clone().receive(admit_all()));
    let delivery = messenger.deliver(key(2), message());
    let mut stream = incoming.next().await.unwrap().stream;
    assert_eq!(read_frame(&mut stream, 1024).await.unwrap().unwrap(), bytes);
    stream.write_all(&[1]).await.unwrap();
    assert!(delivery.await);
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);

    let mut stream = released.open(key(1), plain).await.unwrap();
    write_frame(&mut stream, &bytes).await.unwrap();
    assert_eq!(handle_next(&mut queues).await, close());
    assert_eq!(stream.read(&mut [0; 32]).await.unwrap(), 1);
    receiving.abort();
}

#[tokio::test]
async fn a_node_reads_the_streams_of_more_than_a_thousand_peers() {
    let mesh = Mesh::new();
    let (receiver, mut queues) = Messenger::new(mesh.node(key(2)));
    let receiving = tokio::spawn(receiver.receive(admit_all()));
    let mut held = Vec::new();
    for number in 0..1_100_u32 {
        let peer = PublicKey(identity::Digest::of("peer", &[&number.to_be_bytes()]).0);
        let (sender, _) = Messenger::new(mesh.node(peer));
        sender.send(key(2), message());
        // The stream of a message that is not handled stays open.
        held.push((sender, queues.for_worker.recv().await.unwrap()));
    }
    receiving.abort();
}

#[test]
fn only_the_latest_message_about_a_replica_waits() {
    let order = crate::worker::sample_order();
    let job = order.id();
    let order = Signed::new(order, NetworkId::FOUNDING, &SecretKey::from_seed([1; 32]));
    let assign = |task| {
        let (order, replicas) = (order.clone(), vec![(TaskIndex(task), Attempt(0))]);
        let message = ToWorker::Assign { order, drawn: Height(0), replicas, addition: None };
        NodeMessage::Worker(Box::new(message))
    };
    let close = NodeMessage::Worker(Box::new(ToWorker::Close { job, tasks: vec![TaskIndex(0)] }));
    let answer = NodeMessage::Home(Box::new(ToHome::NoResult { job, replicas: Vec::new() }));
    let outbox = Outbox::new(false);
    for message in [assign(0), assign(1), close.clone(), answer.clone(), assign(1), answer.clone()]
    {
        assert!(outbox.push(OutgoingMessage::new(message, None)).is_none());
    }
    let waiting: Vec<_> = std::iter::from_fn(|| outbox.pop()).map(|one| one.split().0).collect();
    assert_eq!(waiting, [assign(1), close, answer]);
}
