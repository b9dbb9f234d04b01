//! Two owners set up a network with the commands that a person types, a third one joins, and a
//! stranger verifies the receipts.

use crate::test_network;

use std::{fs, path::Path, process::Command};
use test_network::{CommandOutput, Node, POLITY, free_port, inputs, polity, program, until};

/// Runs a command without network access, if this machine allows that.
fn polity_offline(dir: &Path, args: &[&str]) -> CommandOutput {
    let can_unshare = Command::new("unshare").args(["-n", "true"]).status();
    if can_unshare.is_ok_and(|status| status.success()) {
        let mut command = Command::new("unshare");
        command.args(["-n", POLITY]).args(args).current_dir(dir);
        return command.output().unwrap().into();
    }
    polity(dir, args)
}

fn founding_line(dir: &Path, home: &str, name: &str) -> String {
    let port = free_port().to_string();
    let output =
        polity(dir, &["key", "show", "--data", home, "--listen", &port, "--name", name]).ok();
    let line = output.out.split_whitespace().find(|word| word.starts_with("polityfound1"));
    line.unwrap_or_else(|| panic!("no founding line in {}", output.out)).to_string()
}

#[test]
fn two_owners_found_a_network_a_third_joins_and_receipts_verify_offline() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let lines = [founding_line(dir, "one", "One"), founding_line(dir, "two", "Two")];
    let result = polity(dir, &["found", &lines[0], &lines[1], "-o", "net.polity"]).ok();
    assert!(result.err.contains("no fault") || result.out.contains("no fault"), "{result:?}");
    assert!(!result.err.contains("has one founder"), "{result:?}");
    let alone = polity(dir, &["found", &lines[0], "-o", "alone.polity"]).ok();
    assert!(alone.err.contains("this network has one founder"), "{alone:?}");

    let genesis = dir.join("net.polity");
    let genesis = genesis.to_string_lossy().into_owned();
    let mut one = Node::up(&dir.join("one"), &["--genesis", &genesis], None);
    let mut two = Node::up(&dir.join("two"), &["--genesis", &genesis], None);
    one.ready(2);
    two.ready(2);

    // A third owner joins with an invitation in a file.
    let line = one.polity(&["invite"]).ok();
    let line = line.out.lines().find(|l| l.starts_with("polityjoin1")).unwrap().to_string();
    fs::write(dir.join("line.txt"), &line).unwrap();
    let at = format!("@{}", dir.join("line.txt").display());
    let port = free_port().to_string();
    let mut three =
        Node::up(&dir.join("three"), &["--join", &at, "--name", "Three", "--listen", &port], None);
    three.ready(2);
    // The log shows what the owner waits for.
    for result in ["has joined the network polity", "the node is ready"] {
        until(result, || three.log().contains(result).then_some(()));
    }
    let nodes = three.polity(&["node", "list", "--json"]).ok().json();
    assert_eq!(nodes.as_array().map(Vec::len), Some(3), "{nodes}");

    // Another machine of the first owner joins.
    let line = one.polity(&["invite", "--mine"]).ok();
    let line = line.out.lines().find(|l| l.starts_with("polityjoin1")).unwrap().to_string();
    let port = free_port().to_string();
    let args = ["--join", "-", "--listen", &port];
    let mut second_machine = Node::up(&dir.join("mine"), &args, Some(&format!("{line}\n")));
    second_machine.ready(2);
    let nodes = second_machine.polity(&["node", "list", "--json"]).ok().json();
    assert_eq!(nodes.as_array().map(Vec::len), Some(4), "{nodes}");

    // Only one node at a time can use a directory.
    let second = Node::up(&dir.join("one"), &[], None).expect_start_failure();
    assert!(second.contains("in use"), "{second}");

    program(dir);
    inputs(dir, 5);
    let run = ["run", "copy.wasm", "--each", "in/*.txt", "--arg", "{}", "--verify", "2of2", "-o"];
    let mut args = run.to_vec();
    args.extend(["out", "--data", "two"]);
    let result = polity(dir, &args);
    assert_eq!(result.code, Some(0), "{}\n{}\n{}", result.err, one.log(), two.log());
    for n in 0..5 {
        let input = fs::read(dir.join(format!("in/{n}.txt"))).unwrap();
        assert_eq!(fs::read(dir.join(format!("out/{n}.txt"))).unwrap(), input, "{n}");
    }
    // The new owner can submit jobs too.
    let mut args = run.to_vec();
    args.extend(["third", "--data", "three"]);
    polity(dir, &args).ok();

    // An invitation that was used is refused.
    let port = free_port().to_string();
    let again =
        Node::up(&dir.join("four"), &["--join", &at, "--name", "Four", "--listen", &port], None);
    let result = again.expect_start_failure();
    assert!(result.contains("already been used"), "{result}");

    for node in [one, two, three, second_machine] {
        fs::remove_dir_all(node.stop()).unwrap();
    }
    let network = polity_offline(dir, &["verify", "out", "--genesis", "net.polity"]);
    assert_eq!(network.code, Some(0), "{network:?}");
    let third = polity_offline(dir, &["verify", "third/receipt.polity", "--genesis", "net.polity"]);
    assert_eq!(third.code, Some(0), "{third:?}");
    let unpinned = polity_offline(dir, &["verify", "out"]);
    assert!(!matches!(unpinned.code, Some(0) | None), "{unpinned:?}");

    every_flipped_bit_is_refused(&dir.join("out/receipt.polity"), &dir.join("net.polity"));

    let output = dir.join("out/3.txt");
    let mut bytes = fs::read(&output).unwrap();
    bytes[0] ^= 1;
    fs::write(&output, bytes).unwrap();
    let forged = polity_offline(dir, &["verify", "out", "--genesis", "net.polity"]);
    assert_ne!(forged.code, Some(0));
    assert!(format!("{}{}", forged.out, forged.err).contains("3.txt"), "{forged:?}");
}

/// Flips every bit of the receipt, one after the other.
fn every_flipped_bit_is_refused(receipt: &Path, genesis: &Path) {
    let network = protocol::Genesis::decode(&fs::read(genesis).unwrap()).unwrap().network();
    let mut bytes = fs::read(receipt).unwrap();
    let holds = |bytes: &[u8]| {
        protocol::Receipt::decode(bytes).is_ok_and(|receipt| receipt.verify(Some(network)).is_ok())
    };
    assert!(holds(&bytes));
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(!holds(&bytes), "bit {bit}");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
}
