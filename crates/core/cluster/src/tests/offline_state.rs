//! Recovery after the loss of a majority: a new cluster continues from a copy or from the log of
//! one node.

use super::{
    clock::ManualClock,
    founding_parts, key,
    test_cluster::{TestCluster, until},
    test_log::TestLog,
    test_machine::{Input, TestMachine},
};
use crate::{Begin, ClusterParts, ClusterSnapshot, Config, Error, Leading, OfflineState, start};
use protocol::{Time, port::Log};
use std::{collections::BTreeMap, sync::Arc};

/// The log of a new cluster of one that continues from `offline`.
async fn recovered_log(offline: OfflineState<TestMachine>, me: u8) -> Arc<TestLog> {
    let log = TestLog::new();
    let labels = BTreeMap::from([("zone".to_string(), "north".to_string())]);
    offline.create_recovered_log(&*log, key(me), labels, Time(1_000), 7).await.unwrap();
    log
}

fn found() -> Begin {
    Begin::Found { name: "home".into() }
}

#[tokio::test]
async fn another_node_starts_a_new_cluster_from_a_snapshot() {
    for config in [Config { snapshot_entries: 20, ..Config::default() }, Config::default()] {
        let log = TestLog::new();
        let node = super::Node::start(&config, &log).await;
        for number in 0..50 {
            node.submit_input(Input::Add(number)).await;
        }
        let (snapshot, count) = node.cluster.snapshot(|machine| machine.added.len()).await.unwrap();
        assert_eq!(count, 50);
        let before = node.cluster.status();
        node.submit_input(Input::Add(1_000)).await;
        drop(node);

        let offline = OfflineState::<TestMachine>::of(snapshot).unwrap();
        assert_eq!((offline.machine.added.len(), offline.index), (50, before.applied));
        let log = recovered_log(offline, 2).await;
        let clock = Arc::new(ManualClock::at(0));
        let parts = founding_parts(&config, TestMachine::default(), log.clone(), clock);
        let parts =
            ClusterParts { me: key(2), streams: sim::streams::Mesh::new().node(key(2)), ..parts };
        let (cluster, _effects) = start(parts).await.unwrap();
        cluster.propose(Input::Add(2_000)).await.unwrap();
        let added = cluster.read(|machine| machine.added.clone()).await.unwrap();
        assert_eq!(added, (0..50).chain([2_000]).collect::<Vec<_>>());
        let status = cluster.status();
        assert_ne!(status.cluster, before.cluster);
        assert_eq!((status.name, status.members.len()), (before.name, 1));
        assert_eq!(status.members[0].labels["zone"], "north");
        cluster.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn the_offline_state_includes_the_snapshot_and_the_entries_after_it() {
    let config = Config { snapshot_entries: 20, keep_entries: 0, ..Config::default() };
    let log = TestLog::new();
    let node = super::Node::start(&config, &log).await;
    for number in 0..90 {
        node.submit_input(Input::Add(number)).await;
    }
    log.wait_until_purged(20).await;
    let state = node.state().await;
    let last = node.cluster.status().last;
    node.cluster.shutdown().await.unwrap();
    let offline = OfflineState::<TestMachine>::read(&*log, key(1)).await.unwrap().unwrap();
    assert_eq!(
        (offline.machine, offline.index, offline.members),
        (state, last, [(key(1), true)].into())
    );
    let foreign = OfflineState::<TestMachine>::read(&*log, key(2)).await.map(|_| ());
    assert_eq!(foreign, Err(Error::Foreign { owner: key(1), me: key(2) }));
    assert!(OfflineState::<TestMachine>::read(&*TestLog::new(), key(1)).await.unwrap().is_none());
}

#[tokio::test]
async fn a_log_in_use_is_not_overwritten() {
    let log = TestLog::new();
    let node = super::Node::start(&Config::default(), &log).await;
    let (snapshot, ()) = node.cluster.snapshot(|_| ()).await.unwrap();
    drop(node);
    let offline = OfflineState::<TestMachine>::of(snapshot.clone()).unwrap();
    let begun = offline.create_recovered_log(&*log, key(1), BTreeMap::new(), Time(1), 1).await;
    assert!(matches!(begun, Err(Error::Unreadable { .. })));
    let wrong = ClusterSnapshot { index: snapshot.index + 1, ..snapshot };
    assert!(matches!(OfflineState::<TestMachine>::of(wrong), Err(Error::Unreadable { .. })));
}

#[tokio::test]
async fn members_of_the_lost_cluster_learn_of_the_recovery_and_form_no_majority() {
    let test_cluster = TestCluster::new();
    let members = test_cluster.of(3).await;
    members[0].add(100).await;
    members[2].add(200).await;
    let logs: Vec<_> = members.iter().map(|member| member.log.clone()).collect();
    let known = members[2].added();
    drop(members);

    let offline = OfflineState::<TestMachine>::read(&*logs[2], key(3)).await.unwrap().unwrap();
    assert_eq!((&offline.machine.added, offline.members.len()), (&known, 3));
    let previous = offline.cluster;
    let third = test_cluster.start(3, found(), recovered_log(offline, 3).await).await;
    third.add(300).await;
    assert_eq!(third.voters(), 1);

    // The other members return, and cannot reach each other at first.
    test_cluster.part(&[1], &[2]);
    let first = test_cluster.start(1, found(), logs[0].fork()).await;
    let second = test_cluster.start(2, found(), logs[1].fork()).await;
    let into = third.cluster.status().cluster.unwrap();
    for lost in [&first, &second] {
        let mut superseded = lost.cluster.superseded();
        let notice = *superseded.wait_for(Option::is_some).await.unwrap();
        let notice = notice.unwrap();
        assert_eq!((notice.by, notice.into, notice.at), (key(3), into, Time(1_000)));
        assert!(notice.to_string().contains("move only its subdirectory 'cluster'"), "{notice}");
        assert_eq!(lost.cluster.status().cluster, Some(previous));
    }
    test_cluster.heal(&[1], &[2]);
    for lost in [&first, &second] {
        let read = lost.cluster.read(|_| ()).await;
        assert!(matches!(&read, Err(error) if error.is_transient()), "{read:?}");
    }

    // New members get the whole state and vote.
    let seeds = vec![key(1), key(3)];
    let fourth = test_cluster.start(4, Begin::Join { seeds: seeds.clone() }, TestLog::new()).await;
    let fifth = test_cluster.start(5, Begin::Join { seeds }, TestLog::new()).await;
    until([&third, &fourth, &fifth], || third.voters() == 3).await;
    fifth.add(400).await;
    let all = fourth.cluster.read(|machine| machine.added.clone()).await.unwrap();
    assert!([100, 200, 300, 400].iter().all(|number| all.contains(number)), "{all:?}");
}

#[tokio::test]
async fn a_returning_only_voter_of_the_lost_cluster_does_not_lead() {
    let test_cluster = TestCluster::new();
    let first = test_cluster.start(1, found(), TestLog::new()).await;
    let second = test_cluster.join(2).await;
    first.add(100).await;
    assert_eq!(second.cluster.read(|machine| machine.added.len()).await.unwrap(), 2);
    let logs = [first.log.clone(), second.log.clone()];
    drop((first, second));
    let offline = OfflineState::<TestMachine>::read(&*logs[1], key(2)).await.unwrap().unwrap();
    let second = test_cluster.start(2, found(), recovered_log(offline, 2).await).await;
    second.add(200).await;
    let first = test_cluster.start(1, found(), logs[0].fork()).await;
    first.cluster.superseded().wait_for(Option::is_some).await.unwrap();
    let mut leads = first.cluster.watch_leadership();
    while leads.now() != Leading::No(None) {
        assert!(leads.changed().await);
    }
    assert!(first.cluster.propose(Input::Add(300)).await.is_err());
    assert!(second.cluster.read(|machine| machine.added.contains(&200)).await.unwrap());
}

#[tokio::test]
async fn a_returning_learner_of_the_lost_cluster_learns_of_the_recovery() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    members.push(test_cluster.join(4).await);
    members[0].add(100).await;
    until(&members, || members[3].added().contains(&100)).await;
    let logs: Vec<_> = members.iter().map(|member| member.log.clone()).collect();
    drop(members);
    let offline = OfflineState::<TestMachine>::read(&*logs[0], key(1)).await.unwrap().unwrap();
    let _first = test_cluster.start(1, found(), recovered_log(offline, 1).await).await;
    let follows = test_cluster.start(4, found(), logs[3].fork()).await;
    let mut superseded = follows.cluster.superseded();
    let notice = superseded.wait_for(Option::is_some).await.unwrap().unwrap();
    assert_eq!(notice.by, key(1));
}

#[tokio::test]
async fn a_running_cluster_ignores_a_recovery_that_was_not_needed() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    members[0].add(100).await;
    let third = members.pop().unwrap();
    let log = third.log.clone();
    drop(third);
    let offline = OfflineState::<TestMachine>::read(&*log, key(3)).await.unwrap().unwrap();
    let late = Time(u64::MAX);
    let log = TestLog::new();
    offline.create_recovered_log(&*log, key(3), BTreeMap::new(), late, 7).await.unwrap();
    let third = test_cluster.start(3, found(), log).await;
    third.add(300).await;
    for number in 200..220 {
        members[0].add(number).await;
        members[1].add(number + 100).await;
    }
    assert!(members.iter().all(|member| member.cluster.superseded().borrow().is_none()));
}

#[tokio::test]
async fn a_cluster_that_was_recovered_twice_remembers_both_earlier_clusters() {
    let log = TestLog::new();
    let node = super::Node::start(&Config::default(), &log).await;
    let (snapshot, ()) = node.cluster.snapshot(|_| ()).await.unwrap();
    drop(node);
    let once = recovered_log(OfflineState::of(snapshot).unwrap(), 2).await;
    let offline = OfflineState::<TestMachine>::read(&*once, key(2)).await.unwrap().unwrap();
    let twice = recovered_log(offline, 2).await;
    let cluster_identity = twice.value(crate::store::CLUSTER_IDENTITY).await.unwrap().unwrap();
    assert_eq!(
        crate::record::decode_cluster_identity(&cluster_identity).unwrap().previous.len(),
        2
    );
}
