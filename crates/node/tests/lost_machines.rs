//! An owner loses its only machine, and a new one takes its place.

use crate::test_network;
use identity::{SecretKey, Signed};
use protocol::{Invitation, Time};

use std::{
    fs,
    path::{Path, PathBuf},
};
use test_network::{
    Node, crate_dir, fast_blocks, found, free_address, inputs, polity, program, until, up_all,
};

/// The arguments of the command in docs/operate/node.md that brings an owner back, with its files in
/// `dir`.
fn documented_args(dir: &Path) -> Vec<String> {
    let page = crate_dir().join("../../docs/operate/node.md");
    let page = fs::read_to_string(page).unwrap();
    let line = page.lines().find_map(|line| line.trim().strip_prefix("polity up --owner-key"));
    let words = format!("--owner-key{}", line.expect("the page has the command"));
    let file = |word: &str| match word.contains('.') {
        true => dir.join(word).to_string_lossy().into_owned(),
        false => word.to_string(),
    };
    words.split_whitespace().map(file).collect()
}

/// Kills a node and deletes its directory, but keeps a copy of the owner's key, as the page says.
fn lose(dir: &Path, node: Node) {
    let data = node.kill();
    let copy = dir.join("owner.key");
    if copy.exists() {
        fs::remove_file(&copy).unwrap();
    }
    fs::copy(data.join("owner.key"), copy).unwrap();
    fs::remove_dir_all(data).unwrap();
}

/// The directory of a new machine, with settings that say where it listens.
fn new_machine(dir: &Path, name: &str) -> PathBuf {
    let data = dir.join(name);
    let listen = free_address();
    let settings = client::data::Settings { listen: vec![listen], ..Default::default() };
    client::data::DataDir::at(&data).set_settings(&settings).unwrap();
    data
}

/// Runs a job at a home. Every owner runs each of its tasks.
fn run(dir: &Path, home: &str, out: &str) {
    let run = ["run", "copy.wasm", "--fresh", "--each", "in/*.txt", "--arg", "{}", "-o", out];
    let output = polity(dir, &[&run[..], &["--verify", "4of4", "--data", home]].concat());
    assert_eq!(output.code, Some(0), "{}\n{}", output.out, output.err);
}

fn text(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}

#[test]
fn a_founder_returns_with_its_owner_key_and_the_genesis() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    program(dir);
    inputs(dir, 4);
    let homes = found(dir, 4, 4, fast_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(4));
    lose(dir, nodes.remove(3));

    let data = new_machine(dir, "again");
    let mut back = Node::up(&data, &text(&documented_args(dir)), None);
    back.ready(4);
    let status = back.status().expect("the node answers");
    assert_eq!(status["validator"], false, "{status}");
    let owners = back.polity(&["node", "list", "--json"]).ok().json();
    let owners: Vec<_> = owners.as_array().unwrap().iter().map(|node| &node["owner"]).collect();
    let mine = owners.iter().filter(|owner| ***owner == status["owner"]).count();
    assert_eq!(mine, 2, "the lost machine and the new one: {owners:?}");

    // The new node can submit and run jobs, and invite others.
    run(dir, "again", "by-me");
    run(dir, "owner-1", "for-others");
    let line = back.polity(&["invite"]).ok().out;
    let mut guest = Node::up(&new_machine(dir, "guest"), &["--join", "-"], Some(&line));
    guest.ready(4);

    // Later starts need neither file.
    fs::remove_file(dir.join("owner.key")).unwrap();
    let data = back.stop();
    let mut back = Node::up(&data, &[], None);
    back.ready(4);
    run(dir, "again", "later");
}

#[test]
fn an_invited_owner_returns_with_an_invitation_that_stays_valid_for_others() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 1, 1, fast_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes[0].ready(1);
    let line = || nodes[0].polity(&["invite", "--lifetime", "7d"]).ok().out;
    let mut guest = Node::up(&new_machine(dir, "guest"), &["--join", "-"], Some(&line()));
    guest.ready(1);
    lose(dir, guest);

    let (line, key) = (line(), dir.join("owner.key"));
    let key = key.to_string_lossy();
    // Without `--owner-key`, which says that no machine is left, the owner is told the two options.
    let data = new_machine(dir, "mistaken");
    fs::copy(dir.join("owner.key"), data.join("owner.key")).unwrap();
    fs::write(dir.join("line.txt"), &line).unwrap();
    let data = data.to_string_lossy();
    let output = polity(dir, &["up", "--data", &data, "--join", "@line.txt"]);
    assert_eq!(output.code, Some(125), "{}", output.err);
    assert!(output.err.contains("--mine") && output.err.contains("--owner-key"), "{}", output.err);

    let args = ["--owner-key", &key, "--join", "-"];
    let mut back = Node::up(&new_machine(dir, "again"), &args, Some(&line));
    back.ready(1);
    let invite = back.polity(&["invite"]).ok();
    assert!(invite.out.starts_with("polityjoin1"), "{}", invite.out);
    let mut other = Node::up(&new_machine(dir, "other"), &["--join", "-"], Some(&line));
    other.ready(1);
    // Now the invitation is used, and the node must not try again.
    let output = polity(dir, &["up", "--data", "late", "--join", "@line.txt", "--listen", "0"]);
    assert_eq!(output.code, Some(125), "{}", output.err);
    assert!(output.err.contains("already been used"), "{}", output.err);
}

#[test]
fn a_member_needs_no_new_invitation_after_losing_its_ledger_or_after_the_expiry() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 1, 1, fast_blocks());
    let mut nodes = up_all(dir, &homes);
    nodes[0].ready(1);
    let line = nodes[0].polity(&["invite"]).ok().out;
    let mut guest = Node::up(&new_machine(dir, "guest"), &["--join", "-"], Some(&line));
    guest.ready(1);
    commands_say_that_the_network_has_one_founder(dir, &nodes[0]);
    let data = guest.stop();
    fs::remove_dir_all(data.join("chain")).unwrap();
    let mut back = Node::up(&data, &[], None);
    until("the node to know that it is admitted", || {
        assert!(!back.is_over(), "{}", back.log());
        back.log().contains("this node is a member of the network").then_some(())
    });
    assert!(!back.log().contains("ask a member for a join line"), "{}", back.log());
    back.ready(1);

    // A container restarts with the same command line, long after the invitation has expired.
    let mut line: api::JoinLine = line.trim().parse().unwrap();
    let expired = Invitation { expires: Time(1), ..line.invitation.payload.clone() };
    line.invitation = Signed::new(expired, line.genesis.network(), &SecretKey::from_seed([1; 32]));
    Node::up(&back.stop(), &["--join", "-"], Some(&format!("{line}\n"))).ready(1);

    // A node that is not admitted says so once it has the ledger.
    let genesis = dir.join("genesis.polity");
    let args = ["--genesis", &genesis.to_string_lossy()];
    let mut stranger = Node::up(&new_machine(dir, "stranger"), &args, None);
    until("the node to report that it is not admitted", || {
        assert!(!stranger.is_over(), "{}", stranger.log());
        stranger.log().contains("ask a member for a join line").then_some(())
    });
}

/// `founder` has invited another owner.
fn commands_say_that_the_network_has_one_founder(dir: &Path, founder: &Node) {
    let says = |line: &str, code: i32, part: &str| {
        let output = founder.run(line);
        let words = output.err.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.code == Some(code) && words.contains(part), "{line}: {output:?}");
    };
    program(dir);
    inputs(dir, 1);
    let run = "run copy.wasm --each in/*.txt --arg {} -o out";
    let refusal = "--verify 2of2 is not possible: this network has one founder";
    says("invite", 0, "Note: this network has one founder");
    says(&format!("{run} --dry-run"), 0, "compared with nothing (the network has one founder)");
    says(&format!("{run} --verify 2of2 --dry-run"), 0, &format!("would be refused: {refusal}"));
    says(&format!("{run} --verify 2of2"), 121, refusal);
    until("the doctor's warning", || {
        founder.run("doctor --json").out.contains("This network has one founder").then_some(())
    });
}
