//! Tests of provider records between real nodes.

use crate::{Config, DhtNetwork, GuestConfig, Network, ProviderConfig, Service, start};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use identity::{Digest, NetworkId, PublicKey, SecretKey};
use objects::{Cid, Codec};
use protocol::port::{Incoming, Protocol, ProvideError, Providers, Streams};
use std::time::Duration;

const FOREIGN: Protocol = Protocol("/ipfs/test/1");

async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(Duration::from_secs(60), future).await {
        Ok(value) => value,
        Err(_) => panic!("waited too long: {what}"),
    }
}

fn cid(text: &str) -> Cid {
    Cid::of(Codec::Raw, text.as_bytes())
}

/// A node that takes part in a hash table.
async fn node(n: u8, table: DhtNetwork, max_provided: usize) -> (Network, Service) {
    start_node(n, vec!["/ip4/127.0.0.1/tcp/0".into()], table, max_provided).await
}

async fn start_node(
    n: u8,
    listen: Vec<String>,
    table: DhtNetwork,
    max_provided: usize,
) -> (Network, Service) {
    let config = Config {
        listen,
        guests: GuestConfig { allowed: true, ..GuestConfig::default() },
        providers: ProviderConfig { table, max_provided, ..ProviderConfig::default() },
        dial_interval_ms: 50,
        ..Config::default()
    };
    let key = SecretKey::from_seed([n; 32]);
    let (network, service) = start(config, &key, NetworkId(Digest([1; 32]))).unwrap();
    within("listening", network.listening()).await;
    (network, service)
}

/// Connects a node to another one.
async fn connect(one: &Network, other: &Network) {
    let there = other.addresses();
    one.know(other.me(), there.iter().map(|address| address.at.clone()).collect());
    let mut events = one.events();
    within("a peer", async { while events.next().await.is_none() {} }).await;
    let (mut theirs, peers) = (other.events(), one.me());
    within("the other", async {
        while !other.peers().contains(&peers) {
            theirs.next().await;
        }
    })
    .await;
}

/// Announces an object until another node finds its provider. The tables learn of each other after a
/// while.
async fn announce_until_found(provider: &Network, seeker: &Network) -> Vec<PublicKey> {
    within("a provider", async {
        loop {
            provider.provide(cid("here")).await.unwrap();
            let found = seeker.find(cid("here")).await;
            if !found.is_empty() {
                return found;
            }
        }
    })
    .await
}

#[tokio::test]
async fn a_provider_is_found_through_a_third_node() {
    let (a, a_service) = node(1, DhtNetwork::Lan, 10).await;
    let (b, b_service) = node(2, DhtNetwork::Lan, 10).await;
    let (c, c_service) = node(3, DhtNetwork::Lan, 10).await;
    connect(&a, &b).await;
    connect(&c, &b).await;
    assert_eq!(announce_until_found(&a, &c).await, [a.me()]);
    assert!(c.find(cid("nowhere")).await.is_empty());
    let mut accepted = a.accept(FOREIGN).unwrap();
    let opened = within("a stream", async {
        let (opened, incoming) = tokio::join!(c.open(a.me(), FOREIGN), accepted.next());
        (opened.unwrap(), incoming.unwrap())
    });
    let (mut stream, Incoming { stream: mut theirs, .. }) = opened.await;
    stream.write_all(b"hello").await.unwrap();
    stream.close().await.unwrap();
    let mut reported = Vec::new();
    within("words", theirs.read_to_end(&mut reported)).await.unwrap();
    assert_eq!(reported, b"hello");
    for service in [a_service, b_service, c_service] {
        service.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn announcements_are_bounded_and_need_a_hash_table() {
    let (one, service) = node(1, DhtNetwork::Own, 2).await;
    for text in ["a", "b", "a"] {
        assert_eq!(one.provide(cid(text)).await, Ok(()));
    }
    assert_eq!(one.provide(cid("c")).await, Err(ProvideError::Full { limit: 2 }));
    one.withdraw(cid("a"));
    assert_eq!(one.provide(cid("c")).await, Ok(()));
    service.shutdown().await.unwrap();
    assert_eq!(one.provide(cid("d")).await, Err(ProvideError::Closed));
    let (one, service) = node(2, DhtNetwork::Off, 2).await;
    assert_eq!(one.provide(cid("a")).await, Err(ProvideError::Off));
    assert!(one.find(cid("a")).await.is_empty());
    service.shutdown().await.unwrap();
}

#[tokio::test]
async fn the_table_knows_a_provider_that_cannot_be_asked() {
    let (b, b_service) = node(2, DhtNetwork::Lan, 10).await;
    let (c, c_service) = node(3, DhtNetwork::Lan, 10).await;
    // Nobody can connect to a node that does not listen.
    let (a, a_service) = start_node(1, Vec::new(), DhtNetwork::Lan, 10).await;
    connect(&a, &b).await;
    connect(&c, &b).await;
    assert_eq!(announce_until_found(&a, &c).await, [a.me()]);
    for service in [a_service, b_service, c_service] {
        service.shutdown().await.unwrap();
    }
}
