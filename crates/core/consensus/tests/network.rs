//! Complete validators with streams in memory: agreement, crashes, restarts, and peers that break
//! the protocol.

#![allow(clippy::unwrap_used)]

use crate::support::{Network, chain::tx, within_timeout};
use commonware_codec::{Copying, DecodeExt, Encode};
use commonware_consensus::{
    simplex::{
        scheme::ed25519::Scheme,
        types::{Notarize, Proposal, Vote},
    },
    types::{Epoch, Round, View},
};
use commonware_cryptography::{ed25519, sha256};
use commonware_utils::ordered::Set;
use consensus::{Error, Event, create_journal, journal_exists};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use protocol::port::{Offence, Protocol, Streams, read_frame, write_frame};
use protocol::{Certificate, HashedTx};
use std::fs;

#[tokio::test(flavor = "multi_thread")]
async fn four_validators_agree_on_transactions_submitted_anywhere() {
    let network = Network::started(4);
    let digests: Vec<_> = (0..40).map(|n| network.submit(n as usize % 4, n)).collect();
    for digest in digests {
        network.wait_for_all(&[0, 1, 2, 3], digest).await;
    }
    let network = network.stop_all_and_check().await;
    for index in 0..4 {
        let blocks = network.chains[index].blocks();
        let txs: usize = blocks.iter().map(|entry| entry.block.txs.len()).sum();
        assert_eq!(txs, 40, "each transaction once");
        assert!(network.assert_certified(index) > 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_validator_makes_a_chain() {
    let network = Network::started(1);
    for number in 0..3 {
        let digest = network.submit(0, number);
        network.wait_for_all(&[0], digest).await;
    }
    let network = network.stop_all_and_check().await;
    assert_eq!(network.assert_certified(0), network.chains[0].blocks().len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_validator_catches_up_with_the_other_three() {
    let mut network = Network::started(4);
    let digest = network.submit(3, 0);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    network.stop(3).await;
    let left_at = network.chains[3].height();

    let mut number = 1;
    while network.chains[0].height() < left_at + 220 {
        let digest = network.submit(number as usize % 3, number);
        within_timeout("three go on", network.chains[0].wait_for_tx(digest)).await;
        number += 1;
    }
    network.start(3);
    let height = network.chains[0].height();
    within_timeout("it catches up", network.chains[3].reaches(height)).await;
    let digest = network.submit(3, number);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    let network = network.stop_all_and_check().await;
    assert!(network.chains[3].height() > left_at + 220);
    assert!(network.assert_certified(3) > 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_validators_restart_from_their_journals_with_one_chain() {
    let mut network = Network::started(4);
    let mut number = 0;
    for _ in 0..3 {
        for _ in 0..10 {
            let digest = network.submit(number as usize % 4, number);
            network.wait_for_all(&[0, 1, 2, 3], digest).await;
            number += 1;
        }
        // Transactions that are in progress during the stop. They may or may not become final.
        for index in 0..4 {
            network.submit(index, 1_000_000 + number + index as u64);
        }
        for index in 0..4 {
            network.stop(index).await;
        }
        network.assert_one_chain();
        for index in 0..4 {
            network.try_start(index, true).expect("the journals are there");
        }
    }
    let digest = network.submit(0, number);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_without_its_journal_does_not_vote_again() {
    let mut network = Network::new(4);
    // Without the fourth validator, the first block needs the vote of the third.
    (0..3).for_each(|index| network.start(index));
    let digest = network.submit(0, 1);
    network.wait_for_all(&[0, 1, 2], digest).await;
    network.start(3);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    network.stop(2).await;
    assert!(journal_exists(&network.dir(2)).unwrap());

    fs::remove_dir_all(network.dir(2).join("engine")).unwrap();
    assert!(!journal_exists(&network.dir(2)).unwrap());
    let refused = network.try_start(2, false).expect_err("it voted before");
    assert!(matches!(refused, Error::JournalMissing { .. }), "{refused}");

    fs::remove_dir_all(network.dir(2)).unwrap();
    let refused = network.try_start(2, true).expect_err("there was a journal");
    assert!(matches!(refused, Error::JournalMissing { .. }), "{refused}");
    create_journal(&network.dir(2)).unwrap();
    assert!(journal_exists(&network.dir(2)).unwrap(), "a new one, for a new key");

    let digest = network.submit(0, 2);
    network.wait_for_all(&[0, 1, 3], digest).await;
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_that_know_no_question_about_earlier_votes_do_not_stall_a_validator() {
    let mut network = Network::new(2);
    let older = network.mesh.node(network.keys[1].public());
    let released = [
        "/polity/bft-votes/1",
        "/polity/bft-certificates/1",
        "/polity/bft-resolver/1",
        "/polity/bft-backfill/1",
        "/polity/bft-blocks/1",
        "/polity/bft-mempool/2",
    ];
    let mut channels = released.map(|name| older.accept(Protocol(name)).unwrap());
    network.start(0);
    let mut streams = Vec::new();
    for incoming in &mut channels {
        let mut stream = within_timeout("a stream", incoming.next()).await.unwrap().stream;
        stream.write_all(&[1]).await.unwrap();
        streams.push(stream);
    }
    let vote = within_timeout("a vote", read_frame(&mut streams[0], 1_000)).await;
    assert!(vote.unwrap().is_some());
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_transaction_is_dropped_and_the_chain_continues() {
    let network = Network::started(4);
    for chain in &network.chains {
        chain.refuse(tx(7).digest());
    }
    network.submit(0, 7);
    let digest = network.submit(1, 8);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    let network = network.stop_all_and_check().await;
    let stale = tx(7).digest();
    let blocks = network.chains[0].blocks();
    assert!(blocks.iter().flat_map(|entry| &entry.block.txs).all(|tx| tx.digest() != stale));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_ledger_stops_only_its_own_validator() {
    let mut network = Network::new(4);
    network.chains[1].fail_at(2);
    for index in 0..4 {
        network.start(index);
    }
    for number in 0..4 {
        let digest = network.submit(0, number);
        network.wait_for_all(&[0, 2, 3], digest).await;
    }
    let dead = network.handles[1].take().unwrap();
    let reason = within_timeout("it says that it is dead", dead.failed()).await;
    assert!(reason.contains("told to fail"), "{reason}");
    assert!(dead.submit(HashedTx::new(tx(9))).await.is_err());
    assert!(matches!(dead.shutdown().await, Err(Error::Stopped(_))));
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_are_refused_and_oversized_frames_penalised() {
    let mut network = Network::started(4);
    let digest = network.submit(0, 1);
    network.wait_for_all(&[0, 1, 2, 3], digest).await;
    let validator = network.keys[0].public();
    let votes = Protocol("/polity/bft-votes/1");

    let stranger = crate::support::chain::key(99).public();
    let port = network.mesh.node(stranger);
    let mut stream = port.open(validator, votes).await.unwrap();
    let mut welcome = [0];
    let closed = within_timeout("the stream closes", stream.read(&mut welcome)).await;
    assert!(matches!(closed, Ok(0) | Err(_)), "a stranger is not welcome");
    // It could be a validator of an epoch that this one does not know yet.
    let events = network.events[0].as_mut().unwrap();
    let event = within_timeout("the node hears of it", events.recv()).await;
    assert_eq!(event, Some(Event::LaterEpoch(stranger)));

    // A validator sends an oversized frame.
    network.stop(3).await;
    let attacker = network.keys[3].public();
    let port = network.mesh.node(attacker);
    let mut stream = port.open(validator, votes).await.unwrap();
    within_timeout("a validator is welcome", stream.read_exact(&mut welcome)).await.unwrap();
    let sent = write_frame(&mut *stream, &vec![0; 1 << 20]).await;
    let event = within_timeout("it is blocked", network.events[0].as_mut().unwrap().recv()).await;
    assert_eq!(event, Some(Event::Blocked(attacker)), "{sent:?}");
    assert!(network.mesh.offences().contains(&(validator, attacker, Offence::Oversized)));

    // It stays blocked, while the other validators continue.
    let mut again = port.open(validator, votes).await.unwrap();
    let closed = within_timeout("the stream closes", again.read(&mut welcome)).await;
    assert!(matches!(closed, Ok(0) | Err(_)));
    again.close().await.ok();
    let digest = network.submit(1, 2);
    network.wait_for_all(&[0, 1, 2], digest).await;
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_that_sends_an_invalid_transaction_is_blocked() {
    let mut network = Network::started(4);
    network.stop(3).await;
    let (validator, attacker) = (network.keys[0].public(), network.keys[3].public());
    let port = network.mesh.node(attacker);
    let mut stream = port.open(validator, Protocol("/polity/bft-mempool/2")).await.unwrap();
    within_timeout("it is welcome", stream.read_exact(&mut [0])).await.unwrap();
    write_frame(&mut *stream, b"not a transaction").await.unwrap();
    let event = within_timeout("it is blocked", network.events[0].as_mut().unwrap().recv()).await;
    assert_eq!(event, Some(Event::Blocked(attacker)));
    network.stop_all_and_check().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_votes_of_one_validator_in_one_view_become_evidence() {
    let mut network = Network::new(4);
    for index in 0..3 {
        network.start(index);
    }
    let digest = network.submit(0, 1);
    network.wait_for_all(&[0, 1, 2], digest).await;

    let private = ed25519::PrivateKey::decode(Copying(network.keys[3].seed())).unwrap();
    let keys = network.keys.iter().map(|key| ed25519::PublicKey::decode(Copying(&key.public().0)));
    let set = Set::try_from(keys.collect::<Result<Vec<_>, _>>().unwrap()).unwrap();
    let namespace = Certificate::namespace(network.settings.network);
    let scheme = Scheme::signer(&namespace, set, private).expect("a validator");
    let vote = |payload: u8| {
        let round = Round::new(Epoch::new(0), View::new(1));
        let proposal = Proposal::new(round, View::new(0), sha256::Digest([payload; 32]));
        Vote::Notarize(Notarize::sign(&scheme, proposal).unwrap()).encode()
    };

    let (validator, attacker) = (network.keys[0].public(), network.keys[3].public());
    let port = network.mesh.node(attacker);
    let mut stream = port.open(validator, Protocol("/polity/bft-votes/1")).await.unwrap();
    within_timeout("it is welcome", stream.read_exact(&mut [0])).await.unwrap();
    for payload in [1, 2] {
        write_frame(&mut *stream, &vote(payload)).await.unwrap();
    }
    let events = network.events[0].as_mut().unwrap();
    let evidence = within_timeout("evidence", async {
        loop {
            match events.recv().await.expect("it runs") {
                Event::Evidence(evidence) => return evidence,
                Event::Blocked(_) | Event::LaterEpoch(_) => {}
            }
        }
    })
    .await;
    let accused = evidence.check(network.settings.network);
    assert_eq!(accused, Ok(attacker), "the evidence is valid");
    network.stop_all_and_check().await;
}
