//! Machines are drained, restarted, added and removed while jobs run.

use super::{
    test_cluster::{Location, TestCluster},
    test_network::until,
};

#[test]
fn no_task_is_lost_or_repeated_in_a_rolling_restart_or_when_members_change() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::new(dir.path());
    let mut jobs = vec![(cluster.submit(0, 600), 600)];
    for n in 0..3 {
        let other = (n + 1) % 3;
        jobs.push((cluster.submit(other, 200), 200));
        cluster.node(n).polity(&["node", "drain", "--reason", "a newer version"]).ok();
        until("another machine to know of exactly this cordon", || {
            let status = cluster.status(other);
            let members = status["members"].as_array().unwrap();
            let cordons = members.iter().filter(|member| member["cordon"] == "a newer version");
            (cordons.count() == 1).then_some(())
        });
        let data = cluster.machines[n].take().unwrap().stop();
        cluster.leader();
        cluster.start(n, &data);
        cluster.node(n).polity(&["node", "uncordon"]).ok();
        cluster.wait_for_voters(3);
    }
    for _ in 0..2 {
        cluster.add(Location::local());
        jobs.push((cluster.submit(1, 200), 200));
    }
    cluster.wait_for_voters(5);
    for n in [4, 3] {
        let member_count = cluster.status(0)["members"].as_array().unwrap().len();
        let output = cluster.node(n).polity(&["status", "--json"]).ok().json();
        let key = output["node"]["node"].as_str().or(output["node"].as_str()).unwrap().to_string();
        cluster.node(0).polity(&["cluster", "remove", &key]).ok();
        assert_eq!(cluster.status(0)["members"].as_array().unwrap().len(), member_count - 1);
        cluster.kill(n);
    }
    cluster.wait_for_voters(3);
    jobs.push((cluster.submit(2, 100), 100));
    for (job, tasks) in jobs {
        cluster.fetch(0, &job, tasks);
    }
}
