//! A failed disk, a panicking state machine or a missing receiver stops the cluster with a reason.

use super::{
    Node,
    clock::ManualClock,
    founding_parts,
    test_log::TestLog,
    test_machine::{Input, TestMachine},
};
use crate::{Config, Error, start};
use std::sync::Arc;
use tokio::task::JoinSet;

async fn reason(node: &Node) -> String {
    let mut failed = node.cluster.failed();
    let reason = failed.wait_for(Option::is_some).await.unwrap().clone();
    reason.unwrap()
}

fn assert_failed<T: std::fmt::Debug>(answer: Result<T, Error>, reason: &str) {
    match answer {
        Err(Error::Failed(text)) => assert!(text.contains(reason), "{text}"),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_failed_write_stops_the_cluster_with_its_reason() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    node.submit_input(Input::Add(1)).await;
    log.fail_writes();
    assert_failed(node.cluster.propose(Input::Add(2)).await, "the disk is on fire");
    assert!(reason(&node).await.contains("the disk is on fire"));
    assert_failed(node.cluster.propose(Input::Add(3)).await, "the disk is on fire");
    assert_failed(node.cluster.read(TestMachine::clone).await, "the disk is on fire");
    assert_failed(node.cluster.clone().shutdown().await, "the disk is on fire");
    // The log has the acknowledged input and lacks the failed one.
    let node = Node::start(&Config::default(), &log.fork()).await;
    assert_eq!(node.state().await.added, [1]);
}

#[tokio::test]
async fn every_waiting_caller_gets_an_error_when_the_log_fails() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    let before = log.append_count();
    log.hold(true);
    let mut callers = JoinSet::new();
    for number in 0..100 {
        let cluster = node.cluster.clone();
        callers.spawn(async move { cluster.propose(Input::Add(number)).await });
    }
    log.wait_for_append(before).await;
    log.fail_writes();
    log.hold(false);
    while let Some(answer) = callers.join_next().await {
        assert_failed(answer.unwrap(), "the disk is on fire");
    }
}

#[tokio::test]
async fn a_snapshot_that_cannot_be_written_stops_the_cluster() {
    let log = TestLog::new();
    let config = Config { snapshot_entries: 10, ..Config::default() };
    let node = Node::start(&config, &log).await;
    log.refuse("snapshot");
    for number in 0..20 {
        // The engine takes the snapshot concurrently, so any of these inputs may be the first to
        // fail.
        if node.cluster.propose(Input::Add(number)).await.is_err() {
            break;
        }
    }
    assert!(reason(&node).await.contains("the disk is on fire"));
}

#[tokio::test]
async fn a_log_that_cannot_be_written_fails_the_start() {
    let log = TestLog::new();
    log.fail_writes();
    let clock = Arc::new(ManualClock::at(0));
    let started =
        start(founding_parts(&Config::default(), TestMachine::default(), log, clock)).await;
    let error = started.err().unwrap().to_string();
    assert!(error.contains("the disk is on fire"), "{error}");
}

#[tokio::test]
async fn a_state_machine_that_panics_stops_the_cluster_with_its_reason() {
    let node = Node::start(&Config::default(), &TestLog::new()).await;
    assert_failed(node.cluster.propose(Input::Break).await, "told to break");
    assert!(reason(&node).await.contains("told to break"));
    assert_failed(node.cluster.propose(Input::Add(1)).await, "told to break");
}

#[tokio::test]
async fn a_cluster_without_a_receiver_of_effects_stops() {
    let mut node = Node::start(&Config::default(), &TestLog::new()).await;
    node.effects.close();
    // The input is applied and acknowledged before the delivery of its effects fails.
    node.submit_input(Input::Add(1)).await;
    assert!(reason(&node).await.contains("handles its effects has ended"));
}
