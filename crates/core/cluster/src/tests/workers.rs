//! Members that follow the log only while they need it.

use super::{
    key,
    test_cluster::{Member, TEMPORARY, TestCluster},
    test_log::TestLog,
    test_machine::{Input, TestMachine},
};
use crate::{
    Begin, Config, OfflineState,
    engine::{LeaderId, Member as Node, Types, Vote},
    member_history::Standing,
    wire::{Request, Response, raw},
};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use protocol::port::{Streams, read_frame, write_frame};
use std::{collections::BTreeMap, time::Duration};

/// Polls on the paused clock, because detaching changes nothing in the engine.
pub(super) async fn eventually(what: &str, holds: impl Fn() -> bool) {
    for _ in 0..1_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("never true: {what}");
}

fn config(voters: usize) -> Config {
    let small = Config { snapshot_entries: 20, keep_entries: 5, ..Config::default() };
    Config { voters, spares: 1, follow_ms: 1_000, replace_ms: 2_000, ..small }
}

/// The first members are the voters and one spare.
async fn start(voters: usize, count: u8) -> (TestCluster, Vec<Member>) {
    let test_cluster = TestCluster::with(config(voters));
    let mut members = vec![test_cluster.found().await];
    for n in 2..=count {
        members.push(test_cluster.join(n).await);
    }
    eventually("all voters vote", || members[0].voters() == voters).await;
    members[1].add(10).await;
    (test_cluster, members)
}

async fn detach(member: &Member) {
    eventually("the worker detaches", || member.cluster.is_detached()).await;
}

async fn restart(test_cluster: &TestCluster, member: Member) -> Member {
    member.cluster.shutdown().await.unwrap();
    test_cluster.start(member.key.0[0], Begin::Join { seeds: vec![] }, member.log.fork()).await
}

#[tokio::test(start_paused = true)]
async fn a_worker_follows_only_while_it_needs_the_log_also_after_restarts() {
    let (test_cluster, mut members) = start(1, 3).await;
    let worker = members.pop().unwrap();
    assert_eq!(worker.added(), [1]);
    let following = worker.cluster.catch_up().await;
    assert_eq!(worker.added(), [1, 10]);
    tokio::time::sleep(Duration::from_secs(10)).await;
    members[0].add(11).await;
    eventually("it gets the entry", || worker.added().contains(&11)).await;
    drop(following);
    detach(&worker).await;
    let stored = OfflineState::<TestMachine>::read(&*worker.log.fork(), key(3)).await;
    assert!(stored.unwrap().unwrap().is_worker(&key(3)));

    for number in 100..160 {
        members[0].add(number).await;
    }
    let leader = restart(&test_cluster, members.remove(0)).await;
    let worker = restart(&test_cluster, worker).await;
    assert!(worker.cluster.is_detached());
    worker.add(12).await;
    assert_eq!(worker.added(), leader.added());
    assert_eq!(Vec::from_iter(leader.cluster.workers().into_keys()), [key(3)]);
}

#[tokio::test(start_paused = true)]
async fn temporary_nodes_stay_workers_although_voters_and_spares_are_missing() {
    let test_cluster = TestCluster::with(config(3));
    let leader = test_cluster.found().await;
    let _workers = [test_cluster.join_temporarily(2).await, test_cluster.join_temporarily(3).await];
    // Several reviews of the spares, on the paused clock.
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(Vec::from_iter(leader.cluster.workers().into_keys()), [key(2), key(3)]);
    assert_eq!(leader.voters(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_temporary_node_reads_the_log_but_changes_nothing_even_after_joining_again() {
    let test_cluster = TestCluster::with(config(1));
    let leader = test_cluster.found().await;
    let temporary = test_cluster.join_temporarily(2).await;
    test_cluster.join_temporarily(3).await.cluster.shutdown().await.unwrap();
    let without_label = test_cluster.join(3).await;
    leader.add(10).await;
    for node in [&temporary, &without_label] {
        let _following = node.cluster.catch_up().await;
        assert!(node.cluster.read(|it| it.added.contains(&10)).await.unwrap());
        let proposed = node.cluster.propose_with_retry(Input::Add(666), 5_000).await;
        for result in [proposed, node.cluster.allow_rejoin(key(9)).await] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains("only runs tasks"), "{error}");
        }
    }
    assert!(!leader.added().contains(&666));
}

#[tokio::test(start_paused = true)]
async fn a_temporary_node_cannot_pose_as_the_leader() {
    let test_cluster = TestCluster::with(config(1));
    let leader = test_cluster.found().await;
    test_cluster.join_temporarily(2).await.cluster.shutdown().await.unwrap();
    assert_cannot_lead(&test_cluster, &leader, 2).await;
    // This one has never joined, so only the roster knows it.
    assert_cannot_lead(&test_cluster, &leader, TEMPORARY).await;
}

#[tokio::test(start_paused = true)]
async fn a_temporary_node_of_the_roster_cannot_join_without_its_label() {
    let test_cluster = TestCluster::with(config(3));
    let leader = test_cluster.found().await;
    leader.add(10).await;
    let hello =
        raw::Hello { cluster: None, standing: Standing { life: 1_000, term: 0, last: None } };
    let thief = test_cluster.mesh.node(key(TEMPORARY));
    for request in
        [Request::Join { labels: BTreeMap::new() }, Request::Enlist { labels: BTreeMap::new() }]
    {
        assert_only_runs_tasks(&*thief, &leader, &hello, &request).await;
    }
    assert_eq!(leader.cluster.status().members.len(), 1);
}

async fn assert_only_runs_tasks(
    node: &dyn Streams,
    leader: &Member,
    hello: &raw::Hello,
    request: &Request,
) {
    let mut stream = node.open(leader.key, raw::CLUSTER).await.unwrap();
    for frame in [raw::encode(hello), raw::encode(request)] {
        write_frame(&mut stream, &frame).await.unwrap();
    }
    let frame = read_frame(&mut stream, raw::RESPONSE_BYTES).await.unwrap().unwrap();
    let response: Response = raw::decode(&frame, raw::RESPONSE_BYTES).unwrap();
    assert!(response.reason().contains("only runs tasks"), "{response:?}");
}

async fn assert_cannot_lead(test_cluster: &TestCluster, leader: &Member, node: u8) {
    let leader_id = LeaderId { term: 1_000, node_id: Node(key(node)) };
    let append = AppendEntriesRequest::<Types> {
        vote: Vote { leader_id, committed: true },
        prev_log_id: None,
        entries: vec![],
        leader_commit: None,
    };
    let ballot = VoteRequest::<Types>::new(Vote { leader_id, committed: false }, None);
    let standing = Standing { life: 1_000_000, term: 1_000, last: None };
    let hello = raw::Hello { cluster: leader.cluster.status().cluster, standing };
    let temporary = test_cluster.mesh.node(key(node));
    for request in [Request::Append(append.into()), Request::Vote(ballot.into())] {
        assert_only_runs_tasks(&*temporary, leader, &hello, &request).await;
    }
    leader.add(10).await;
}

#[tokio::test(start_paused = true)]
async fn workers_find_the_cluster_after_all_holders_were_replaced() {
    let (test_cluster, members) = start(3, 10).await;
    // Member 9 knows the first holders from the log, and member 10 from its join.
    members[8].add(11).await;
    detach(&members[8]).await;
    let all = Vec::from_iter(1..=10);
    for lost in 1..=4 {
        test_cluster.part(&[lost], &all);
        eventually("a worker replaces it", || {
            members[4].cluster.workers().contains_key(&key(lost))
        })
        .await;
        assert_eq!(members[4].voters(), 3);
    }
    for (worker, number) in [(&members[8], 12), (&members[9], 13)] {
        assert!(worker.cluster.is_detached());
        assert!(worker.cluster.read(|it| it.added.contains(&11)).await.unwrap());
        worker.add(number).await;
    }
    // The former voters return, and learn that they are workers.
    eventually("only holders get the log", || members[4].cluster.status().members.len() == 4).await;
    test_cluster.heal(&all, &all);
    for member in &members[..4] {
        detach(member).await;
        assert_eq!(member.added(), [1, 10, 11, 12, 13]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_worker_gets_nothing_whether_it_follows_or_not() {
    let (test_cluster, members) = start(1, 5).await;
    let _following = members[2].cluster.catch_up().await;
    for worker in &members[2..4] {
        members[1].cluster.remove(worker.key).await.unwrap();
        members[0].add(11).await;
        assert!(worker.cluster.propose_with_retry(Input::Add(666), 5_000).await.is_err());
        assert!(!worker.added().contains(&11));
        assert!(worker.cluster.status().problems.concat().contains("was removed"));
    }
    test_cluster.remove_from_network(5);
    assert!(members[4].cluster.read(|_| ()).await.is_err());
    assert!(members[0].cluster.workers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn idle_workers_refuse_their_former_leader_after_its_removal() {
    let (test_cluster, mut members) = start(3, 7).await;
    // Member 5 replaces the removed one. Member 6 has an old log, and member 7 has none.
    members[5].add(11).await;
    detach(&members[5]).await;
    members[0].cluster.transfer_leadership(Some(key(2))).await.unwrap();
    members[1].add(12).await;
    members[1].cluster.remove(key(1)).await.unwrap();
    members[1].add(13).await;
    drop(members.remove(0));

    let leader_id = LeaderId { term: 1_000, node_id: Node(key(1)) };
    let vote = Vote { leader_id, committed: true };
    let append = AppendEntriesRequest::<Types> {
        vote,
        prev_log_id: None,
        entries: vec![],
        leader_commit: None,
    };
    let ballot = VoteRequest::<Types>::new(Vote { leader_id, committed: false }, None);
    let standing = Standing { life: 1_000_000, term: 1_000, last: None };
    let hello = raw::Hello { cluster: members[0].cluster.status().cluster, standing };
    let removed = test_cluster.mesh.node(key(1));
    for request in [Request::Append(append.into()), Request::Vote(ballot.into())] {
        for worker in &members[4..] {
            let mut stream = removed.open(worker.key, raw::CLUSTER).await.unwrap();
            for frame in [raw::encode(&hello), raw::encode(&request)] {
                write_frame(&mut stream, &frame).await.unwrap();
            }
            let frame = read_frame(&mut stream, raw::RESPONSE_BYTES).await.unwrap().unwrap();
            let response: Response = raw::decode(&frame, raw::RESPONSE_BYTES).unwrap();
            assert!(response.reason().contains("was removed"), "{response:?}");
            assert!(worker.cluster.is_detached());
        }
    }
    members[4].add(14).await;
    members[5].add(15).await;
}

#[tokio::test(start_paused = true)]
async fn a_stale_worker_neither_wins_nor_blocks_a_takeover() {
    for spare_remains in [true, false] {
        let (test_cluster, members) = start(1, 4).await;
        members[3].add(11).await;
        detach(&members[3]).await;
        members[1].add(12).await;
        test_cluster.remove_from_network(1);
        if spare_remains {
            members[3].add(13).await;
            assert_eq!(members[3].added(), [1, 10, 11, 12, 13]);
        } else {
            test_cluster.remove_from_network(2);
            assert!(members[3].cluster.propose_with_retry(Input::Add(13), 30_000).await.is_err());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_the_newest_log_takes_over() {
    let (test_cluster, members) = start(1, 3).await;
    test_cluster.part(&[1], &[2]);
    members[2].add(11).await;
    test_cluster.remove_from_network(1);
    members[1].add(12).await;
    assert_eq!(members[1].added(), [1, 10, 11, 12]);
    eventually("it holds the log", || !members[2].cluster.is_worker()).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_joins_through_a_worker() {
    let (test_cluster, _members) = start(1, 3).await;
    test_cluster.start(4, Begin::Join { seeds: vec![key(3)] }, TestLog::new()).await.add(11).await;
}

#[tokio::test(start_paused = true)]
async fn workers_of_other_zones_become_voters() {
    let test_cluster = TestCluster::with(config(3));
    let mut members = Vec::new();
    for (n, zone) in (1..).zip(["a", "a", "a", "a", "a", "b", "c"]) {
        let mut parts = test_cluster.parts_of(test_cluster.mesh.node(key(n)));
        parts.labels.insert("zone".into(), zone.into());
        members.push(crate::start(parts).await.unwrap());
    }
    eventually("each zone has a voter", || {
        let all = members[0].0.status().members;
        let voters = all.iter().filter(|it| it.votes).map(|it| it.node);
        all.len() == 4 && voters.eq([1, 6, 7].map(key))
    })
    .await;
}

/// Asks to join as a version does that knows no workers.
async fn join_as_released(test_cluster: &TestCluster, n: u8) -> Response {
    let mut stream = test_cluster.mesh.node(key(n)).open(key(1), raw::CLUSTER).await.unwrap();
    let hello = raw::Hello { cluster: None, standing: Standing { life: 1, term: 0, last: None } };
    for frame in [raw::encode(&hello), raw::encode(&Request::Join { labels: BTreeMap::new() })] {
        write_frame(&mut stream, &frame).await.unwrap();
    }
    let frame = read_frame(&mut stream, raw::RESPONSE_BYTES).await.unwrap().unwrap();
    raw::decode(&frame, raw::RESPONSE_BYTES).unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_members_hold_the_log_until_all_know_workers() {
    let (test_cluster, members) = start(1, 2).await;
    let joined = join_as_released(&test_cluster, 3).await;
    assert!(matches!(joined, Response::Joined { worker: false, .. }), "{joined:?}");
    let _fourth = test_cluster.join(4).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(members[0].cluster.workers().is_empty());

    let _updated = test_cluster.join(3).await;
    eventually("two become workers", || members[0].cluster.workers().len() == 2).await;
    assert!(join_as_released(&test_cluster, 5).await.reason().contains("update this machine"));
}
