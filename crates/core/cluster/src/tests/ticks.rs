//! Deadlines, ticks, and clocks that go back.

use super::{
    Node,
    clock::ManualClock,
    test_log::TestLog,
    test_machine::{Effect, Input},
};
use crate::Config;
use protocol::Time;
use std::sync::Arc;

#[tokio::test]
async fn a_tick_comes_when_the_deadline_has_come_and_not_before() {
    let mut node = Node::start(&Config::default(), &TestLog::new()).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    node.submit_input(Input::Alarm(Time(5_000))).await;
    node.clock.set(4_999);
    node.submit_input(Input::Add(1)).await;
    assert_eq!(node.next_effects().await, [Effect::Added { number: 1, at: Time(4_999) }]);
    node.clock.set(5_000);
    assert_eq!(node.next_effects().await, [Effect::Rang { at: Time(5_000) }]);
    assert_eq!(node.state().await.ticks, 1);
}

#[tokio::test]
async fn an_earlier_deadline_replaces_a_later_one() {
    let mut node = Node::start(&Config::default(), &TestLog::new()).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    node.submit_input(Input::Alarm(Time(9_000))).await;
    node.submit_input(Input::Alarm(Time(2_000))).await;
    node.clock.set(2_500);
    assert_eq!(node.next_effects().await, [Effect::Rang { at: Time(2_500) }]);
}

#[tokio::test]
async fn a_deadline_that_passed_while_the_node_was_down_ticks_at_once() {
    let log = TestLog::new();
    let node = Node::start(&Config::default(), &log).await;
    node.submit_input(Input::Alarm(Time(5_000))).await;
    node.cluster.shutdown().await.unwrap();
    let clock = Arc::new(ManualClock::at(7_000));
    let mut node = Node::with(&Config::default(), &log, &clock).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    assert_eq!(node.next_effects().await, [Effect::Rang { at: Time(7_000) }]);
}

#[tokio::test]
async fn a_machine_that_keeps_a_past_deadline_is_ticked_only_once_per_tick_interval() {
    let config = Config { tick_ms: 10, ..Config::default() };
    let mut node = Node::start(&config, &TestLog::new()).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    node.submit_input(Input::Stick).await;
    for tick in 0..3 {
        let at = Time(1_000 + tick * 10);
        assert_eq!(node.next_effects().await, [Effect::Rang { at }]);
        node.submit_input(Input::Add(tick)).await;
        assert_eq!(node.next_effects().await, [Effect::Added { number: tick, at }]);
        node.clock.set(at.0 + 10);
    }
}

#[tokio::test]
async fn the_machines_time_does_not_go_back_when_the_clock_is_slightly_behind() {
    let log = TestLog::new();
    let mut node = Node::start(&Config::default(), &log).await;
    node.clock.set(5_000);
    node.submit_input(Input::Add(1)).await;
    node.clock.set(4_000);
    node.submit_input(Input::Add(2)).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    assert_eq!(node.next_effects().await, [Effect::Added { number: 1, at: Time(5_000) }]);
    assert_eq!(node.next_effects().await, [Effect::Added { number: 2, at: Time(5_000) }]);
    node.cluster.shutdown().await.unwrap();

    let node = Node::with(&Config::default(), &log, &Arc::new(ManualClock::at(4_500))).await;
    node.submit_input(Input::Add(3)).await;
    assert_eq!(node.state().await.now, Time(5_000));
}

#[tokio::test]
async fn the_machine_follows_a_clock_that_was_set_back_at_once_and_after_a_restart() {
    let log = TestLog::new();
    let mut node = Node::start(&Config::default(), &log).await;
    node.clock.set(90_000_000);
    node.submit_input(Input::Add(1)).await;
    node.clock.set(2_000);
    // There is no input, but the state machine still learns of the new time.
    while node.state().await.now != Time(2_000) {
        tokio::task::yield_now().await;
    }
    node.submit_input(Input::Alarm(Time(3_000))).await;
    node.clock.set(3_000);
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    assert_eq!(node.next_effects().await, [Effect::Added { number: 1, at: Time(90_000_000) }]);
    assert_eq!(node.next_effects().await, [Effect::Rang { at: Time(3_000) }]);
    node.clock.set(90_000_000);
    node.submit_input(Input::Add(2)).await;
    node.cluster.shutdown().await.unwrap();

    let node = Node::with(&Config::default(), &log, &Arc::new(ManualClock::at(4_000))).await;
    assert_eq!(node.state().await.now, Time(4_000));
}

#[tokio::test]
async fn ticks_go_on_if_an_input_is_the_first_to_see_a_clock_that_was_set_back() {
    let log = TestLog::new();
    let mut node = Node::start(&Config::default(), &log).await;
    assert_eq!(node.next_effects().await, [Effect::Led { added: 0 }]);
    for now in [90_000_000, 2_000] {
        node.clock.set(now);
        node.submit_input(Input::Alarm(Time(now + 1_000))).await;
        node.clock.set(now + 1_000);
        assert_eq!(node.next_effects().await, [Effect::Rang { at: Time(now + 1_000) }]);
    }
}
