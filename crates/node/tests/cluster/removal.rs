//! Machines that are removed from the network while they run.

use super::test_cluster::TestCluster;
use crate::long_lived::key;

#[test]
fn a_cluster_of_three_and_then_of_two_continues_without_its_removed_leader() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::with_newest_rules(dir.path());
    let mut stolen = Vec::new();
    for remaining in [2, 1] {
        let leader = cluster.leader();
        let machine = cluster.machines[leader].take().unwrap();
        let (node, good) = (key(&machine), cluster.running()[0]);
        let short = &node[node.len() - 8..];
        cluster.node(good).polity(&["node", "remove", short, "--yes"]).ok();
        cluster.wait_for_voters(1);
        let job = cluster.submit(good, 1);
        cluster.fetch(good, &job, 1);
        assert_eq!(cluster.status(good)["members"].as_array().unwrap().len(), remaining);
        assert!(!machine.polity(&["job", "list", "--json"]).out.contains(&job));
        cluster.node(good).polity(&["cluster", "remove", short]).ok();
        stolen.push(machine);
    }
}
