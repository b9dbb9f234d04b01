//! The digests of a range of the log, on several members and across a snapshot.

use super::test_cluster::TestCluster;
use crate::{Config, LogDigests};
use std::collections::BTreeSet;

#[tokio::test(start_paused = true)]
async fn all_members_find_the_same_digests_of_committed_entries() {
    let test_cluster = TestCluster::new();
    let members = test_cluster.of(3).await;
    for number in 0..40 {
        members[1].add(number).await;
    }
    let last = members[1].cluster.read_at(|index, _| index).await.unwrap();
    let LogDigests::Found(all) = members[0].cluster.log_digests(0..=last).await.unwrap() else {
        panic!("the log is complete");
    };
    assert_eq!(all.iter().collect::<BTreeSet<_>>().len() as u64, last + 1);
    for member in &members {
        let part = member.cluster.log_digests(20..=last).await.unwrap();
        assert_eq!(part, LogDigests::Found(all[20..].to_vec()));
        let beyond = member.cluster.log_digests(20..=u64::MAX).await.unwrap();
        assert!(matches!(beyond, LogDigests::Uncommitted { last: end } if end >= last));
    }
}

#[tokio::test(start_paused = true)]
async fn entries_that_a_snapshot_has_replaced_have_no_digests() {
    let config = Config { snapshot_entries: 20, keep_entries: 0, ..Config::default() };
    let test_cluster = TestCluster::with(config);
    let members = test_cluster.of(1).await;
    let cluster = &members[0].cluster;
    for number in 0..25 {
        members[0].add(number).await;
    }
    members[0].log.wait_until_purged(10).await;
    let last = cluster.read_at(|index, _| index).await.unwrap();
    let LogDigests::Replaced { first } = cluster.log_digests(0..=last).await.unwrap() else {
        panic!("the first entries are gone");
    };
    let kept = cluster.log_digests(first..=last).await.unwrap();
    assert!(matches!(kept, LogDigests::Found(digests) if digests.len() as u64 == last + 1 - first));
}
