//! A box tries every way out, in a network namespace of the test's own.

use super::{SETTINGS, SHELL_SERVER, SLOT, inside, until_explained, write_box};
use crate::test_network::{Node, found, namespace::Namespace, until};
use protocol::{Params, RULES};
use std::{
    fs::{self, File},
    process::Child,
};

/// A node, and a web server that all addresses of its namespace lead to.
struct World {
    node: Node,
    server: Child,
    _namespace: Namespace,
    dir: tempfile::TempDir,
}

impl World {
    /// Runs the service `a` with these options.
    fn with(options: &[&str]) -> Self {
        let namespace = Namespace::network();
        let dir = tempfile::tempdir().unwrap();
        let homes = found(dir.path(), 1, 1, Params { rules: RULES, ..Params::default() });
        fs::write(homes[0].join("config.toml"), format!("{SETTINGS}deny = ['10.77.0.3']\n"))
            .unwrap();
        fs::write(dir.path().join("index.html"), "outside\n").unwrap();
        namespace.prefix().shell("for n in 1 2 3; do ip address add 10.77.0.$n/32 dev lo; done");
        let server = namespace
            .prefix()
            .command("busybox")
            .args(["httpd", "-f", "-p", "8000", "-h"])
            .arg(dir.path())
            .spawn()
            .unwrap();
        until("the server", || {
            namespace
                .prefix()
                .shell("curl -s 10.77.0.1:8000 || true")
                .contains("outside")
                .then_some(())
        });
        let genesis = dir.path().join("genesis.polity");
        // The node inherits the file, as it would from a script that holds a lock.
        let index = File::open(dir.path().join("index.html")).unwrap();
        let inherited = rustix::io::fcntl_dupfd_cloexec(&index, 9).unwrap();
        rustix::io::fcntl_setfd(&inherited, rustix::io::FdFlags::empty()).unwrap();
        let mut node = Node::up_with(
            namespace.prefix(),
            &homes[0],
            &["--genesis", genesis.to_str().unwrap()],
            None,
        );
        node.ready(1);
        write_box(dir.path(), "a", &[SHELL_SERVER, SLOT]);
        node.polity(&[&["service", "run", "a"], options].concat()).ok();
        Self { node, server, _namespace: namespace, dir }
    }

    fn reaches(&self, script: &str) -> bool {
        inside(&self.node, "a", script).contains("outside")
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.server.kill().and_then(|()| self.server.wait()).unwrap();
    }
}

fn direct(address: &str) -> String {
    format!("wget -Y off -qO- http://{address}/")
}

fn by_proxy(address: &str) -> String {
    format!("http_proxy=$POLITY_API wget -Y on -qO- http://{address}/")
}

fn by_tunnel(address: &str) -> String {
    format!(
        r"printf 'CONNECT {address} HTTP/1.1\r\n\r\nGET / HTTP/1.0\r\n\r\n' | nc 127.0.0.1 61000"
    )
}

#[test]
fn a_box_reaches_only_the_hosts_that_are_allowed_and_not_denied() {
    let world =
        World::with(&["--allow-network", "10.77.0.1:8000", "--allow-network", "10.77.0.3:8000"]);
    for way in [direct, by_proxy, by_tunnel] {
        assert!(world.reaches(&way("10.77.0.1:8000")), "{}", way("10.77.0.1:8000"));
        for closed in
            ["10.77.0.2:8000", "127.0.0.1:8000", "localhost:8000", "0.0.0.0:8000", "10.77.0.3:8000"]
        {
            assert!(!world.reaches(&way(closed)), "{}", way(closed));
        }
    }
    until_explained(&world.node, "a", "10.77.0.3:8000, which the operator of its node denies");
    assert_eq!(
        inside(&world.node, "a", "ip route; ip route add default dev lo"),
        "ip: RTNETLINK answers: Operation not permitted\n"
    );
}

#[test]
fn a_box_reaches_nothing_else_on_its_machine() {
    let world = World::with(&[]);
    a_box_does_not_reach_the_api_of_its_node(&world);
    a_box_does_not_reach_the_files_and_processes_of_its_machine(&world);
    a_box_does_not_reach_its_neighbour(&world);
}

fn a_box_does_not_reach_the_api_of_its_node(world: &World) {
    let api = world.node.api_addr().to_string();
    assert!(inside(&world.node, "a", &direct(&api)).contains("Connection refused"));
    assert!(
        [by_proxy(&api), by_tunnel(&api)]
            .iter()
            .all(|way| inside(&world.node, "a", way).contains("403 Forbidden"))
    );
    assert!(
        inside(&world.node, "a", "POLITY_TOKEN=guess api GET /v1/self")
            .contains("401 Unauthorized")
    );
    assert!(inside(&world.node, "a", "api GET /v1/services").contains("404 Not Found"));
}

fn a_box_does_not_reach_the_files_and_processes_of_its_machine(world: &World) {
    let file = world.dir.path().join("index.html").display().to_string();
    for way in ["", "/..", "/proc/1/root", "/proc/self/root/..", "/proc/1/cwd/../../.."] {
        assert!(!world.reaches(&format!("cat {way}{file}")), "{way}");
    }
    assert!(!world.reaches(&format!("chroot /.. cat {file}")));
    assert!(!inside(&world.node, "a", "ls -l /proc/self/fd").contains("index.html"));
    for (way, answer) in [
        ("mount -t tmpfs none /tmp", "Function not implemented"),
        ("unshare -U true", "Function not implemented"),
        ("mknod /tmp/disk b 8 0", "Operation not permitted"),
        ("cat /proc/1/exe", "Permission denied"),
        ("cat /proc/1/environ", "Permission denied"),
        ("echo 1 > /proc/sys/net/ipv4/ip_forward", "Read-only file system"),
        ("dmesg", "Function not implemented"),
        ("ls /sys/kernel", "No such file or directory"),
    ] {
        let printed = inside(&world.node, "a", way);
        assert!(printed.contains(answer), "{way}: {printed}");
    }
    assert_eq!(
        inside(&world.node, "a", "ps | grep -c 'polity [u]p'; ls /dev | xargs"),
        "0\nfd full null ptmx pts random shm stderr stdin stdout tty urandom zero\n"
    );
}

fn a_box_does_not_reach_its_neighbour(world: &World) {
    write_box(
        world.dir.path(),
        "b",
        &["entry = ['httpd', '-f', '-p', '9000', '-h', '/www']\n[slot.http]\nport = 9000\n"],
    );
    world.node.polity(&["service", "run", "b"]).ok();
    inside(&world.node, "b", "echo outside | tee /www/index.html /tmp/x /dev/shm/x /bin/api");
    assert!(inside(&world.node, "b", &direct("127.0.0.1:9000")).contains("outside"));
    let ways = [
        direct("127.0.0.1:9000"),
        by_proxy("127.0.0.1:9000"),
        "cat /www/index.html /tmp/x /dev/shm/x /bin/api".into(),
    ];
    assert!(ways.iter().all(|way| !world.reaches(way)));
    assert_eq!(inside(&world.node, "a", "ps | grep -c '900[0]'"), "0\n");
}
