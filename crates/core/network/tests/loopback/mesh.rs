//! Networks with more members than a node has neighbours.

use crate::support::{HERE, Node, QUIC, TCP, config, key, node, within};
use futures::{FutureExt, StreamExt};
use identity::PublicKey;
use network::{Address, Config, Network, Reach, contract};
use protocol::port::{Presence, Protocol, Streams, reachable};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::oneshot,
};

const ECHO: Protocol = Protocol("/polity/echo/1");

fn sparse() -> Config {
    Config { neighbours: 2, idle_connection_ms: 300, ..config(QUIC) }
}

fn through(seed: &Node, settings: Config) -> Config {
    Config { bootstrap: vec![seed.address()], ..settings }
}

/// The nodes 1 to `count`, which all join through the first one.
async fn mesh(count: u8, settings: Config) -> Vec<Node> {
    let members: Arc<BTreeSet<_>> = Arc::new((1..=count + 2).map(|n| key(n).public()).collect());
    let mut nodes = vec![node(1, settings.clone()).await];
    for n in 2..=count {
        nodes.push(node(n, through(&nodes[0], settings.clone())).await);
    }
    for node in &nodes {
        let members = members.clone();
        node.network.set_members(Arc::new(move |peer| members.contains(peer)));
    }
    until("a settled mesh", || is_settled(&nodes, settings.neighbours)).await;
    nodes
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let mut poll = tokio::time::interval(Duration::from_millis(20));
    within(what, async {
        while !holds() {
            poll.tick().await;
        }
    })
    .await;
}

/// Whether the nodes form a ring, and are connected only to a bounded number of mutual neighbours.
fn is_settled(nodes: &[Node], min: usize) -> bool {
    let all: BTreeMap<_, _> = nodes.iter().map(|it| (it.network.me(), &it.network)).collect();
    all.iter().zip(all.keys().cycle().skip(1)).all(|((me, network), next)| {
        let neighbours = network.neighbours();
        let is_mutual = |peer| all.get(peer).is_some_and(|it| it.neighbours().contains(me));
        (min..=min * 3 / 2).contains(&neighbours.len())
            && network.connections().next().now_or_never() == Some(Some(neighbours.len()))
            && neighbours.contains(next)
            && neighbours.iter().all(is_mutual)
    })
}

fn keys(nodes: &[Node]) -> Vec<PublicKey> {
    nodes.iter().map(|node| node.network.me()).collect()
}

/// The nodes that are not connected to `from`.
fn distant<'a>(nodes: &'a [Node], from: &Network) -> Vec<&'a Network> {
    let others = nodes.iter().map(|node| &node.network).filter(|it| it.me() != from.me());
    others.filter(|it| from.presence(&it.me()) == Presence::Unknown).collect()
}

#[tokio::test]
async fn connections_are_bounded_and_every_node_is_reached_by_its_key() {
    let settings = Config { neighbours: 4, dial_interval_ms: 200, ..sparse() };
    let mut nodes = mesh(24, settings.clone()).await;
    // This node has to queue its dials.
    let settings = Config { max_pending_connections: 4, ..through(&nodes[0], settings) };
    nodes.push(node(25, settings).await);
    until("a settled mesh", || is_settled(&nodes, 4)).await;
    let reached = within("all dials", reachable(&nodes[24].network, keys(&nodes))).await;
    assert_eq!(reached.len(), nodes.len());
    nodes.drain(..8);
    until("a mesh without the seed", || is_settled(&nodes, 4)).await;
}

#[tokio::test]
async fn only_a_hold_or_a_stream_keeps_a_connection() {
    let nodes = mesh(8, sparse()).await;
    let home = &nodes[7].network;
    let [held, busy, passing, ..] = distant(&nodes, home)[..] else { panic!("too few") };
    let hold = home.hold(held.me());
    drop(home.hold(held.me()));
    within("a dial", contract::wait_until_up(home, held.me())).await;
    let _incoming = busy.accept(ECHO).unwrap();
    let _stream = home.open(busy.me(), ECHO).await.unwrap();
    for _ in 0..2 {
        assert!(home.connect(passing.me()).await);
        let ends = || [home.presence(&passing.me()), passing.presence(&home.me())];
        until("an idle connection closes", || !ends().contains(&Presence::Online)).await;
        assert_eq!(ends(), [Presence::Unknown; 2]);
    }
    assert_eq!([held, busy].map(|it| home.presence(&it.me())), [Presence::Online; 2]);
    drop(hold);
    until("the end of the hold", || home.presence(&held.me()) == Presence::Unknown).await;
}

#[tokio::test]
async fn a_node_that_restarts_elsewhere_is_found_despite_a_stale_connection() {
    // No timer ends the stale connection within this test.
    let patient = Config { quic_idle_ms: 600_000, ..sparse() };
    let nodes = mesh(8, patient.clone()).await;
    let before = node(9, Config { listen: vec![TCP.into()], ..patient.clone() }).await;
    let (home, peer) = (&nodes[7].network, before.network.me());
    let _hold = home.hold(peer);
    let cut = connect_by_cable(home, &before).await;
    cut.await;
    drop(before);
    let again = node(9, through(&nodes[0], patient)).await;
    let _incoming = again.network.accept(ECHO).unwrap();
    within("a stream", async { while home.open(peer, ECHO).await.is_err() {} }).await;
    let at = again.address().at;
    until("the address", || nodes.iter().all(|it| it.network.addresses_of(&peer).contains(&at)))
        .await;
}

/// Connects two nodes through a TCP proxy. The returned future silences it without closing it.
async fn connect_by_cable(from: &Network, to: &Node) -> impl Future<Output = ()> + use<> {
    let Address { peer, at } = to.address();
    let port: u16 = at.rsplit('/').next().unwrap().parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    from.know(peer, vec![format!("/ip4/127.0.0.1/tcp/{}", listener.local_addr().unwrap().port())]);
    let (cut, is_cut) = oneshot::channel::<oneshot::Sender<()>>();
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        drop(listener);
        let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
            done = is_cut => done.unwrap().send(()).unwrap(),
        }
        std::future::pending::<()>().await;
    });
    within("up", contract::wait_until_up(from, peer)).await;
    async move {
        let (done, is_done) = oneshot::channel();
        cut.send(done).unwrap();
        is_done.await.unwrap();
    }
}

#[tokio::test]
async fn a_peer_that_falls_silent_is_offline() {
    let settings = Config { quic_keep_alive_ms: 100, quic_idle_ms: 1_000, ..config(TCP) };
    let (a, b) = (node(1, settings.clone()).await, node(2, settings).await);
    let (cut, peer) = (connect_by_cable(&a.network, &b).await, b.network.me());
    assert_eq!(a.network.neighbours(), [peer], "a neighbour is listed from its `Up` on");
    let mut events = a.network.events();
    cut.await;
    drop(b);
    within("down", contract::wait_until_down(&mut events, peer)).await;
    assert_eq!(a.network.presence(&peer), Presence::Offline);
    assert!(!a.network.connect(peer).await);
}

#[tokio::test]
async fn the_two_sides_of_a_partition_meet_again() {
    let nodes = mesh(8, Config { offence_limit: 1, ban_ms: 2_000, ..sparse() }).await;
    let (left, right) = nodes.split_at(4);
    let mut events = futures::stream::select_all(left.iter().map(|node| node.network.events()));
    for node in left {
        for peer in keys(right) {
            node.network.penalise(peer, protocol::port::Offence::Flooding);
        }
    }
    let is_down = |event| async move { matches!(event, protocol::port::PeerEvent::Down(_)) };
    within("a partition", events.by_ref().any(is_down)).await;
    until("one mesh", || is_settled(&nodes, 2)).await;
}

#[tokio::test]
async fn strangers_stay_connected_without_taking_the_places_of_neighbours() {
    let gated = Config { for_strangers: Some(vec![network::PEERS]), ..sparse() };
    let members = mesh(3, gated.clone()).await;
    let seed = &members[0].network;
    let mut strangers = Vec::new();
    for n in 10..14 {
        // Without a roster, a node asks everybody to be its neighbour.
        let stranger = node(n, through(&members[0], sparse())).await;
        let hold = stranger.network.hold(seed.me());
        within("up", contract::wait_until_up(&stranger.network, seed.me())).await;
        strangers.push((stranger, hold));
    }
    let newcomer = node(14, through(&members[0], gated)).await;
    until("a source of the ledger", || newcomer.network.neighbours().contains(&seed.me())).await;
    assert_eq!(BTreeSet::from_iter(seed.neighbours()), BTreeSet::from_iter(keys(&members[1..])));
}

#[tokio::test]
async fn nodes_that_nobody_can_dial_are_reached_with_and_without_relays() {
    let nodes = mesh(8, sparse()).await;
    let [(relayed, _first), (hidden, _second)] = [(9, 1), (10, 0)].map(|(n, max_relays)| {
        let mut settings = Config { listen: Vec::new(), ..through(&nodes[0], sparse()) };
        settings.relay.max_relays = max_relays;
        network::start(settings, &key(n), HERE).unwrap()
    });
    until("connections to all", || hidden.peers().len() == 9).await;
    until("a distant node", || !distant(&nodes, &relayed).is_empty()).await;
    let home = distant(&nodes, &relayed)[0];
    let _incoming = relayed.accept(ECHO).unwrap();
    let _stream = home.open(relayed.me(), ECHO).await.unwrap();
    assert!(matches!(home.reach(&relayed.me()), Some(Reach::Relay(_))));
}
