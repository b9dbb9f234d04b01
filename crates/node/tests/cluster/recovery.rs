//! Recovery after a majority of a cluster is lost for good, and from a backup when all its machines
//! are lost.

use super::{
    test_cluster::{Location, TestCluster},
    test_network::{
        Node, api_client::ApiClient, fast_blocks, found, free_address, polity, until, up_all,
    },
};
use api::request::list::PauseJob;
use std::path::Path;

/// Number of tasks of the running job.
const TASKS: u32 = 1_500;

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

#[test]
fn a_member_without_its_log_founds_no_second_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut founder = up_all(dir, &found(dir, 1, 1, fast_blocks())).remove(0);
    founder.ready(1);
    let warning = founder.run("cluster backup -o home.backup").ok().err;
    assert!(warning.contains("This backup alone does not survive"), "{warning}");
    let data = dir.join("member");
    let address = free_address();
    let join = |line: &str| Node::up(&data, &["--join", "-", "--listen", &address], Some(line));
    let is_marked = |node: &Node| node.data.join("shared-cluster").exists();
    let line = founder.run("cluster add").ok().out;
    let mut member = join(&line);
    member.ready(1);
    member.run("cluster status --current").ok();
    let key = member.status().unwrap()["node"].as_str().unwrap().to_string();
    until("both markers", || (is_marked(&founder) && is_marked(&member)).then_some(()));
    member.kill();
    std::fs::remove_dir_all(data.join("cluster")).unwrap();

    let remove = format!("cluster remove {key}");
    let add = format!("cluster add {key}");
    let refusal = Node::up(&data, &[], None).expect_start_failure();
    let doctor = polity(dir, &["doctor", "--json", "--data", &text(&data)]).out;
    for advice in [refusal, doctor] {
        assert!(advice.contains(&remove) && advice.contains(&add), "{advice}");
    }

    // Without the removal, the leader refuses the member and names it.
    let member = join(&line);
    let named = format!("the machine {} is refused", &key[key.len() - 8..]);
    let cure = "move only its subdirectory 'cluster' away, and give the new line to 'polity up";
    until("the refusal with its cure", || {
        member.log().lines().any(|line| line.contains(&named) && line.contains(cure)).then_some(())
    });
    member.kill();

    founder.run(&remove).ok();
    until("the founder to be alone", || (!is_marked(&founder)).then_some(()));
    let mut member = join(&founder.run(&add).ok().out);
    member.ready(1);
    let id = |node: &Node| node.run("cluster status --json").ok().json()["id"].clone();
    assert_eq!(id(&member), id(&founder));
}

#[test]
fn the_last_of_three_machines_continues_alone_and_a_returned_one_learns_that_it_was_left_behind() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::new(dir.path());
    let job = cluster.submit(0, TASKS);
    cluster.wait_for_settled(2, &job, 200);
    let dead = [cluster.kill(0), cluster.kill(1)];

    // Recovery is refused while the node runs, and without a confirmation.
    let running = cluster.node(2).polity(&["cluster", "recover", "--yes"]);
    assert!(running.code != Some(0) && running.err.contains("stop the node"), "{}", running.err);
    let data = cluster.kill(2);
    let at = text(&data);
    let recover = ["cluster", "recover", "--data", &at];
    let unasked = polity(dir.path(), &recover);
    assert_eq!(unasked.code, Some(125), "{}", unasked.err);
    assert!(unasked.err.contains("no terminal") && unasked.err.contains("which votes"));
    assert!(unasked.err.contains("ends with entry"), "{}", unasked.err);
    let old_logs = || {
        let all = std::fs::read_dir(&data).unwrap().flatten();
        let names = all.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names.filter(|name| name.starts_with("cluster.")).collect::<Vec<_>>()
    };
    assert!(old_logs().is_empty());
    let output = polity(dir.path(), &[&recover[..], &["--yes", "--json"]].concat()).ok();
    let new_cluster = output.json()["cluster"].as_str().unwrap().to_string();
    assert_eq!(old_logs().len(), 1, "{:?}", old_logs());
    assert!(old_logs()[0].starts_with("cluster.before-"));

    // The remaining machine continues the job.
    cluster.start(2, &data);
    cluster.wait_for_voters(1);
    assert_eq!(cluster.status(2)["id"], new_cluster);
    cluster.fetch(2, &job, TASKS as usize);

    // One of the lost machines returns with its old data.
    cluster.start(0, &dead[0]);
    until("the machine that returned to know that it was left behind", || {
        cluster.status(0)["left_behind"].is_string().then_some(())
    });
    assert!(cluster.status(0)["leader"].is_null());
    let status = cluster.node(0).polity(&["cluster", "status"]).ok().out;
    assert!(status.contains("recovered without this machine"), "{status}");
    assert!(cluster.node(0).log().contains("move only its subdirectory 'cluster'"));
    let lost = cluster.kill(0);

    // The machine joins again with its key and without its log; another one joins with an empty
    // directory.
    std::fs::rename(lost.join("cluster"), lost.join("cluster.lost")).unwrap();
    let line = cluster.node(2).polity(&["cluster", "add"]).ok().out;
    cluster.machines[0] = Some(Node::up(&lost, &["--join", "-"], Some(&line)));
    cluster.node(0).ready(2);
    cluster.add_by(2, Location::local());
    cluster.wait_for_voters(3);
    let job = cluster.submit(3, 50);
    cluster.fetch(0, &job, 50);
}

#[test]
fn a_new_machine_continues_from_a_backup_when_all_others_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::new(dir.path());
    let line = cluster.node(0).polity(&["cluster", "add"]).ok().out;
    // Only the machine of another owner runs tasks, and so has the objects that they need.
    for n in 0..3 {
        cluster.node(n).polity(&["node", "cordon", "--reason", "only the other owner works"]).ok();
    }
    let job = cluster.submit(0, TASKS);
    // Polling and starting a command could take longer than the rest of the job.
    let client = ApiClient::of(&cluster.node(0).data);
    let id = job.parse().unwrap();
    client.until_final(id, 100);
    client.call(PauseJob { job: id }).unwrap();
    let backup = text(&dir.path().join("home.backup"));
    let saved = cluster.node(1).polity(&["cluster", "backup", "-o", &backup]).ok();
    assert!(saved.out.contains("unfinished job"), "{}", saved.out);
    assert!(!saved.err.contains("validators"), "{}", saved.err);
    // The job continues after the backup.
    let before = cluster.settled(0, &job);
    cluster.node(0).polity(&["job", "resume", &job]).ok();
    cluster.wait_for_settled(0, &job, (before + 200).min(u64::from(TASKS)));
    for n in 0..3 {
        cluster.kill(n);
    }

    // The new machine is admitted, but no member is left that could add it to the cluster.
    let location = Location::local();
    let data = dir.path().join("machine-new");
    let args = ["--join", "-", "--listen", &location.address];
    let mut waiting = Node::up_with(&location.prefix, &data, &args, Some(&line));
    until("the new machine to wait for a cluster", || {
        assert!(!waiting.is_over(), "{}", waiting.log());
        waiting.log().contains("waiting to join the cluster").then_some(())
    });
    waiting.kill();
    let at = text(&data);
    let mut altered = std::fs::read(&backup).unwrap();
    *altered.last_mut().unwrap() ^= 1;
    let other = text(&dir.path().join("altered.backup"));
    std::fs::write(&other, altered).unwrap();
    let refused = polity(dir.path(), &["cluster", "restore", &other, "--yes", "--data", &at]);
    assert!(refused.code != Some(0) && refused.err.contains("damaged"), "{}", refused.err);
    let restored =
        polity(dir.path(), &["cluster", "restore", &backup, "--yes", "--data", &at]).ok();
    assert!(restored.err.contains("keys"), "{}", restored.err);
    cluster.register(Node::up_with(&location.prefix, &data, &[], None), location);
    cluster.wait_for_voters(1);
    assert!(cluster.settled(3, &job) < u64::from(TASKS));
    cluster.node(3).polity(&["job", "resume", &job]).ok();
    cluster.fetch(3, &job, TASKS as usize);
    // Tasks that became final after the backup were found on the ledger, and not submitted again.
    assert!(cluster.node(3).log().contains("the ledger has recorded results"));
    // The cluster has its own jobs now, so it cannot be restored again.
    let data = cluster.kill(3);
    let again = ["cluster", "restore", &backup, "--yes", "--data", &text(&data)];
    let refused = polity(dir.path(), &again);
    assert_ne!(refused.code, Some(0));
    assert!(refused.err.contains("a cluster's log of its own"), "{}", refused.err);
}
