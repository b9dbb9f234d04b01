//! The source and the sink that run programs.

use crate::support::{DEADLINE, Feed, assert_has, batch, failure, numbers, outage, part, text_of};
use dataflow::{Sink, open_sink};
use protocol::flow::{Format, SinkAddress, SourceAddress};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::retry_on_intr,
    process::{Pid, PidfdFlags, pidfd_open},
};
use std::fs;
use tempfile::TempDir;

fn shell(script: &str) -> Vec<String> {
    vec!["sh".into(), "-c".into(), script.into()]
}

fn feed(home: &TempDir, command: Vec<String>, format: Format) -> Feed {
    let directory = home.path().to_str().unwrap().into();
    Feed::new(SourceAddress::Program { command, directory }, format, home.path())
}

async fn sink(home: &TempDir, script: &str) -> Box<dyn Sink> {
    let directory = home.path().to_str().unwrap().into();
    let address = SinkAddress::Program { command: shell(script), directory };
    open_sink(&address, &part(home.path())).await.unwrap()
}

#[tokio::test]
async fn a_program_resumes_after_the_lines_that_were_accepted() {
    let home = TempDir::new().unwrap();
    fs::write(home.path().join("table"), "a\r\n1\r\n\"x\r\ny\"\r\n1,2\r\n3").unwrap();
    let script = "tail -n +$((POLITY_ACCEPTED_LINES + 1)) table";
    let mut table = feed(&home, shell(script), Format::Csv);
    table.max_bytes = 1;
    let (text, dead) = table.read_to_end(true).await;
    assert_eq!((text.as_str(), dead.len()), ("{\"a\":1}\n{\"a\":\"x\\ny\"}\n{\"a\":3}\n", 1));
    let mut lines = feed(&home, shell("seq $POLITY_ACCEPTED_LINES 49999"), Format::Lines);
    assert!(lines.read_to_end(true).await.0 == numbers(0..50_000));
}

#[tokio::test]
async fn a_program_that_fails_delivers_its_whole_lines_and_the_end_of_its_stderr() {
    let home = TempDir::new().unwrap();
    let script = "seq 100000 >&2; printf 'a\\nhalf'; printf '\\033no luck' >&2; exit 3";
    let mut failing = feed(&home, shell(script), Format::Lines);
    failing.expect("a\n").await;
    let message = outage(failing.next().await);
    let logged = message.lines().next().unwrap();
    assert!(logged.contains("exit status: 3") && !logged.contains("no luck"), "{message}");
    assert!(message.ends_with("100000  no luck\".") && message.len() < 700, "{message}");
    let missing = feed(&home, vec!["./missing".into()], Format::Lines).next().await;
    assert_has(&failure(missing), "Check that both exist");
    assert_has(&failure(feed(&home, vec![], Format::Lines).next().await), "Name a program");
}

#[tokio::test]
async fn a_source_that_is_dropped_ends_the_children_of_its_program() {
    let home = TempDir::new().unwrap();
    let mut feed = feed(&home, shell("sleep 200 & echo $!; wait"), Format::Lines);
    let child = text_of(&feed.next().await.unwrap()).trim().parse().unwrap();
    let child = pidfd_open(Pid::from_raw(child).unwrap(), PidfdFlags::empty()).unwrap();
    feed.close();
    let deadline = DEADLINE.try_into().unwrap();
    // The end of any child of this process interrupts the call.
    let ended = retry_on_intr(|| poll(&mut [PollFd::new(&child, PollFlags::IN)], Some(&deadline)));
    assert_eq!(ended, Ok(1));
}

#[tokio::test]
async fn a_sink_runs_its_program_for_each_write_and_each_correction() {
    let home = TempDir::new().unwrap();
    let script = "(echo $POLITY_KEY $POLITY_FIRST_LINE kept=$POLITY_KEPT_LINES; cat) >> log";
    let mut logging = sink(&home, script).await;
    let many = numbers(0..50_000);
    logging.write(&[batch(1, "a\n"), batch(2, &many)], 0).await.unwrap();
    logging.take_back(2, 1).await.unwrap();
    let key = "0123456789abcdef/out";
    let expected = format!("{key}/0/2-50002 2 kept=\na\n{many}{key}/1/undo kept=2\n");
    assert!(fs::read_to_string(home.path().join("log")).unwrap() == expected);
    let refused = sink(&home, "echo full >&2; exit 1").await.write(&[batch(0, &many)], 0).await;
    assert_has(&outage(refused), "\"full\"");
}

#[tokio::test]
async fn a_source_ends_with_its_program_although_a_child_keeps_stdout_open() {
    let home = TempDir::new().unwrap();
    let mut good = feed(&home, shell("sleep 200 & printf 'a\\nb'"), Format::Lines);
    let mut bad = feed(&home, shell("sleep 200 & exit 3"), Format::Lines);
    let (read, failed) = tokio::join!(good.read_to_end(false), bad.next());
    assert_eq!(read, ("a\nb\n".into(), vec![]));
    assert_has(&outage(failed), "exit status: 3");
}

/// The daemon has left the process group when it opens the FIFO, and lives as long as the directory.
#[tokio::test]
async fn a_write_ends_with_its_program_although_a_daemon_keeps_stdin_open() {
    let home = TempDir::new().unwrap();
    let script = "mkfifo ready; exec 3<&0
        setsid sh -c 'echo > ready; while [ -e ready ]; do sleep 0.1; done' & read line < ready";
    let (mut sink, many) = (sink(&home, script).await, [batch(0, &numbers(0..200_000))]);
    assert_eq!(tokio::time::timeout(DEADLINE, sink.write(&many, 0)).await, Ok(Ok(())));
}
