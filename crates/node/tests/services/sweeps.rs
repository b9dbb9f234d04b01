//! Boxes as the programs of jobs, under each kind of isolation.

use super::{SLOT, nodes, shell, until_nothing_is_left, write_box};
use crate::{
    storage::TestNetwork,
    test_network::{inputs, polity},
};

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
    let compared = node.polity(&[&run[..], &["--verify", "2of2"]].concat());
    assert!(compared.err.contains("does not lend to you"), "{}", compared.err);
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
fn two_owners_compare_their_runs_of_a_box_without_sanctions() {
    let mut network = nodes(2);
    let dir = network.path("");
    shell(&dir, "mkdir in; echo /dev/zero > in/steady; echo /dev/urandom > in/random");
    let script = "head -c 16 $(cat $0) | md5sum | tee sum; cp $0 copy; \
                  head -c 16 /dev/urandom | md5sum >&2";
    write_box(&dir, "sum", &[&format!("entry = ['sh', '-c', '{script}']\n")]);
    for at in [0, 1] {
        network.polity(at, &["service", "pack", "sum", "--name", "sum"]).ok();
    }
    let mut run = |at, each, out| {
        network.polity(at, &["run", "box:sum", "--each", each, "--arg", "{}", "-o", out]).ok();
    };
    run(0, "in/*", "ours");
    run(1, "in/*", "theirs");
    shell(&dir, "echo >> in/steady");
    run(0, "in/s*", "edited");
    let node = &*network.node(0);
    node.polity(&["rerun", "-o", "again"]).ok();
    let diff = |first, second| node.polity(&["job", "diff", first, second]);

    let across = diff("ours", "theirs/receipt.polity");
    let report = "random: differs in stdout, /out/sum\n1 of 2 tasks gave equal results.\n";
    assert_eq!((across.code, &*across.out), (Some(120), report), "{across:?}");
    assert!(!across.err.contains("same node"), "{across:?}");
    let outside = polity(&dir, &["job", "diff", "ours", "theirs"]);
    assert_eq!((outside.code, &*outside.out), (Some(120), report), "{outside:?}");
    assert!(outside.err.contains("unknown network") && !across.err.contains("unknown network"));
    assert!(diff("edited", "last").ok().err.contains("1 task ran on the same node"));
    let edited = diff("ours", "edited");
    assert_eq!(edited.code, Some(2));
    assert!(edited.out.contains("random: skipped, because only one job"), "{edited:?}");
    assert!(edited.out.contains("steady: skipped, because its inputs"), "{edited:?}");
    assert!(diff("again", "last").err.contains("same job twice"));
    assert_eq!(diff("ours", "in/steady").code, Some(123));
    let trust = node.polity(&["trust", "list", "--json"]).ok().json();
    assert!(trust["owners"].as_array().unwrap().iter().all(|owner| owner["strikes"] == 0));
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
