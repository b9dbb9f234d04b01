//! Tests of serving blocks.

use super::{super::message::Presence, *};
use futures::{AsyncReadExt, AsyncWriteExt};
use protocol::port::Offence;
use std::collections::HashSet;

fn presence(cid: &Cid, here: bool) -> Presence {
    Presence { name: Name::of(cid), here }
}

#[tokio::test]
async fn blocks_and_presences_are_sent_over_a_separate_stream() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    node.store(&[blob(0), blob(1)]).await;
    let list = wants([
        want(&blob(0).0, Kind::Block),
        want(&blob(1).0, Kind::Have),
        want(&blob(2).0, Kind::Block),
        Entry { send_dont_have: false, ..want(&blob(3).0, Kind::Have) },
    ]);
    peer.send(1, &list).await;
    let answer = peer.receive().await;
    assert_eq!(answer.blocks, [payload(&blob(0))]);
    let presences: HashSet<_> =
        answer.presences.into_iter().map(|one| (one.name, one.here)).collect();
    let expected = [(Name::of(&blob(1).0), true), (Name::of(&blob(2).0), false)];
    assert_eq!(presences, HashSet::from(expected));
    // The next answer uses the same stream.
    peer.send(1, &wants([want(&blob(1).0, Kind::Block)])).await;
    assert_eq!(peer.receive().await.blocks, [payload(&blob(1))]);
    assert_eq!(mesh.opened_streams(key(1)), 1);
}

#[tokio::test]
async fn an_unused_stream_is_closed_and_reopened_when_needed() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    node.store(&[blob(0)]).await;
    peer.send(1, &wants([want(&blob(0).0, Kind::Have)])).await;
    peer.receive().await;
    let mut stream = peer.stream.take().expect("the peer received a message on it");
    node.clock.advance(Config::default().idle_ms);
    assert_eq!(read_length(&mut stream).await.expect("a clean end"), None);
    peer.send(1, &wants([want(&blob(0).0, Kind::Have)])).await;
    assert_eq!(peer.receive().await.presences, [presence(&blob(0).0, true)]);
    assert_eq!(mesh.opened_streams(key(1)), 2);
}

#[tokio::test]
async fn a_want_is_remembered_until_the_block_comes_or_it_is_cancelled() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    let all = [0, 1, 2, 3].map(blob);
    let mut list: Vec<_> = all.iter().map(|(cid, _)| want(cid, Kind::Block)).collect();
    list[3].kind = Kind::Have;
    peer.send(1, &wants(list.clone())).await;
    assert_eq!(
        peer.receive().await.presences.len(),
        4,
        "all are missing, and the answer comes at once"
    );
    list[1].cancel = true;
    list.truncate(2);
    peer.send(1, &wants([list.remove(1), want(&blob(9).0, Kind::Have)])).await;
    peer.receive().await;
    node.store(&all).await;
    // The first block is reported with `notify_stored`; the others are found by the regular check.
    node.bitswap.notify_stored(&[all[0].0]).await;
    assert_eq!(peer.receive().await.blocks, [payload(&all[0])]);
    node.clock.advance(Config::default().look_ms);
    let answer = peer.receive().await;
    assert_eq!(answer.blocks, [payload(&all[2])]);
    assert_eq!(answer.presences, [presence(&all[3].0, true)]);
}

#[tokio::test]
async fn a_full_list_replaces_what_was_wanted_before() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    peer.send(1, &wants([want(&blob(0).0, Kind::Block)])).await;
    peer.receive().await;
    let full = Message { full: true, ..wants([want(&blob(1).0, Kind::Block)]) };
    peer.send(1, &full).await;
    peer.receive().await;
    node.store(&[blob(0), blob(1)]).await;
    node.bitswap.notify_stored(&[blob(0).0, blob(1).0]).await;
    assert_eq!(peer.receive().await.blocks, [payload(&blob(1))]);
}

#[tokio::test]
async fn a_block_that_the_gate_refuses_looks_missing_until_it_is_allowed() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    node.store(&[blob(0), blob(1)]).await;
    lock(&node.gate.0).push(blob(0).0);
    for kind in [Kind::Have, Kind::Block] {
        peer.send(1, &wants([want(&blob(0).0, kind)])).await;
        let answer = peer.receive().await;
        assert_eq!((answer.presences, answer.blocks), (vec![presence(&blob(0).0, false)], vec![]));
    }
    lock(&node.gate.0).clear();
    node.clock.advance(Config::default().look_ms);
    assert_eq!(peer.receive().await.blocks, [payload(&blob(0))]);
}

#[tokio::test]
async fn a_block_above_the_size_limit_looks_missing() {
    let mesh = Mesh::new();
    let config = Config { block_bytes: 100, ..Config::default() };
    let node = node(&mesh, 1, config);
    let mut peer = ScriptedPeer::new(&mesh, 2);
    node.store(&[blob(1), blob(9)]).await;
    // Neither does the node say that it has a block which it would not send.
    for kind in [Kind::Have, Kind::Block] {
        peer.send(1, &wants([want(&blob(9).0, kind), want(&blob(1).0, Kind::Block)])).await;
        let answer = peer.receive().await;
        assert_eq!(answer.blocks, [payload(&blob(1))]);
        assert_eq!(answer.presences, [presence(&blob(9).0, false)]);
    }
    // The regular check finds other blocks, and does not offer this one again.
    for n in [0, 2] {
        peer.send(1, &wants([want(&blob(n).0, Kind::Block)])).await;
        assert_eq!(peer.receive().await.presences, [presence(&blob(n).0, false)]);
        node.store(&[blob(n)]).await;
        node.clock.advance(Config::default().look_ms);
        let answer = peer.receive().await;
        assert_eq!((answer.blocks, answer.presences), (vec![payload(&blob(n))], vec![]));
    }
}

#[tokio::test]
async fn many_blocks_are_split_into_messages_below_the_limit() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    let blocks: Vec<_> = (0..12_u8)
        .map(|n| {
            let block = Block::of(Codec::Raw, vec![n; 900 << 10]);
            (block.cid, block.bytes)
        })
        .collect();
    node.store(&blocks).await;
    peer.send(1, &wants(blocks.iter().map(|(cid, _)| want(cid, Kind::Block)))).await;
    let mut got = 0;
    while got < blocks.len() {
        let answer = peer.receive().await;
        assert!(answer.blocks.iter().map(|block| block.data.len()).sum::<usize>() <= 2 << 20);
        got += answer.blocks.len();
    }
}

#[tokio::test]
async fn an_answer_repeats_the_cid_in_the_bytes_of_the_request() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::new(&mesh, 2);
    let block = Block::of(Codec::DagPb, &b"node"[..]);
    node.store(&[(block.cid, block.bytes.clone())]).await;
    let old = [&[0x12, 0x20][..], block.cid.digest().as_bytes()].concat();
    let name = Name::parse(&old).expect("version 0");
    let unknown = Name::parse(&[1, 0x78, 0x12, 1, 7]).expect("another codec");
    let list = [
        Entry { name, ..want(&block.cid, Kind::Block) },
        Entry { name: unknown.clone(), ..want(&block.cid, Kind::Block) },
    ];
    peer.send(1, &wants(list)).await;
    let answer = peer.receive().await;
    assert_eq!(answer.blocks[0].prefix, [0, 0x70, 0x12, 0x20][..]);
    assert_eq!(answer.presences, [Presence { name: unknown, here: false }]);
}

#[tokio::test]
async fn a_peer_with_only_the_older_version_gets_answers_in_it() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config::default());
    let mut peer = ScriptedPeer::with_protocol(&mesh, 2, OLDER_PROTOCOLS[0]);
    node.store(&[blob(0)]).await;
    peer.send(1, &wants([want(&blob(0).0, Kind::Block)])).await;
    assert_eq!(peer.receive().await.blocks, [payload(&blob(0))]);
}

#[tokio::test]
async fn long_wantlists_are_no_offence_and_all_that_they_cancel_is_cancelled() {
    let mesh = Mesh::new();
    let node = node(&mesh, 1, Config { wants_per_peer: 2, ..Config::default() });
    let mut peer = ScriptedPeer::new(&mesh, 2);
    peer.send(1, &wants([0, 1].map(|n| want(&blob(n).0, Kind::Block)))).await;
    assert_eq!(peer.receive().await.presences.len(), 2);
    // More wants than the limit, and behind them the old ones cancelled.
    let cancel = |n| Entry { cancel: true, ..want(&blob(n).0, Kind::Block) };
    let low = |n| Entry { priority: 0, ..want(&blob(n).0, Kind::Have) };
    let list = [low(2), low(3), want(&blob(4).0, Kind::Have), cancel(0), cancel(1)];
    peer.send(1, &wants(list)).await;
    let presences = peer.receive().await.presences;
    assert_eq!(presences.len(), 2);
    assert!(presences.contains(&presence(&blob(4).0, false)), "the most urgent one is there");
    node.store(&[blob(0), blob(1), blob(4)]).await;
    node.bitswap.notify_stored(&[blob(0).0, blob(1).0, blob(4).0]).await;
    let answer = peer.receive().await;
    assert_eq!((answer.blocks, answer.presences), (vec![], vec![presence(&blob(4).0, true)]));
    assert_eq!(mesh.offences(), []);
}

#[tokio::test]
async fn floods_are_refused_and_malformed_messages_penalised() {
    let mesh = Mesh::new();
    let _node = node(&mesh, 1, Config { streams_per_peer: 1, ..Config::default() });
    let bad = |n: u8| mesh.node(key(n));
    bad(3)
        .open(key(1), PROTOCOL)
        .await
        .expect("open")
        .write_all(&[2, 0x0a, 9])
        .await
        .expect("sent");
    mesh.wait_for_offences(1).await;
    let long = [0xff, 0xff, 0xff, 0xff, 0x0f];
    bad(4).open(key(1), PROTOCOL).await.expect("open").write_all(&long).await.expect("sent");
    mesh.wait_for_offences(2).await;
    let flooder = bad(5);
    let _served = flooder.open(key(1), PROTOCOL).await.expect("open");
    let mut surplus = flooder.open(key(1), PROTOCOL).await.expect("open");
    assert!(surplus.read_exact(&mut [0]).await.is_err(), "the server closes it");
    let offences: Vec<_> = mesh.offences().into_iter().map(|(_, by, what)| (by, what)).collect();
    let expected = [(key(3), Offence::Malformed), (key(4), Offence::Oversized)];
    assert_eq!(offences, expected);
}

#[tokio::test]
async fn a_peer_that_does_not_read_does_not_delay_others() {
    let mesh = Mesh::new();
    // The memory suffices for the messages of two peers.
    let config = Config { memory_bytes: 4 << 20, ..Config::default() };
    let node = node(&mesh, 1, config);
    let block = Block::of(Codec::Raw, vec![7; 1 << 20]);
    node.store(&[(block.cid, block.bytes)]).await;
    let idle = ScriptedPeer::new(&mesh, 2);
    let mut reads = ScriptedPeer::new(&mesh, 3);
    let list = wants([want(&block.cid, Kind::Block)]);
    idle.send(1, &list).await;
    for _ in 0..5 {
        reads.send(1, &list).await;
        assert_eq!(reads.receive().await.blocks.len(), 1);
    }
}
