//! Gossip between real nodes.

use crate::support::{Node, QUIC, config, node, pair, within};
use bytes::Bytes;
use futures::StreamExt;
use network::Config;
use protocol::port::{Gossip, GossipError, Message, Streams, Topic};

const HEADS: Topic = Topic("polity/heads/1");
const OTHER: Topic = Topic("polity/other/1");

async fn wait_for_listeners(node: &Node, topic: Topic, count: usize) {
    let mut listeners = node.network.listeners(topic);
    within("listeners", async {
        while listeners.next().await.expect("the network is running") != count {}
    })
    .await;
}

#[tokio::test]
async fn a_message_reaches_five_nodes_signed_by_its_source() {
    let first = node(1, config(QUIC)).await;
    let mut nodes = Vec::new();
    for n in 2..=5 {
        nodes.push(node(n, Config { bootstrap: vec![first.address()], ..config(QUIC) }).await);
    }
    nodes.insert(0, first);
    let mut inboxes: Vec<_> = nodes.iter().map(|node| node.network.subscribe(HEADS)).collect();
    for (sender, node) in nodes.iter().enumerate() {
        wait_for_listeners(node, HEADS, 4).await;
        let bytes = Bytes::from(format!("news of {sender}"));
        node.network.publish(HEADS, bytes.clone()).expect("somebody listens");
        let expected = Message { source: node.network.me(), bytes };
        for (listener, inbox) in inboxes.iter_mut().enumerate() {
            if listener != sender {
                assert_eq!(within("the news", inbox.next()).await.as_ref(), Some(&expected));
            }
        }
    }
}

#[tokio::test]
async fn the_largest_messages_arrive_in_a_row() {
    let config = Config { gossip_burst: 64, ..config(QUIC) };
    let largest = config.gossip_max_bytes;
    let (a, b) = pair(config).await;
    let mut inbox = b.network.subscribe(HEADS);
    wait_for_listeners(&a, HEADS, 1).await;
    let messages: Vec<_> = (0..60_u8).map(|n| Bytes::from(vec![n; largest])).collect();
    for message in &messages {
        a.network.publish(HEADS, message.clone()).expect("there is room");
    }
    for message in &messages {
        let received = within("a message", inbox.next()).await.expect("the network is running");
        assert_eq!(received.bytes[0], message[0]);
    }
}

#[tokio::test]
async fn a_message_reaches_only_the_listeners_of_its_topic() {
    let (a, b) = pair(config(QUIC)).await;
    let mut heads = b.network.subscribe(HEADS);
    wait_for_listeners(&a, HEADS, 1).await;
    let nobody = a.network.publish(OTHER, Bytes::from_static(b"hello"));
    assert_eq!(nobody, Err(GossipError::NoPeers));
    let other = b.network.subscribe(OTHER);
    wait_for_listeners(&a, OTHER, 1).await;
    a.network.publish(OTHER, Bytes::from_static(b"lost")).expect("somebody listens");
    a.network.publish(HEADS, Bytes::from_static(b"found")).expect("somebody listens");
    let message = within("a message", heads.next()).await.expect("the network is running");
    assert_eq!(message.bytes, "found");
    drop(other);
    wait_for_listeners(&a, OTHER, 0).await;
}

#[tokio::test]
async fn a_message_of_the_largest_size_passes_and_a_larger_one_is_refused() {
    let (a, b) = pair(config(QUIC)).await;
    let mut inbox = b.network.subscribe(HEADS);
    wait_for_listeners(&a, HEADS, 1).await;
    let limit_bytes = Config::default().gossip_max_bytes;
    let refused = a.network.publish(HEADS, vec![0; limit_bytes + 1].into());
    let size_bytes = limit_bytes + 1;
    assert_eq!(refused, Err(GossipError::TooLarge { size_bytes, limit_bytes }));
    a.network.publish(HEADS, vec![1; limit_bytes].into()).expect("it is allowed");
    let message = within("a message", inbox.next()).await.expect("the network is running");
    assert_eq!(message.bytes.len(), limit_bytes);
}

#[tokio::test]
async fn publishing_faster_than_the_rate_fills_the_queue() {
    let slow = Config { gossip_rate_per_s: 1, gossip_burst: 1, gossip_queue: 4, ..config(QUIC) };
    let (a, b) = pair(slow).await;
    let _inbox = b.network.subscribe(HEADS);
    wait_for_listeners(&a, HEADS, 1).await;
    let results: Vec<_> = (0..20_u8).map(|n| a.network.publish(HEADS, vec![n].into())).collect();
    assert_eq!(results[..4], [Ok(()), Ok(()), Ok(()), Ok(())]);
    // The network's thread drains the queue concurrently, so the last message may be accepted.
    assert_eq!(results.into_iter().find(Result::is_err), Some(Err(GossipError::Full)));
}
