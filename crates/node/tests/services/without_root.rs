//! Boxes with several users under a node that is not root's.

use super::{SETTINGS, SHELL_SERVER, SLOT, inside, shell, write_box};
use crate::test_network::{Node, POLITY, found, namespace::CommandPrefix};
use protocol::{Params, RULES};
use std::{fs, path::Path};

/// Writes a script that starts `polity` without root. Root becomes the user `daemon`, with subordinate ids
/// that only this script sees; any other user needs its own.
fn write_launcher(dir: &Path) {
    let mut line = format!("exec {POLITY} \"$@\"");
    if rustix::process::geteuid().is_root() {
        shell(dir, "echo daemon:1900000000:65536 > ranges; touch polity; chown -R daemon: .");
        line = format!(
            "cd {}; exec unshare --mount sh -ec 'mount --bind {POLITY} polity; \
             mount --bind ranges /etc/subuid; mount --bind ranges /etc/subgid; \
             exec setpriv --reuid daemon --regid daemon --clear-groups ./polity \"$@\"' sh \"$@\"",
            dir.display()
        );
    }
    fs::write(dir.join("script"), format!("#!/bin/sh\n{line}\n")).unwrap();
    shell(dir, "install script launcher");
}

#[test]
fn subordinate_ids_give_a_box_its_users_and_keep_its_state() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let home = &found(dir, 1, 1, Params { rules: RULES, ..Params::default() })[0];
    write_box(dir, "shop", &[SHELL_SERVER, "state = ['/data']\n", SLOT]);
    write_launcher(dir);
    let genesis = dir.join("genesis.polity");
    let start = |settings: &str| {
        fs::write(home.join("config.toml"), settings).unwrap();
        let args = ["--genesis", genesis.to_str().unwrap()];
        let place = (&CommandPrefix::default(), home.as_path());
        let mut node = Node::up_with_binary(&dir.join("launcher"), place, &args, None);
        node.ready(1);
        node
    };
    let give_away = "cd /data; echo line >> file; chmod 600 file; chown 70:71 file";

    let node = start(SETTINGS);
    node.polity(&["service", "run", "shop"]).ok();
    assert!(inside(&node, "shop", give_away).contains("chown: "));
    node.kill();

    let node = start(&SETTINGS.replace("[boxes]", "[boxes]\nsubordinate_ids = true"));
    assert_eq!(inside(&node, "shop", give_away), "");
    node.polity(&["service", "stop", "shop"]).ok();
    node.polity(&["service", "scale", "shop", "1"]).ok();
    let seen = inside(&node, "shop", "stat -c %u:%g /bin /data/file; cat /data/file");
    assert_eq!(seen, "0:0\n70:71\nline\nline\n");

    // Outside of the node's namespace, its user cannot remove the files of boxes.
    node.stop();
    if !rustix::process::geteuid().is_root() {
        shell(home, "unshare --map-auto --map-root-user rm -rf ./*");
    }
}
