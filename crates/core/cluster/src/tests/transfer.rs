//! Transfers of leadership while members fail and messages are late or lost.

use super::{
    key, runtime,
    slow_link::with_distant_leader,
    test_cluster::{TestCluster, until},
};
use crate::Config;

/// With this delay each way, the engine gives up on its request to the next leader.
const LONG_DELAY_MS: u64 = 75;
/// Chance decides who wins an election, so one run may pass by luck.
const SEEDS: u64 = 6;

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_member_that_just_failed_changes_nothing() {
    let test_cluster = TestCluster::new();
    let members = test_cluster.of(3).await;
    let before = members[0].cluster.status();
    test_cluster.part(&[3], &[1, 2]);
    let error = members[1].cluster.transfer_leadership(Some(key(3))).await.unwrap_err();
    assert_eq!(error.to_string(), format!("{} does not answer, or lags behind", key(3)));
    let after = members[0].cluster.status();
    assert_eq!((after.leader, after.term), (before.leader, before.term));
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_leader_that_just_failed_does_not_succeed() {
    let test_cluster = TestCluster::new();
    let members = test_cluster.of(3).await;
    members[1].cluster.transfer_leadership(Some(key(1))).await.unwrap();
    test_cluster.part(&[1], &[2, 3]);
    let error = members[1].cluster.transfer_leadership(Some(key(1))).await.unwrap_err();
    assert_eq!(error.to_string(), format!("{} does not answer, or lags behind", key(1)));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_just_failed_is_not_chosen() {
    for seed in 0..SEEDS {
        runtime::seed(seed);
        let test_cluster = TestCluster::new();
        let members = test_cluster.of(5).await;
        let all_have_all_entries = || {
            let status = members[0].cluster.status();
            status.members.iter().all(|member| member.has == Some(status.last))
        };
        until(&members, all_have_all_entries).await;
        // Among members with the same entries, the lowest key is chosen.
        test_cluster.part(&[2], &[1, 3, 4, 5]);
        let term = members[0].cluster.status().term;
        members[4].cluster.transfer_leadership(None).await.unwrap();
        let after = members[0].cluster.status();
        assert_eq!((after.leader, after.term), (Some(key(3)), term + 1), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_ends_with_a_new_leader_although_the_engine_gives_up_on_its_request() {
    let test_cluster = TestCluster::with(Config::default());
    let members = with_distant_leader(&test_cluster, LONG_DELAY_MS).await;
    members[0].cluster.transfer_leadership(None).await.unwrap();
    let leader = members[0].cluster.leader();
    assert!(leader.is_some_and(|leader| leader != key(1)), "{leader:?}");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_is_repeated_if_another_member_wins_the_election() {
    let chosen = key(2);
    for seed in 0..SEEDS {
        runtime::seed(seed);
        let test_cluster = TestCluster::with(Config::default());
        let members = with_distant_leader(&test_cluster, LONG_DELAY_MS).await;
        members[0].cluster.transfer_leadership(Some(chosen)).await.unwrap();
        until(&members, || members.iter().all(|it| it.cluster.leader() == Some(chosen))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_is_not_repeated_if_only_its_answer_was_lost() {
    let test_cluster = TestCluster::with(Config::default());
    let members = with_distant_leader(&test_cluster, 10).await;
    let term = members[0].cluster.status().term;
    let lose_answer = async {
        until(&members, || members[1].cluster.status().term > term).await;
        test_cluster.part(&[1], &[3]);
    };
    let (transferred, ()) = tokio::join!(members[2].cluster.transfer_leadership(None), lose_answer);
    transferred.unwrap();
    let after = members[2].cluster.status();
    assert_eq!((after.leader, after.term), (Some(key(2)), term + 1));
}

#[tokio::test(start_paused = true)]
async fn a_spare_gets_a_vote_and_the_lead() {
    let test_cluster = TestCluster::new();
    let members = [test_cluster.found().await, test_cluster.join(2).await];
    members[1].add(7).await;
    until(&members, || {
        let status = members[0].cluster.status();
        status.at_rest && status.members.iter().all(|member| member.has == Some(status.last))
    })
    .await;
    members[0].cluster.promote_to_leader(key(2)).await.unwrap();
    until(&members, || members[1].voters() == 1 && members[1].cluster.status().at_rest).await;
    assert_eq!(members[1].cluster.status().leader, Some(key(2)));
}
