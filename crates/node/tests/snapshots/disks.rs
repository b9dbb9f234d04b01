//! Disks that are missing at a snapshot, or nearly full at a restore.

use super::{one_node, shell};
use crate::{
    storage::random_bytes,
    test_network::{CommandOutput, POLITY, namespace::Namespace},
};
use std::fs;

fn snapshot(disk: &Namespace, line: &str) -> CommandOutput {
    let mut command = disk.prefix().command(POLITY);
    command.arg("snapshot").args(line.split(' ')).args(["--data", "owner-1"]);
    command.output().unwrap().into()
}

#[test]
fn a_missing_disk_is_noticed_beside_other_files() {
    let network = one_node();
    let dir = network.path("");
    shell(&dir, "mkdir -p 'srv/my disk' etc real spool unused; touch srv/a etc/a real/b spool/c");
    let disk = Namespace::disk(&dir.join("unused"), 1);
    let inside = |line: &str| disk.prefix().shell(&format!("cd '{}'; {line}", dir.display()));
    let create = |line: &str| snapshot(&disk, &format!("create {line}"));
    let refused = |line: &str, reason: &str| {
        let output = create(line);
        assert!(output.code != Some(0) && output.err.contains(reason), "{output:?}");
    };
    create("two etc spool").ok();
    // A snapshot of other paths in between does not hide the loss.
    create("two etc").ok();
    inside("rm spool/c");
    refused("two spool etc", "spool has no file to save, and the last snapshot has 1 file");
    create("two etc spool --allow-missing").ok();
    assert!(create("two etc spool").ok().err.contains("spool: it has no file"));

    inside("mount --bind real 'srv/my disk'");
    let srv = format!("srv {}", dir.join("srv").display());
    create(&srv).ok();
    create(&srv).ok();
    for change in ["umount 'srv/my disk'", "touch 'srv/my disk/stray'", "rm -r 'srv/my disk'"] {
        inside(change);
        refused(&srv, "srv/my disk is not mounted");
    }
    assert!(create(&format!("{srv} etc")).ok().err.contains("missing mounts are not detected"));
    create(&format!("{srv} --allow-missing")).ok();
    create(&srv).ok();
}

#[test]
fn a_restore_counts_the_space_of_the_files_that_it_replaces() {
    let network = one_node();
    let dir = network.path("");
    shell(&dir, "mkdir t small");
    for n in 0..6 {
        fs::write(dir.join(format!("t/{n}")), random_bytes(n + 1, 1 << 20)).unwrap();
        fs::write(dir.join(format!("small/{n}")), random_bytes(n + 100, 1 << 20)).unwrap();
    }
    let disk = Namespace::disk(&dir.join("small"), 10);
    let inside = |line: &str| disk.prefix().shell(&format!("cd '{}'; {line}", dir.display()));
    snapshot(&disk, "create t t").ok();
    let restore = format!("restore t --force -o {}", dir.join("small").display());
    // A file with a second name frees nothing.
    inside("mkdir small/links; ln small/? small/links");
    let full = snapshot(&disk, &restore);
    assert!(full.err.contains("the files need 6.0 MiB"), "{full:?}");
    inside("rm -r small/links");
    snapshot(&disk, &restore).ok();
    inside("diff -r t small");
}
