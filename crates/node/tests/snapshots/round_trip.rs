//! Snapshot, change, snapshot, diff, restore.

use super::{assert_same, describe_tree, one_node, shell, unlock, write_tree};
use crate::{
    storage::{TestNetwork, random_bytes},
    streams::postgres::Postgres,
    test_network::{CommandOutput, until},
};
use serde_json::Value;
use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

fn create(network: &mut TestNetwork, args: &[&str]) -> Value {
    network.polity(0, &[&["snapshot", "create", "--json"], args].concat()).ok().json()
}

#[test]
fn a_tree_returns_with_all_its_metadata_and_the_next_snapshot_costs_what_changed() {
    let mut network = one_node();
    let tree = network.path("tree");
    write_tree(&tree);
    let first = describe_tree(&tree);
    create(&mut network, &["t", "tree"]);
    let mut large = random_bytes(1, 6 << 20);
    large.splice(3 << 20..3 << 20, *b"inserted");
    fs::write(tree.join("large"), large).unwrap();
    // Only the time of the inode tells that sub/5.txt has changed.
    shell(
        &tree,
        "rm sub/2.txt; echo new > sub/new; chmod 600 sub/3.txt; cp -p sub/5.txt ../5; \
                  printf S | dd of=sub/5.txt conv=notrunc 2>&1; touch -r ../5 sub/5.txt",
    );
    let second = create(&mut network, &["t", "tree"]);
    assert!(second["unchanged"].as_u64().unwrap() > 40, "{second}");
    assert!(second["snapshot"]["metadata"]["added"].as_u64().unwrap() < 3 << 20, "{second}");
    assert_eq!(create(&mut network, &["other", "tree", "--read-all"])["unchanged"], 0);
    let diff = network.polity(0, &["snapshot", "diff", "t"]).ok().out;
    assert_eq!(diff, "M large\n- sub/2.txt\nm sub/3.txt\nM sub/5.txt\n+ sub/new\n");
    network.polity(0, &["snapshot", "restore", "t@-1", "-o", "first"]).ok();
    assert_same(&describe_tree(&network.path("first")), &first);
    // The second snapshot keeps what it shares with the first.
    network.polity(0, &["snapshot", "prune", "t", "--keep", "1"]).ok();
    network.polity(0, &["snapshot", "delete", "other"]).ok();
    network.polity(0, &["storage", "gc", "--grace", "0"]).ok();
    assert_eq!(network.polity(0, &["snapshot", "list"]).ok().out.lines().count(), 2);
    network.polity(0, &["snapshot", "verify", "t"]).ok();
    network.polity(0, &["snapshot", "restore", "t"]).ok();
    assert_same(&describe_tree(&network.path("t")), &describe_tree(&tree));
    network
        .polity(
            0,
            &["snapshot", "restore", "t", "-o", "some", "--only", "1?.txt", "--only", "/hard"],
        )
        .ok();
    assert_eq!(
        shell(&network.path("some"), "find . -type f | wc -l; cmp hard ../tree/hard"),
        "11\n"
    );
    unlock(&network);
}

/// The sources of some crates that this build has unpacked.
fn copy_registry(to: &Path) {
    let metadata = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--offline", "--filter-platform=host-tuple"])
        .output();
    let metadata = CommandOutput::from(metadata.unwrap()).ok().json();
    let is_wanted = |it: &&Value| {
        ["tokio", "rustix", "linux-raw-sys", "aws-lc-sys"].contains(&it["name"].as_str().unwrap())
    };
    fs::create_dir(to).unwrap();
    for package in metadata["packages"].as_array().unwrap().iter().filter(is_wanted) {
        let manifest = PathBuf::from(package["manifest_path"].as_str().unwrap());
        shell(to, &format!("cp -a '{}' .", manifest.parent().unwrap().display()));
    }
}

/// Kills a command once it is under way, unless it ends before.
fn kill_when(mut command: Command, is_under_way: impl Fn() -> bool) -> bool {
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    until("the command to begin", || {
        (is_under_way() || child.try_wait().unwrap().is_some()).then_some(())
    });
    child.kill().unwrap();
    !child.wait().unwrap().success()
}

#[test]
fn a_crate_registry_survives_a_kill_in_every_step() {
    let mut network = one_node();
    let tree = network.path("registry");
    let dir = network.path("");
    copy_registry(&tree);
    let stored = || shell(&dir, "du -sb owner-1/store | cut -f1").trim().parse::<u64>().unwrap();
    for (round, change) in
        ["true", "find . -name '*.c' -exec sed -i '1i // changed' {} +; rm -r tokio-*/tests"]
            .into_iter()
            .enumerate()
    {
        shell(&tree, change);
        // The command of --after holds the first attempt, so that the kill comes before the name does.
        let before = stored();
        let hold = "while [ -e /proc/$PPID/exe ]; do sleep 0.1; done";
        let attempt = network
            .node(0)
            .command(&["snapshot", "create", "registry", "registry", "--after", hold]);
        assert!(kill_when(attempt, || stored() > before));
        network.kill(0);
        network.restart(0);
        assert_eq!(
            network
                .polity(0, &["snapshot", "list", "--json"])
                .ok()
                .json()
                .as_array()
                .unwrap()
                .len(),
            round
        );
        create(&mut network, &["registry", "registry"]);
    }
    kill_when(network.node(0).command(&["snapshot", "diff", "registry"]), || true);
    let diff = network.polity(0, &["snapshot", "diff", "registry"]).ok().out;
    let changed: usize =
        shell(&tree, "find . -name '*.c' -size +0 | wc -l").trim().parse().unwrap();
    assert_eq!(diff.lines().filter(|line| line.starts_with("M ")).count(), changed);
    assert!(changed > 100 && diff.lines().any(|line| line.starts_with("- tokio-")), "{diff}");
    let restore = ["snapshot", "restore", "registry", "-o", "back"];
    kill_when(network.node(0).command(&restore), || {
        !shell(&dir, "find back -type f -print -quit 2>/dev/null || true").is_empty()
    });
    network.polity(0, &restore).ok();
    assert_same(&describe_tree(&dir.join("back")), &describe_tree(&tree));
}

#[test]
fn a_database_returns_from_its_dump() {
    let mut network = one_node();
    let database = Postgres::start();
    database.query(
        "create table t as select n, md5(n::text) as text from generate_series(1, 200000) n",
    );
    let sum = "select count(*), md5(string_agg(text, '' order by n)) from t";
    let before = database.query(sum);
    let mut dump =
        Command::new("pg_dump").arg(database.url()).stdout(Stdio::piped()).spawn().unwrap();
    let mut save = network.node(0).command(&["snapshot", "create", "db", "--stdin"]);
    CommandOutput::from(save.stdin(dump.stdout.take().unwrap()).output().unwrap()).ok();
    assert!(dump.wait().unwrap().success());
    database.query("drop table t");
    let sql = network.polity(0, &["snapshot", "restore", "db", "-o", "-"]).ok().out;
    let mut psql = database.psql().stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    psql.stdin.take().unwrap().write_all(sql.as_bytes()).unwrap();
    assert!(psql.wait().unwrap().success());
    assert_eq!(database.query(sum), before);
}

#[test]
fn a_node_takes_a_scheduled_snapshot_and_reports_one_that_fails() {
    let mut network = one_node();
    let dir = network.path("");
    shell(&dir, "mkdir notes; echo a > notes/a");
    let schedule = ["snapshot", "schedule", "--at", "02:00", "--now"];
    network
        .polity(0, &[&schedule[..], &["notes", "notes", "--before", "echo b > notes/b"]].concat())
        .ok();
    network
        .polity(0, &[&schedule[..], &["broken", "--stdout-of", "echo half; exit 3"]].concat())
        .ok();
    let all = until("both runs", || {
        let all = network.polity(0, &["snapshot", "schedule", "--json"]).json();
        all.as_array()?.iter().all(|it| it["last_run"].is_object()).then_some(all)
    });
    assert!(all[0]["last_run"]["problem"].as_str().unwrap().contains("exit status: 3"), "{all}");
    assert_eq!(network.polity(0, &["snapshot", "describe", "notes", "--files"]).ok().out, "a\nb\n");
    assert_ne!(network.polity(0, &["snapshot", "describe", "broken"]).code, Some(0));
    network.polity(0, &["snapshot", "schedule", "broken", "--remove"]).ok();
    network.polity(0, &["snapshot", "schedule"]).ok();
}
