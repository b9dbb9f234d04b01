//! What is in the way of a restore, wrong keys, damage, and commands that fail.

use super::{assert_same, describe_tree, one_node, shell, unlock, write_tree};
use crate::{
    storage::{TestNetwork, random_bytes},
    test_network::{CommandOutput, POLITY, namespace::Namespace, signal, until, watch},
};
use age::secrecy::ExposeSecret;
use rustix::process::Signal;
use std::{fs, os::unix::fs::FileExt, process::Stdio};

#[test]
fn a_restore_overwrites_nothing_unasked_and_stays_in_its_target() {
    let mut network = one_node();
    let dir = network.path("");
    write_tree(&dir.join("tree"));
    network.polity(0, &["snapshot", "create", "t", "tree"]).ok();
    shell(
        &dir,
        "mkdir -m 751 back outside; ln -s ../outside back/sub; echo mine > back/large; echo extra > back/extra",
    );
    let restore = ["snapshot", "restore", "t", "-o", "back", "--json"];
    let refused = network.polity(0, &restore);
    assert_eq!(
        (refused.code, &refused.json()["restored"]["in_the_way"]),
        (Some(123), &serde_json::json!(["large", "sub"]))
    );
    assert_eq!(shell(&dir, "cat back/large back/locked/x; ls outside"), "mine\nx\n");
    network.polity(0, &[&restore[..], &["--force"]].concat()).ok();
    assert_eq!(
        shell(&dir, "cat back/extra; rm back/extra; ls outside; stat -c %a back"),
        "extra\n751\n"
    );
    let mut found = describe_tree(&dir.join("back"));
    let mut expected = describe_tree(&dir.join("tree"));
    [&mut found, &mut expected].into_iter().for_each(|all| drop(all.pop_first()));
    assert_same(&found, &expected);

    fs::create_dir(dir.join("small")).unwrap();
    let disk = Namespace::disk(&dir.join("small"), 2);
    let restore = |more: &[&str]| {
        let mut command = disk.prefix().command(POLITY);
        CommandOutput::from(
            command
                .args(["snapshot", "restore", "t", "-o", "small/t", "--data", "owner-1"])
                .args(more)
                .output()
                .unwrap(),
        )
    };
    let full = restore(&[]);
    assert!(full.code == Some(127) && full.err.contains("the disk has 2.0 MiB free"), "{full:?}");
    restore(&["--only", "sub"]).ok();
    unlock(&network);
}

#[test]
fn a_damaged_chunk_costs_only_the_files_that_need_it() {
    let mut network = one_node();
    let dir = network.path("");
    write_tree(&dir.join("tree"));
    network.polity(0, &["snapshot", "create", "t", "tree"]).ok();
    network.kill(0);
    let needle = &random_bytes(1, 1 << 20)[100_000..100_032];
    for path in shell(&dir, "find owner-1/store -type f -size +1M").lines() {
        if let Some(at) =
            fs::read(dir.join(path)).unwrap().windows(32).position(|part| part == needle)
        {
            fs::File::options()
                .write(true)
                .open(dir.join(path))
                .unwrap()
                .write_all_at(b"rot", at as u64)
                .unwrap();
        }
    }
    network.restart(0);
    let verified = network.polity(0, &["snapshot", "verify", "t"]);
    assert!(
        verified.code == Some(123) && verified.out.contains("1 of 56 files, 1 of 1 segment"),
        "{verified:?}"
    );
    let restored = network.polity(0, &["snapshot", "restore", "t"]);
    assert!(restored.code == Some(123) && restored.err.contains("large: a part"), "{restored:?}");
    let mut expected = describe_tree(&dir.join("tree"));
    expected.remove(std::path::Path::new("large"));
    assert_same(&describe_tree(&dir.join("t")), &expected);
    // The next snapshot does not rely on what is damaged.
    network.polity(0, &["snapshot", "create", "t", "tree"]).ok();
    network.polity(0, &["snapshot", "verify", "t"]).ok();
    unlock(&network);
}

#[test]
fn an_encrypted_snapshot_opens_only_with_its_key() {
    let mut network = one_node();
    let dir = network.path("");
    shell(
        &dir,
        "mkdir tree; echo needle > tree/needle-name; printf 'right\\r\\n' > right; echo wrong > wrong",
    );
    let [identity, other] = [(); 2].map(|()| age::pq::Identity::generate());
    fs::write(
        dir.join("identity"),
        format!("# a comment\n{}\n", identity.to_string().expose_secret()),
    )
    .unwrap();
    fs::write(dir.join("other"), other.to_string().expose_secret()).unwrap();
    let recipient = identity.to_public().to_string();
    for (name, lock, right, wrong) in [
        ("a", ["--recipient", &recipient], ["--identity", "identity"], ["--identity", "other"]),
        (
            "b",
            ["--passphrase-file", "right"],
            ["--passphrase-file", "right"],
            ["--passphrase-file", "wrong"],
        ),
    ] {
        let mut run =
            |verb, more: &[&str]| network.polity(0, &[&["snapshot", verb, name], more].concat());
        run("create", &[&["tree"], &lock[..]].concat()).ok();
        assert!(run("create", &[&["tree"], &lock[..]].concat()).ok().err.contains("(1 unchanged)"));
        assert!(run("create", &["tree"]).err.contains("last snapshot of this name is encrypted"));
        assert!(run("restore", &[]).err.contains(right[0]));
        assert!(
            run("restore", &wrong).err.contains("does not open the snapshot")
                && !dir.join(name).exists()
        );
        run("restore", &right).ok();
        assert_same(&describe_tree(&dir.join(name)), &describe_tree(&dir.join("tree")));
    }
    assert_eq!(
        shell(&dir, "grep -rl needle owner-1 || true; stat -c %a owner-1/snapshot-keys/*"),
        "600\n"
    );
}

#[test]
fn the_second_command_runs_whatever_happens_and_a_failure_leaves_no_snapshot() {
    let mut network = one_node();
    let dir = network.path("");
    let after = ["snapshot", "create", "t", "--after", "echo after >> log"];
    for more in [
        &["--stdout-of", "echo half; false"][..],
        &["--stdin"],
        &["absent", "--before", "true"],
        &[".", "--before", "false"],
    ] {
        assert_ne!(network.polity(0, &[&after[..], more].concat()).code, Some(0), "{more:?}");
    }
    let mut waiting =
        network.node(0).command(&[&after[..], &["--stdin", "--before", "touch began"]].concat());
    let mut waiting = waiting.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let _open = waiting.stdin.take();
    let _watched = watch(&waiting, "polity snapshot");
    until("the first command", || dir.join("began").exists().then_some(()));
    signal(waiting.id(), Signal::TERM);
    assert_eq!(waiting.wait().unwrap().code(), Some(130));
    // The signal comes while the first command runs.
    let before = [
        "--stdin",
        "--before",
        "kill -TERM $PPID; head -c 50000000 /dev/zero | cksum >&2; echo before >> log",
    ];
    assert_eq!(network.polity(0, &[&after[..], &before].concat()).code, Some(130));
    assert_eq!(
        fs::read_to_string(dir.join("log")).unwrap(),
        "after\n".repeat(5) + "before\nafter\n"
    );
    assert_eq!(network.polity(0, &["snapshot", "list"]).ok().out, "");

    a_pipeline_fails_with_any_of_its_programs(&mut network);
}

fn a_pipeline_fails_with_any_of_its_programs(network: &mut TestNetwork) {
    let mut create =
        |more: &[&str]| network.polity(0, &[&["snapshot", "create", "db"], more].concat());
    create(&["--stdout-of", "echo whole | cat"]).ok();
    for (more, reason) in [
        (&["--stdout-of", "(echo partial; exit 3) | cat"][..], "exit status: 3"),
        (&["--stdout-of", "echo stale", "--before", "false | cat"], "--before failed"),
        (&["--stdout-of", "yes | head -1"], "stopped reading"),
    ] {
        let failed = create(more);
        assert!(failed.code != Some(0) && failed.err.contains(reason), "{failed:?}");
    }
    assert_eq!(network.polity(0, &["snapshot", "restore", "db", "-o", "-"]).ok().out, "whole\n");
}

#[test]
fn a_file_that_changes_is_named_and_the_keys_of_the_node_stay_out() {
    let mut network = one_node();
    let dir = network.path("");
    let log = fs::File::create(dir.join("log")).unwrap();
    log.write_all_at(&random_bytes(1, 16 << 20), 0).unwrap();
    let mut create = network.node(0).command(&["snapshot", "create", "all", "."]);
    let mut create = create.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    while create.try_wait().unwrap().is_none() {
        log.write_all_at(b"change", 0).unwrap();
    }
    let created = CommandOutput::from(create.wait_with_output().unwrap()).ok();
    assert!(created.err.contains("log: it changed while it was read"), "{created:?}");
    assert!(created.err.contains("owner-1: skipped"), "{created:?}");
    assert!(
        !network
            .polity(0, &["snapshot", "describe", "all", "--files"])
            .ok()
            .out
            .contains("owner.key")
    );
}
