//! What images expect of their runtime, under each kind of isolation.

use super::{
    SHELL_SERVER, SLOT, explain, inside, nodes, shell, until_explained, write_base, write_box,
};
use crate::{
    storage::TestNetwork,
    test_network::{Node, until},
};
use std::{fs, path::Path};

/// Only a node of root is sure to get control groups, and several users for a box.
fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Writes `image.tar`, in which the user `app` has a second group, and owns the directory behind `/data`.
fn write_image(dir: &Path) {
    write_base(dir);
    shell(
        dir,
        "mkdir base/etc base/of-root volume; ln -s /volume base/data; ln -s /dev/stdout base/log; \
         echo app:x:70:70::/tmp:/bin/sh > base/etc/passwd; echo extra:x:71:app > base/etc/group; \
         tar -cf image.tar --owner 0 --group 0 --mode a+rX -C base .; \
         tar -rf image.tar --owner 70 --group 71 --mode 1750 volume",
    );
}

fn write_service(dir: &Path, name: &str, lines: &[&str]) {
    fs::create_dir(dir.join(name)).unwrap();
    let text = format!("image = '../image.tar'\n{}", lines.concat());
    fs::write(dir.join(name).join("service.toml"), text).unwrap();
}

/// What a script prints in a service whose entry is a shell.
#[track_caller]
fn run(node: &Node, service: &str, script: &str) -> String {
    let script = format!("exec 2>&1; {script}; true");
    node.polity(&["service", "call", service, "--body", &script]).ok().out
}

fn gives_what_images_expect(isolation: &str) {
    let mut network = TestNetwork::up(1, |_| {
        format!("[boxes]\nwithout_limits = true\nisolation = '{isolation}'\n")
    });
    let dir = network.path("");
    let node = &*network.node(0);
    write_base(&dir);
    fs::write(dir.join("probe.c"), include_str!("probe.c")).unwrap();
    shell(&dir, "cc -static -o base/bin/probe probe.c");
    write_image(&dir);
    let start = |name: &str, lines: &[&str]| {
        write_service(&dir, name, lines);
        node.polity(&["service", "run", name]).ok();
    };
    let limits = "[most]\nmemory = '256M'\ncpus = 1\n";
    start("v4", &["entry = ['probe', '4']\n", SLOT]);
    start("v6", &["entry = ['probe', '6']\n", SLOT]);
    start("root", &["entry = ['sh']\n", limits]);
    start("app", &["entry = ['sh']\nuser = 'app'\n"]);

    for (name, caller) in [("v4", "192.0.0.8\n"), ("v6", "100::1\n")] {
        assert_eq!(node.polity(&["service", "call", name, "/"]).ok().out, caller);
    }
    assert_eq!(run(node, "root", "chroot /bin /busybox echo inside"), "inside\n");
    let script = "truncate -s 2048G /dev/shm/sparse; echo logged >> /log; ls /dev/tty; \
                  : <> /dev/ptmx; echo $HOSTNAME; hostname; cat /etc/hostname /etc/resolv.conf";
    assert_eq!(run(node, "app", script), "logged\n/dev/tty\nbox\nbox\nbox\n");
    if is_root() {
        assert_eq!(run(node, "app", "id -G"), "70 71\n");
        sees_its_limits(node, isolation);
    }
    // gVisor answers system calls itself, and has its own /proc.
    if isolation != "runsc" {
        assert_eq!(
            run(node, "root", "probe | xargs"),
            "ok EPROTONOSUPPORT ENOSYS ENOSYS ENOSYS ENOSYS\n"
        );
        assert_eq!(run(node, "root", "cat /proc/keys /proc/interrupts"), "");
    }
    // The others give the program a pipe or a descriptor, and not the node's file.
    if isolation == "builtin" {
        assert!(run(node, "root", "echo >> /dev/stdin").contains("Read-only file system"));
    }
}

fn sees_its_limits(node: &Node, isolation: &str) {
    let script = if isolation == "runsc" {
        "awk '/MemTotal/ { print $2 / 1024 }' /proc/meminfo; nproc"
    } else {
        // .NET accepts only the magic numbers of tmpfs and cgroup2 here.
        let kind = run(node, "root", "stat -fc %t /sys/fs/cgroup");
        assert!(["1021994\n", "63677270\n"].contains(&&*kind), "{kind}");
        let raise = "for file in $(find /sys/fs/cgroup -name pids.max); do echo 999 > $file; done";
        assert!(run(node, "root", raise).contains("Read-only file system"));
        "cd /sys/fs/cgroup; grep -v :/$ /proc/self/cgroup; exec 2>/dev/null; ls cpuset; \
         cat memory.max memory/memory.limit_in_bytes | awk '{ print $1 / 1048576 }'; \
         cat cpu.max cpu/cpu.cfs_quota_us | awk '{ print $1 / 100000 }'"
    };
    let printed = run(node, "root", script);
    let (memory_mib, cores) = printed.split_once('\n').expect(&printed);
    // A call also gets memory for its output.
    assert!((256..=320).contains(&memory_mib.parse::<u32>().expect(&printed)), "{printed}");
    assert_eq!(cores, "1\n");
}

#[test]
fn the_built_in_isolation_gives_what_images_expect() {
    gives_what_images_expect("builtin");
}

#[test]
fn runc_gives_what_images_expect() {
    gives_what_images_expect("runc");
}

#[test]
fn runsc_gives_what_images_expect() {
    gives_what_images_expect("runsc");
}

#[test]
fn state_has_the_owner_and_mode_of_the_image_on_every_host() {
    let mut network = nodes(2);
    let dir = network.path("");
    let node = &*network.node(0);
    write_image(&dir);
    let state = "state = ['/data', '/of-root', '/absent', '/tmp']\n";
    write_service(&dir, "root", &[SHELL_SERVER, state, SLOT]);
    write_service(&dir, "app", &[SHELL_SERVER, state, "user = 'app'\n", SLOT]);
    let list = "stat -Lc %u:%g:%a /data /of-root /absent | xargs";
    for name in ["root", "app"] {
        node.polity(&["service", "run", name, "--owner", "owner 1"]).ok();
    }
    let has_several_users = inside(node, "root", "chown 70 /tmp").is_empty();
    assert!(has_several_users || !is_root());
    let expected = if has_several_users {
        ["70:71:1750 0:0:755 0:0:755\n", "70:71:1750 70:70:700 70:70:700\n"]
    } else {
        ["0:0:1750 0:0:755 0:0:755\n", "70:70:1750 70:70:755 70:70:700\n"]
    };
    for (name, expected) in ["root", "app"].into_iter().zip(expected) {
        assert_eq!(inside(node, name, list), expected);
        assert_eq!(inside(node, name, "stat -c %a /tmp"), "1777\n");
        assert_eq!(shell(&node.data, "stat -c %a services/*/* | uniq"), "700\n");
        let file = inside(node, name, "touch /data/file; stat -c %u:%g /data/file");
        node.polity(&["service", "run", name, "--owner", "owner 2"]).ok();
        until("the move", || {
            (explain(node, name)["instances"][0]["owner_name"] == "owner 2").then_some(())
        });
        assert_eq!(inside(node, name, list), expected);
        assert_eq!(inside(node, name, "stat -c %u:%g /data/file"), file);
    }
}

#[test]
fn the_disk_limit_counts_deleted_files_and_no_holes() {
    let mut network = nodes(1);
    let dir = network.path("");
    let node = &*network.node(0);
    write_box(&dir, "a", &[SHELL_SERVER, "state = ['/data']\n[most]\ndisk = '8M'\n", SLOT]);
    node.polity(&["service", "run", "a"]).ok();
    assert_eq!(inside(node, "a", "truncate -s 2G /data/sparse; echo $?"), "0\n");
    node.polity(&["service", "stop", "a"]).ok();
    node.polity(&["service", "scale", "a", "1"]).ok();
    assert_eq!(inside(node, "a", "stat -c %s /data/sparse"), "2147483648\n");
    // The box may end before it answers.
    let script = "(rm /data/log; head -c 9000000 /dev/zero; sleep 999) > /data/log 2>&1 &";
    node.polity(&["service", "call", "a", "/cgi-bin/sh", "--body", script]);
    until_explained(node, "a", "raise --disk");
}
