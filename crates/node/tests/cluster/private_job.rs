//! A private job in a cluster that loses the machine which took it.

use super::test_cluster::TestCluster;
use crate::private_jobs::{plant, run, wait_for_deletion};

#[test]
fn a_private_job_survives_its_leader_and_is_forgotten_by_an_absent_member() {
    let dir = tempfile::tempdir().unwrap();
    let (secrets, mut cluster) = (plant(dir.path()), TestCluster::with_newest_rules(dir.path()));
    cluster.make_leader(0);
    // The job cannot end while the named owner's node takes no tasks.
    let named = cluster.validator_key();
    cluster.node(0).polity(&["node", "cordon", &named]).ok();
    let job = run(cluster.node(0), &["--owner", "owner 1", "--array", "20", "--detach"]).ok().out;
    let dead = cluster.kill(0);
    cluster.leader();
    cluster.node(1).polity(&["node", "uncordon", &named]).ok();
    cluster.fetch(1, job.trim(), 20);
    cluster.fetch(2, job.trim(), 20);
    wait_for_deletion(&dir.path().join("owner-1"));

    let forgotten = cluster.node(1).polity(&["job", "forget", "last", "--json"]).ok().json();
    assert_ne!(secrets.on_disk(&dead.join("private")), [""; 0]);
    cluster.start(0, &dead);
    assert_eq!(forgotten["pending"], serde_json::json!([cluster.key(0)]));
    for n in 0..3 {
        wait_for_deletion(&cluster.node(n).data);
        assert_eq!(secrets.on_disk(&cluster.node(n).data.join("store")), [""; 0]);
    }
}
