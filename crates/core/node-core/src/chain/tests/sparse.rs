//! Nodes in a line, each connected to the next one only. Time is virtual.

use super::key;
use crate::chain::{
    Chain, Submit, announce, announce::HEADS_TOPIC, follow, follow::tests::grow, network_height,
    serve, submit_to_validators,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use identity::{NetworkId, PublicKey, Signed};
use protocol::{
    Endorsement, Founder, Genesis, Height, Params, Time, Tx,
    port::{Gossip, GossipError, Streams},
};
use sim::streams::Mesh;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

fn node(n: u8) -> PublicKey {
    key(100 + n).public()
}

/// Four of fifty founders. Node 1 is the validator.
struct Line {
    mesh: Mesh,
    chains: Vec<Chain>,
}

impl Line {
    /// The node `older` only serves blocks, so the test can play an older version in its place.
    async fn start(older: Option<u8>) -> Self {
        Self::start_at(Time(1), older).await
    }

    /// The system clocks stand still at `now`.
    async fn start_at(now: Time, older: Option<u8>) -> Self {
        let founder = |n: u8| {
            let founder = Founder { node: node(n), name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let founders = (1..=50).map(founder).collect();
        let genesis =
            Genesis::found("line".into(), Time(1), founders, 1, Params::default()).unwrap();
        let (mesh, mut chains) = (Mesh::sparse((1..4).map(|n| (node(n), node(n + 1)))), Vec::new());
        for n in 1..=4 {
            let (chain, streams) = (Chain::in_memory(genesis.clone()).await, mesh.node(node(n)));
            let take: Submit<_> = Arc::new(|_| Box::pin(async { Ok(()) }));
            tokio::spawn(serve(chain.clone(), streams.clone(), take));
            if older != Some(n) {
                tokio::spawn(announce(chain.clone(), streams.clone(), streams.clone()));
                if n > 1 {
                    tokio::spawn(follow(chain.clone(), streams.clone(), streams, move || now));
                }
            }
            chains.push(chain);
        }
        let line = Self { mesh, chains };
        assert_eq!(line.heights().await, [0; 4]);
        line
    }

    /// The heights once all tasks are idle, long before a follower asks by itself.
    async fn heights(&self) -> Vec<u64> {
        sleep(Duration::from_millis(50)).await;
        self.chains.iter().map(|chain| chain.head().borrow().0).collect()
    }

    /// Makes a second's worth of blocks, one after the other.
    async fn grow_by_a_batch(&self) {
        for _ in 0..10 {
            grow(&self.chains[0]).await;
            self.heights().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn followers_fetch_a_batch_once_and_a_submitter_hears_of_each_block() {
    let line = Line::start(None).await;
    let opened = || [2, 3, 4].map(|n| line.mesh.opened_streams(node(n)));
    let before = opened();
    line.grow_by_a_batch().await;
    assert_eq!(line.heights().await, [10; 4]);
    assert_eq!(opened(), before.map(|streams| streams + 1));
    assert_eq!(line.mesh.node(node(1)).peers(), [node(2)]);

    let (chain, streams): (_, Arc<dyn Streams>) = (&line.chains[3], line.mesh.node(node(4)));
    let endorsement = Endorsement { owner: key(2).public() };
    let tx = Tx::Second(Signed::new(endorsement, chain.network(), &key(4)));
    submit_to_validators(chain, &streams)(tx).await.unwrap();
    grow(&line.chains[0]).await;
    assert_eq!(line.heights().await, [11, 10, 10, 11]);

    let unconnected = line.mesh.node(node(3));
    assert_eq!(network_height(&line.chains[2], unconnected.as_ref()).await, Some(Height(11)));
    assert_eq!(unconnected.publish(HEADS_TOPIC, Bytes::new()), Err(GossipError::NoPeers));
    assert_eq!(line.mesh.offences(), []);
}

#[tokio::test(start_paused = true)]
async fn an_older_follower_hears_of_each_block_once_from_its_proposer() {
    let line = Line::start(Some(4)).await;
    let older = line.mesh.node(node(4));
    let mut topic = older.subscribe(HEADS_TOPIC);
    assert!(older.connect(node(1)).await && older.connect(node(2)).await);
    line.grow_by_a_batch().await;
    let heard = std::iter::from_fn(|| topic.next().now_or_never().flatten());
    let heard: Vec<_> = heard.map(|message| (message.source, message.bytes.to_vec())).collect();
    assert_eq!(heard, Vec::from_iter((1..=10_u64).map(|n| (node(1), n.to_be_bytes().to_vec()))));
}

#[tokio::test(start_paused = true)]
async fn followers_hear_of_the_blocks_of_an_older_validator() {
    let line = Line::start(Some(1)).await;
    line.grow_by_a_batch().await;
    let height = Bytes::copy_from_slice(&10_u64.to_be_bytes());
    line.mesh.node(node(1)).publish(HEADS_TOPIC, height).unwrap();
    assert_eq!(line.heights().await, [10; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_neighbours_have_no_blocks_turns_to_a_validator() {
    let line = Line::start(Some(3)).await;
    grow(&line.chains[0]).await;
    sleep(Duration::from_millis(3 * Params::default().heartbeat_ms)).await;
    assert_eq!(line.heights().await, [1, 1, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_gets_old_blocks_slowly_turns_to_a_validator() {
    let line = Line::start_at(Time(3 * Params::default().heartbeat_ms), Some(3)).await;
    for _ in 0..30 {
        grow(&line.chains[0]).await;
    }
    for _ in 0..20 {
        grow(&line.chains[2]).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(line.heights().await, [30, 30, 20, 30]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_of_a_resting_ledger_rarely_asks_and_still_hears_of_each_block() {
    let line = Line::start(None).await;
    let heartbeat = Duration::from_millis(Params::default().heartbeat_ms);
    sleep(heartbeat).await;
    let before = line.mesh.opened_streams(node(4));
    for height in 1..=5 {
        grow(&line.chains[0]).await;
        sleep(heartbeat / 10).await;
        assert_eq!(line.heights().await, [height; 4]);
        sleep(heartbeat * 9 / 10).await;
    }
    let opened = line.mesh.opened_streams(node(4)) - before;
    assert!(opened <= 20, "{opened} requests in five heartbeats");
}
