//! Boxes as the programs of jobs, under each kind of isolation.

use super::{SLOT, shell, until_nothing_is_left, write_box};
use crate::{storage::TestNetwork, test_network::inputs};

/// A web server that changes its state for each request, and at its end.
///
/// In the runsc of Debian 12, a `read` from a socket fails if it would have to wait. The shell polls
/// before it reads; the web server of BusyBox does not.
const SERVER: &str = r#"entry = ['sh', '-c', '''
trap 'echo ended >> /data/word; exit' USR1
nc -ll -p 8080 -e sh -c '
    read -r request || exit
    while read -r header && [ ${#header} -gt 1 ]; do :; done
    echo kept > /data/word
    printf "HTTP/1.0 200 OK\r\n\r\n"; id -u' &
wait''']
"#;

fn runs_tasks_and_services(isolation: &str) {
    let mut network = TestNetwork::up(2, |_| {
        format!("[boxes]\nwithout_limits = true\nisolation = '{isolation}'\n")
    });
    let dir = network.path("");
    let node = &*network.node(0);
    inputs(&dir, 3);
    write_box(
        &dir,
        "count",
        &["entry = ['sh', '-c', 'wc -l < $0 > lines; ln -s /etc/hosts link']\n"],
    );
    node.polity(&["service", "pack", "count", "--name", "count"]).ok();
    let run = ["run", "box:count", "--each", "in/*.txt", "--arg", "{}", "-o", "out"];
    assert!(node.polity(&[&run[..], &["--verify", "2of2"]].concat()).err.contains("not compared"));
    assert!(node.polity(&run).ok().err.contains("one machine's word"));
    assert_eq!(shell(&dir, "cat out/*.txt/lines"), "1\n2\n3\n");
    node.polity(&["verify", "out"]).ok();
    write_box(&dir, "web", &[SERVER, "state = ['/data']\nstop_signal = 'USR1'\n", SLOT]);
    node.polity(&["service", "run", "web"]).ok();
    assert_eq!(node.polity(&["service", "call", "web", "/"]).ok().out, "0\n");
    node.polity(&["service", "stop", "web"]).ok();
    until_nothing_is_left(node);
    node.polity(&["service", "export", "web", "--state", "-o", "copy"]).ok();
    assert_eq!(shell(&dir, "cat copy/data/word"), "kept\nended\n");
}

#[test]
fn boxes_run_with_the_built_in_isolation() {
    runs_tasks_and_services("builtin");
}

#[test]
fn boxes_run_with_runc() {
    runs_tasks_and_services("runc");
}

#[test]
fn boxes_run_with_runsc() {
    runs_tasks_and_services("runsc");
}
