//! Inputs are applied once and durably, and their effects arrive in order.

use super::{
    Node,
    clock::ManualClock,
    founding_parts, key,
    test_log::TestLog,
    test_machine::{Effect, Input, TestMachine},
};
use crate::{Config, Error, start};
use identity::{Digest, NetworkId};
use protocol::Time;
use std::{collections::BTreeSet, sync::Arc};
use tokio::task::JoinSet;
use work::Work;

#[tokio::test]
async fn an_input_is_applied_when_propose_returns() {
    let node = Node::start(&Config::default(), &TestLog::new()).await;
    for number in 0..5 {
        node.submit_input(Input::Add(number)).await;
        assert_eq!(node.state().await.added.last(), Some(&number));
    }
    node.cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn effects_arrive_in_log_order_after_those_of_the_new_leader() {
    let mut node = Node::start(&Config::default(), &TestLog::new()).await;
    for number in 0..100 {
        node.submit_input(Input::Add(number)).await;
    }
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    for number in 0..100 {
        assert_eq!(node.next_effects().await, [Effect::Added { number, at: Time(1_000) }]);
    }
}

#[tokio::test]
async fn a_thousand_concurrent_inputs_are_applied_once_each_in_few_writes() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    let before = log.append_count();
    log.hold(true);
    let mut callers = JoinSet::new();
    callers.spawn(add(&node, 0));
    log.wait_for_append(before).await;
    for number in 1..1_000 {
        callers.spawn(add(&node, number));
    }
    // The engine handles a read only after all of these inputs.
    assert!(node.state().await.added.is_empty());
    log.hold(false);
    callers.join_all().await;
    let added = node.state().await.added;
    assert_eq!(added.len(), 1_000);
    assert_eq!(added.into_iter().collect::<BTreeSet<_>>(), (0..1_000).collect());
    let writes = log.append_count() - before;
    assert!(writes < 10, "{writes} writes");
}

fn add(node: &Node, number: u64) -> impl Future<Output = ()> + use<> {
    let cluster = node.cluster.clone();
    async move { cluster.propose(Input::Add(number)).await.unwrap() }
}

#[tokio::test]
async fn nothing_is_acknowledged_before_it_is_durable() {
    let log = TestLog::new();
    let mut node = Node::start(&Config::default(), &log).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    let before = log.append_count();
    log.hold(true);
    let mut callers = JoinSet::new();
    callers.spawn(add(&node, 7));
    log.wait_for_append(before).await;
    // The engine handles a read only after the input, so the input could have been applied by now.
    assert!(node.state().await.added.is_empty());
    assert!(callers.try_join_next().is_none());
    assert!(node.effects.try_recv().is_err());
    log.hold(false);
    callers.join_all().await;
    assert_eq!(node.state().await.added, [7]);
}

#[tokio::test]
async fn a_slow_receiver_of_effects_misses_none() {
    let config = Config { effect_queue: 1, ..Config::default() };
    let mut node = Node::start(&config, &TestLog::new()).await;
    let mut callers = JoinSet::new();
    for number in 0..50 {
        callers.spawn(add(&node, number));
    }
    let mut numbers = BTreeSet::new();
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    while numbers.len() < 50 {
        for effect in node.next_effects().await {
            let Effect::Added { number, .. } = effect else { panic!("{effect:?}") };
            assert!(numbers.insert(number), "{number} came twice");
        }
    }
    callers.join_all().await;
    assert_eq!(node.state().await.added.len(), 50);
}

#[tokio::test]
async fn inputs_beyond_the_queue_limit_wait_and_are_applied() {
    let config = Config { input_bytes: 4_096, queue_bytes: 8_192, ..Config::default() };
    let node = Node::start(&config, &TestLog::new()).await;
    let mut callers = JoinSet::new();
    for _ in 0..20 {
        let cluster = node.cluster.clone();
        callers.spawn(async move { cluster.propose(Input::Text("x".repeat(4_000))).await });
    }
    while let Some(answer) = callers.join_next().await {
        assert_eq!(answer.unwrap(), Ok(()));
    }
}

#[tokio::test]
async fn an_input_that_is_too_large_is_refused() {
    let config = Config { input_bytes: 1_000, ..Config::default() };
    let node = Node::start(&config, &TestLog::new()).await;
    let result = node.cluster.propose(Input::Text("x".repeat(1_000))).await;
    assert_eq!(result, Err(Error::TooLarge { size_bytes: 1_009, limit_bytes: 1_000 }));
    node.submit_input(Input::Add(1)).await;
}

#[tokio::test]
async fn every_call_after_a_shutdown_fails_with_stopped() {
    let node = Node::start(&Config::default(), &TestLog::new()).await;
    node.submit_input(Input::Add(1)).await;
    let other = node.cluster.clone();
    let failed = other.failed();
    node.cluster.shutdown().await.unwrap();
    assert_eq!(other.propose(Input::Add(2)).await, Err(Error::Stopped));
    assert_eq!(other.read(TestMachine::clone).await, Err(Error::Stopped));
    assert_eq!(*failed.borrow(), None);
    other.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_shutdown_does_not_wait_for_unreceived_effects() {
    let config = Config { effect_queue: 1, ..Config::default() };
    let log = TestLog::new();
    let node = Node::start(&config, &log).await;
    let before = log.append_count();
    let mut callers = JoinSet::new();
    for number in 0..5 {
        let cluster = node.cluster.clone();
        callers.spawn(async move { cluster.propose(Input::Add(number)).await });
    }
    log.wait_for_append(before).await;
    node.cluster.shutdown().await.unwrap();
    callers.join_all().await;
}

#[tokio::test]
async fn the_work_state_machine_is_replicated() {
    let log = TestLog::new();
    let network = NetworkId(Digest::of("test", &[]));
    for start_number in 0..2 {
        let initial = Work::new(work::Config::default(), key(1), network);
        let clock = Arc::new(ManualClock::at(1_000));
        let (cluster, _effects) =
            start(founding_parts(&Config::default(), initial, log.clone(), clock)).await.unwrap();
        cluster.propose(work::Input::Connected(key(2))).await.unwrap();
        let seen = cluster.read(|work| work.network()).await.unwrap();
        assert_eq!(seen, network, "start {start_number}");
        cluster.shutdown().await.unwrap();
    }
}

#[test]
fn the_defaults_are_valid_and_unknown_settings_are_refused() {
    let config: Config = serde_json::from_str("{}").unwrap();
    assert_eq!(config, Config::default());
    assert_eq!(config.check(), Ok(()));
    assert!(config.engine().is_ok());
    assert!(serde_json::from_str::<Config>(r#"{"snapshots": 1}"#).is_err());
}

#[test]
fn an_invalid_setting_is_named() {
    let good = Config::default;
    let wrong = [
        ("snapshot_entries", Config { snapshot_entries: 0, ..good() }),
        ("input_bytes", Config { input_bytes: 1 << 30, ..good() }),
        ("queue_bytes", Config { queue_bytes: 1, ..good() }),
        ("election_ms", Config { election_ms: 100, ..good() }),
    ];
    for (field, config) in wrong {
        let error = config.check().unwrap_err().to_string();
        assert!(error.contains(field), "{error}");
    }
}
