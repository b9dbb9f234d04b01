//! Keys of owners that are replaced, stolen and lost.

use super::{
    catch_up, describe, join, key, open_order, report_of, run, settle_task, start, start_new,
    verify,
};
use crate::test_network::{Node, POLITY, api_client::ApiClient, assert_refused, until};
use api::request::list::GetReceipt;
use protocol::{Params, Receipt};
use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

/// Makes a recovery line as `polity key recovery > FILE` does.
fn save_recovery_line(node: &Node, name: &str) {
    let file = node.data.with_file_name(name);
    let mut command = Command::new(POLITY);
    command.args(["key", "recovery", "--data"]).arg(&node.data);
    let output = command.stdout(fs::File::create(&file).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn an_owner_recovers_a_stolen_key_and_locks_the_thief_out() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let nodes = start(dir, (2, 1), Params::default(), "");
    let owner = &nodes[1];
    let is_reminded = || owner.polity(&["doctor"]).out.contains("Nothing can replace owner.key");
    assert!(is_reminded());
    until("the reminder", || owner.log().contains("polity key recovery").then_some(()));
    save_recovery_line(owner, "drawer.txt");
    assert!(!is_reminded());
    run(owner, "before").ok();

    let (genesis, stolen) = (dir.join("genesis.polity"), owner.data.join("owner.key"));
    let args = ["--genesis", text(&genesis), "--owner-key", text(&stolen)];
    let mut thief = start_new(&dir.join("thief"), &args, None);
    thief.ready(2);
    save_recovery_line(&thief, "thief.txt");
    thief.polity(&["key", "rotate"]).ok();
    run(&thief, "stolen").ok();
    catch_up(owner, &thief);
    assert_refused(run(owner, "locked-out"), "--recovery");
    assert_refused(owner.polity(&["key", "rotate"]), "was replaced");

    assert_refused(
        nodes[0].polity(&["key", "rotate", "--recovery", "drawer.txt"]),
        "another owner",
    );
    let recovered = owner.polity(&["key", "rotate", "--recovery", "drawer.txt"]).ok();
    assert!(recovered.err.contains(&client::text::short_id(key(&thief))), "{}", recovered.err);
    catch_up(&thief, owner);
    assert_refused(run(&thief, "late"), "was replaced");
    assert_refused(thief.polity(&["invite"]), "was replaced");
    assert_refused(thief.polity(&["key", "rotate", "--recovery", "thief.txt"]), "overruled");
    owner.polity(&["node", "remove", &key(&thief), "--yes"]).ok();

    run(owner, "after").ok();
    for out in ["before", "after"] {
        verify(dir, out);
    }
    let line = fs::read_to_string(dir.join("drawer.txt")).unwrap();
    assert!(!owner.log().contains(line.trim()));
}

#[test]
fn an_owner_who_lost_machine_and_key_returns_with_the_line_alone() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut nodes = start(dir, (2, 1), Params::default(), "");
    let lost = nodes.remove(1);
    let owner = describe(&lost)["owner"].clone();
    save_recovery_line(&lost, "drawer.txt");
    fs::remove_dir_all(lost.stop()).unwrap();

    let mut new =
        start_new(&dir.join("new"), &["--genesis", text(&dir.join("genesis.polity"))], None);
    until("the node to answer", || new.status());
    catch_up(&new, &nodes[0]);
    let recovered = new.polity(&["key", "rotate", "--recovery", "drawer.txt"]).ok();
    assert!(recovered.err.contains("--owner-key"), "{}", recovered.err);
    let (data, file) = (new.stop(), dir.join("new/owner.key"));
    let mut new = Node::up(&data, &["--owner-key", text(&file)], None);
    new.ready(2);
    assert_eq!(new.polity(&["key", "show", "--json"]).ok().json()["owner"], owner);
    run(&new, "returned").ok();
    verify(dir, "returned");

    // The command ends after the ledger has the next key, and before `owner.key` has it.
    fs::copy(&file, dir.join("old.key")).unwrap();
    let next = new.polity(&["key", "rotate"]).ok().out;
    fs::rename(&file, data.join("owner-next.key")).unwrap();
    fs::rename(dir.join("old.key"), &file).unwrap();
    assert_refused(run(&new, "interrupted"), "finish the replacement");
    assert_refused(new.polity(&["invite"]), "finish the replacement");
    assert_eq!(new.polity(&["key", "rotate"]).ok().out, next);

    run(&join(&new, &["invite"], "guest"), "invited").ok();
    verify(dir, "invited");
}

#[test]
fn a_running_job_survives_a_rotation_and_ends_with_a_revocation() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), (1, 1), Params::default(), "")[0];
    let owner = describe(node)["owner"].clone();
    node.polity(&["key", "rotate"]).ok();
    let job = open_order(node);
    node.polity(&["key", "rotate"]).ok();
    settle_task(node, job);

    // A thief of the directory also has the key that an interrupted command left there.
    let other = client::data::DataDir::at(dir.path().join("other"));
    let left = other.owner_key_or_new([77; 32]).unwrap().public().to_string();
    fs::rename(other.root().join("owner.key"), node.data.join("owner-next.key")).unwrap();
    assert_ne!(node.polity(&["key", "rotate", "--revoke"]).ok().out.trim(), left);
    let report = report_of(node, job);
    assert_eq!((report.settled.len(), report.submitter.to_string().into()), (1, owner));

    let mut receipt =
        Receipt::decode(&ApiClient::of(&node.data).call(GetReceipt { job }).unwrap()).unwrap();
    receipt.body.key_changes.clear();
    assert!(receipt.verify(None).unwrap_err().to_string().contains("nothing in the file shows"));
}

#[test]
fn a_line_is_replaced_only_if_somebody_gets_the_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), (1, 1), Params::default(), "")[0];
    save_recovery_line(node, "old.txt");
    let replace = ["key", "recovery", "--replace", "old.txt"];
    let (_, closed_pipe) = std::io::pipe().unwrap();
    let mut unread = Command::new(POLITY);
    unread.args(replace).arg("--data").arg(&node.data).current_dir(dir.path());
    assert_refused(unread.stdout(closed_pipe).output().unwrap().into(), "stdout");

    fs::write(dir.path().join("new.txt"), node.polity(&replace).ok().out).unwrap();
    assert_refused(node.polity(&["key", "rotate", "--recovery", "old.txt"]), "was replaced");
    node.polity(&["key", "recovery", "--check", "new.txt"]).ok();

    fs::remove_file(node.data.join("owner.key")).unwrap();
    assert_eq!(
        node.polity(&["key", "show", "--json"]).ok().json()["owner"],
        describe(node)["owner"]
    );
    assert!(node.polity(&["doctor"]).out.contains("has no owner.key"));
    assert_refused(run(node, "out"), "--recovery");
    node.polity(&["key", "rotate", "--recovery", "new.txt"]).ok();
}
