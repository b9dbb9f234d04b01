//! The state after a restart, a crash or a snapshot.

use super::{
    Node,
    clock::ManualClock,
    founding_parts, key,
    test_log::TestLog,
    test_machine::{Effect, Input, TestMachine},
};
use crate::{
    ClusterParts, Config, Error,
    engine::{LeaderId, LogId, Member},
    record, start,
    store::JOINED,
};
use protocol::{Time, port::Log};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Frequent snapshots, and no entries kept behind them.
fn frequent_snapshots() -> Config {
    Config { snapshot_entries: 20, keep_entries: 0, ..Config::default() }
}

async fn add(node: &Node, numbers: std::ops::Range<u64>) {
    for number in numbers {
        node.submit_input(Input::Add(number)).await;
    }
}

#[tokio::test]
async fn a_restart_keeps_the_state_and_requests_effects_again() {
    let log = TestLog::new();
    for start_number in 0..4 {
        let mut node = Node::start(&Config::default(), &log).await;
        let known = usize::try_from(start_number * 10).unwrap();
        assert_eq!(node.next_effects().await, [Effect::Led { added: known }]);
        assert_eq!(node.state().await.added, (0..start_number * 10).collect::<Vec<_>>());
        add(&node, start_number * 10..start_number * 10 + 10).await;
        for number in start_number * 10..start_number * 10 + 10 {
            assert_eq!(node.next_effects().await, [Effect::Added { number, at: Time(1_000) }]);
        }
        node.cluster.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn a_snapshot_replaces_the_entries_before_it() {
    let log = TestLog::new();
    let node = Node::start(&frequent_snapshots(), &log).await;
    add(&node, 0..100).await;
    log.wait_until_purged(20).await;
    let state = node.state().await;
    node.cluster.shutdown().await.unwrap();

    let mut node = Node::start(&frequent_snapshots(), &log).await;
    assert_eq!(node.state().await, state);
    assert_eq!(node.next_effects().await, [Effect::Led { added: 100 }]);
    let before = log.range().start;
    add(&node, 100..200).await;
    log.wait_until_purged(before + 20).await;
    assert_eq!(node.state().await.added, (0..200).collect::<Vec<_>>());
    node.cluster.shutdown().await.unwrap();
    assert!(log.range().end - log.range().start < 100, "{:?}", log.range());
}

#[tokio::test]
async fn a_crash_loses_no_acknowledged_input() {
    for wanted in [1, 7, 40, 150, 199] {
        let log = TestLog::new();
        let node = Node::start(&frequent_snapshots(), &log).await;
        let mut callers = JoinSet::new();
        for number in 0..200 {
            let cluster = node.cluster.clone();
            callers
                .spawn(async move { cluster.propose(Input::Add(number)).await.map(|()| number) });
        }
        let mut acknowledged = Vec::new();
        while acknowledged.len() < wanted {
            acknowledged.push(callers.join_next().await.unwrap().unwrap().unwrap());
        }
        let crashed = log.fork();
        drop((callers, node));

        let node = Node::start(&frequent_snapshots(), &crashed).await;
        let mut added = node.state().await.added;
        for number in acknowledged {
            assert!(added.contains(&number), "{number} is lost");
        }
        let count = added.len();
        added.sort_unstable();
        added.dedup();
        assert_eq!(added.len(), count, "applied twice");
        node.submit_input(Input::Add(1_000)).await;
    }
}

#[tokio::test]
async fn a_cluster_that_is_dropped_can_be_started_again() {
    let log = TestLog::new();
    for start_number in 0..3 {
        let node = Node::start(&Config::default(), &log).await;
        assert_eq!(node.state().await.added.len(), start_number);
        node.submit_input(Input::Add(1)).await;
        drop(node);
    }
}

#[tokio::test]
async fn a_founding_that_a_crash_interrupted_is_completed() {
    let log = TestLog::new();
    log.hold(true);
    let clock = Arc::new(ManualClock::at(0));
    let mut founding = JoinSet::new();
    let (founding_log, time) = (log.clone(), clock.clone());
    founding.spawn(async move {
        start(founding_parts(&Config::default(), TestMachine::default(), founding_log, time))
            .await
            .map(|_| ())
    });
    log.wait_for_append(0).await;
    let crashed = log.fork();
    assert!(crashed.has("origin"));
    founding.shutdown().await;
    let node = Node::start(&Config::default(), &crashed).await;
    node.submit_input(Input::Add(1)).await;
}

#[tokio::test]
async fn the_initial_state_is_fixed_when_the_cluster_is_founded() {
    let log = TestLog::new();
    let clock = Arc::new(ManualClock::at(0));
    for first in [5, 6] {
        let initial = TestMachine { added: vec![first], ..TestMachine::default() };
        let (cluster, _effects) =
            start(founding_parts(&Config::default(), initial, log.clone(), clock.clone()))
                .await
                .unwrap();
        assert_eq!(cluster.read(|machine| machine.added.clone()).await.unwrap(), [5]);
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn the_log_of_another_node_is_refused() {
    let log = TestLog::new();
    Node::start(&Config::default(), &log).await.cluster.shutdown().await.unwrap();
    let clock = Arc::new(ManualClock::at(0));
    let parts = founding_parts(&Config::default(), TestMachine::default(), log, clock);
    let started = start(ClusterParts { me: key(2), ..parts }).await;
    assert_eq!(started.err(), Some(Error::Foreign { owner: key(1), me: key(2) }));
}

#[tokio::test]
async fn an_altered_log_is_refused() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    add(&node, 0..5).await;
    node.cluster.shutdown().await.unwrap();
    let end = log.range().end;
    log.append(end, vec![bytes::Bytes::from_static(b"\x01nonsense")]).await.unwrap();
    let clock = Arc::new(ManualClock::at(0));
    let started =
        start(founding_parts(&Config::default(), TestMachine::default(), log, clock)).await;
    assert!(matches!(started.err(), Some(Error::Unreadable { .. })));
}

/// The node was once the only member of its cluster. It was removed, joined again with an empty
/// disk, and has only the first entries of the log so far.
#[tokio::test(start_paused = true)]
async fn a_readmitted_member_does_not_lead_because_of_old_entries() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    node.submit_input(Input::Add(1)).await;
    node.cluster.shutdown().await.unwrap();
    let leader_id = LeaderId { term: 9, node_id: Member(key(2)) };
    let joined = LogId { leader_id, index: 100 };
    log.set(JOINED, record::encode_position(joined)).await.unwrap();
    let node = Node::start(&Config::default(), &log).await;
    // Simulated time, as long as a hundred elections take.
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!((node.cluster.leader(), node.cluster.status().term), (None, 1));
    node.cluster.shutdown().await.unwrap();
}
