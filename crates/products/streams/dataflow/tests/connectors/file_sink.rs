//! The sink for files.

use crate::{
    file_source::append,
    support::{EVENING, assert_has, batch, child_argument, child_test, failure, numbers, part},
};
use dataflow::{Delivery, Error, Sink, check_sink, open_sink};
use protocol::flow::SinkAddress;
use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::Stdio,
};
use tempfile::TempDir;

async fn open(directory: &Path, path: &str) -> Result<Box<dyn Sink>, Error> {
    let path = directory.join(path).to_str().unwrap().into();
    open_sink(&SinkAddress::Files { path }, &part(directory)).await
}

fn read(directory: &TempDir, path: &str) -> String {
    fs::read_to_string(directory.path().join(path)).unwrap()
}

fn next_day(after: u64, text: &str) -> Delivery {
    Delivery { time: EVENING.after_ms(3_600_000), ..batch(after, text) }
}

#[tokio::test]
async fn repeated_lines_are_skipped_and_a_gap_is_refused() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("out"), "mine");
    let mut sink = open(directory.path(), "out").await.unwrap();
    assert_eq!(sink.lines_held(), Some(0));
    sink.write(&[batch(0, "a\n"), batch(1, "b\n")], 0).await.unwrap();
    drop(sink);
    let mut sink = open(directory.path(), "out").await.unwrap();
    assert_eq!(sink.lines_held(), Some(2));
    sink.write(&[batch(0, "a\n"), batch(1, "b\nc\n")], 0).await.unwrap();
    assert_has(&failure(sink.write(&[batch(4, "e\n")], 0).await), "has 3 lines and gets line 5");
    assert_eq!(read(&directory, "out"), "mine\na\nb\nc\n");
}

#[tokio::test]
async fn lines_are_taken_back_across_files_and_only_once() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("2026-02-01/00.txt"), "mine\n");
    let mut sink = open(directory.path(), "{date}/{hour}.txt").await.unwrap();
    sink.write(&[batch(0, "a\nb\n"), batch(2, "c\n"), next_day(3, "d\n")], 0).await.unwrap();
    sink.take_back(9, 1).await.unwrap();
    assert_eq!(read(&directory, "2026-02-01/00.txt"), "mine\nd\n");
    sink.take_back(1, 2).await.unwrap();
    sink.write(&[next_day(1, "B\n")], 2).await.unwrap();
    sink.take_back(1, 2).await.unwrap();
    assert_has(&failure(sink.write(&[batch(2, "c\n")], 1).await), "Another machine leads");
    assert_eq!(read(&directory, "2026-01-31/23.txt"), "a\n");
    assert_eq!(read(&directory, "2026-02-01/00.txt"), "mine\nB\n");
    drop(sink);
    assert_eq!(open(directory.path(), "{date}/{hour}.txt").await.unwrap().lines_held(), Some(2));
}

#[tokio::test]
async fn what_another_program_has_appended_stays() {
    let directory = TempDir::new().unwrap();
    let mut sink = open(directory.path(), "out").await.unwrap();
    sink.write(&[batch(0, "a\n")], 0).await.unwrap();
    append(directory.path().join("out"), "note\n");
    sink.write(&[batch(1, "b\nc\n")], 0).await.unwrap();
    assert_has(&failure(sink.take_back(0, 1).await), "truncate -s 2");
    assert_eq!(read(&directory, "out"), "a\nnote\nb\nc\n");
    sink.take_back(1, 1).await.unwrap();
    assert_eq!(read(&directory, "out"), "a\nnote\n");
}

#[tokio::test]
async fn files_may_be_moved_away_until_their_lines_are_taken_back() {
    let directory = TempDir::new().unwrap();
    let first = directory.path().join("2026-01-31");
    let mut sink = open(directory.path(), "{date}").await.unwrap();
    sink.write(&[batch(0, "a\nb\n")], 0).await.unwrap();
    drop(sink);
    fs::rename(&first, directory.path().join("archive")).unwrap();
    let mut sink = open(directory.path(), "{date}").await.unwrap();
    assert_eq!(sink.lines_held(), Some(2));
    sink.write(&[next_day(2, "c\n")], 0).await.unwrap();
    assert_has(&failure(sink.take_back(1, 1).await), "Put it back");
    assert_eq!(read(&directory, "2026-02-01"), "c\n");
    fs::write(&first, "").unwrap();
    sink.take_back(1, 1).await.unwrap();
    assert_eq!(read(&directory, "archive") + &read(&directory, "2026-02-01"), "a\nb\n");
}

/// The limit for the size of files ends the writer in the middle of its write.
#[tokio::test]
async fn a_half_written_tail_is_cut_off_unless_another_program_wrote_after_it() {
    let (before, text) = ("mine\n".repeat(1_000), numbers(0..200));
    if let Some(directory) = child_argument() {
        let mut sink = open(Path::new(&directory), "out").await.unwrap();
        return sink.write(&[batch(0, &text)], 0).await.unwrap();
    }
    let zeros = "\0".repeat(before.len() + text.len() - 5_120);
    for (appended, held) in [("", Some(0)), ("note\n", None), (&zeros, Some(200))] {
        let directory = TempDir::new().unwrap();
        let out = directory.path().join("out");
        append(&out, &before);
        let mut child = child_test("ulimit -c 0; ulimit -f 10", directory.path().to_str().unwrap());
        assert!(!child.output().unwrap().status.success());
        assert_eq!(read(&directory, "out").len(), 5_120);
        append(&out, appended);
        let sink = open(directory.path(), "out").await;
        if held.is_none() {
            assert_has(&failure(sink), "truncate -s 5000");
            assert!(read(&directory, "out").ends_with("note\n"));
            continue;
        }
        let mut sink = sink.unwrap();
        assert_eq!(sink.lines_held(), held);
        sink.write(&[batch(0, &text)], 0).await.unwrap();
        assert_eq!(read(&directory, "out"), before.clone() + &text);
    }
}

#[tokio::test]
async fn a_writer_that_is_killed_again_and_again_leaves_each_line_once() {
    if let Some(directory) = child_argument() {
        let mut sink = open(Path::new(&directory), "out").await.unwrap();
        for after in (sink.lines_held().unwrap()..).step_by(500) {
            sink.write(&[batch(after, &numbers(after..after + 500))], 0).await.unwrap();
            std::io::Write::write_all(&mut std::io::stderr(), b"written\n").unwrap();
        }
    }
    let directory = TempDir::new().unwrap();
    for _ in 0..20 {
        let mut child = child_test("true", directory.path().to_str().unwrap());
        let mut child = child.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut reports = BufReader::new(child.stderr.take().unwrap()).lines();
        assert_eq!(reports.nth(1).unwrap().unwrap(), "written");
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let held = open(directory.path(), "out").await.unwrap().lines_held().unwrap();
    assert!(held >= 20_000 && read(&directory, "out") == numbers(0..held));
}

#[tokio::test]
async fn a_torn_record_falls_back_to_the_one_before() {
    let directory = TempDir::new().unwrap();
    open(directory.path(), "out").await.unwrap().write(&[batch(0, "a\n")], 0).await.unwrap();
    fs::write(directory.path().join(".part/record-0"), [7; 40]).unwrap();
    assert_eq!(open(directory.path(), "out").await.unwrap().lines_held(), Some(1));
    assert_eq!(read(&directory, "out"), "a\n");
}

#[test]
fn a_wrong_path_is_refused() {
    for (path, wanted) in
        [("out", "not absolute"), ("/out/", "is not a file"), ("/{day}", "{date}")]
    {
        assert_has(&failure(check_sink(&SinkAddress::Files { path: path.into() })), wanted);
    }
}
