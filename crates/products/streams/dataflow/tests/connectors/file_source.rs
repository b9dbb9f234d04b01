//! The source for files, directories and patterns.

use crate::support::{Feed, assert_has, failure, numbers, text_of};
use dataflow::decode_message;
use protocol::flow::{Format, LINE_BYTES, SourceAddress};
use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    time::SystemTime,
};
use tempfile::TempDir;

fn feed(directory: &TempDir, path: &str, follow: bool, format: Format) -> Feed {
    let path = directory.path().join(path).to_str().unwrap().into();
    Feed::new(SourceAddress::Files { path, follow }, format, directory.path())
}

pub(crate) fn append(path: impl AsRef<Path>, text: impl AsRef<[u8]>) {
    fs::create_dir_all(path.as_ref().parent().unwrap()).unwrap();
    let mut file = File::options().append(true).create(true).open(path).unwrap();
    file.write_all(text.as_ref()).unwrap();
}

#[tokio::test]
async fn a_table_is_the_same_in_chunks_of_any_size_and_after_every_reopening() {
    let directory = TempDir::new().unwrap();
    let long = "y\r\n".repeat(3_000);
    let rows: String = (0..40).map(|row| format!("{row};\"a\r\n\"\"b\"\r\n")).collect();
    let table = format!("\u{feff}n;text\r\n{rows}0;\"{long}\"\r\nbad\r\n{rows}1;end");
    append(directory.path().join("t.csv"), &table);
    let whole = decode_message(table.as_bytes(), Format::Csv, &mut None);
    for (max_bytes, reopens) in [(1, true), (100, false), (5_000, true)] {
        let mut feed = feed(&directory, "t.csv", false, Format::Csv);
        feed.max_bytes = max_bytes;
        let (text, dead) = feed.read_to_end(reopens).await;
        assert_eq!((text.lines().count(), dead.len()), (82, 1));
        assert_eq!(text.as_bytes(), whole.lines);
    }
}

#[tokio::test]
async fn a_chunk_has_about_the_size_that_the_node_allows_and_names_its_origin() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("a"), "123456789\n".repeat(100));
    let mut feed = feed(&directory, "a", false, Format::Lines);
    feed.max_bytes = 95;
    feed.next().await.unwrap();
    let chunk = feed.next().await.unwrap();
    assert_eq!((chunk.content.lines.len(), chunk.origin.as_str()), (100, "a, from byte 100"));
}

#[tokio::test]
async fn each_file_of_a_directory_has_its_header_and_unfinished_files_are_skipped() {
    let directory = TempDir::new().unwrap();
    for name in [".hidden", "c.tmp", "c~", "below/d"] {
        append(directory.path().join("in").join(name), "x\nno\n");
    }
    append(directory.path().join("in/b"), "y;z\n2;3");
    append(directory.path().join("in/a"), "x\n1");
    let read = feed(&directory, "in/", false, Format::Csv).read_to_end(false).await;
    assert_eq!(read, ("{\"x\":1}\n{\"y\":2,\"z\":3}\n".into(), vec![]));
}

#[tokio::test]
async fn a_followed_file_may_come_later_and_its_last_line_waits_for_its_end() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("later/log");
    let mut feed = feed(&directory, "later/log", true, Format::Lines);
    feed.open().await.unwrap();
    tokio::join!(feed.expect("a\n"), async { append(&path, "a\nb") });
    tokio::join!(feed.expect("bc\n"), async { append(&path, "c\nd") });
    feed.close();
    append(&path, "e\n");
    feed.expect("de\n").await;
}

#[tokio::test]
async fn a_pattern_finds_new_files_in_new_directories() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("1/a.log"), "a\n");
    let mut feed = feed(&directory, "*/*.log", true, Format::Lines);
    feed.expect("a\n").await;
    for name in ["1/b.txt", "1/.b.log", ".2/b.log"] {
        append(directory.path().join(name), "no\n");
    }
    append(directory.path().join("2/b.log"), "b\n");
    feed.expect("b\n").await;
    append(directory.path().join("1/a.log"), "c\n");
    feed.expect("c\n").await;
}

#[tokio::test]
async fn rotation_loses_and_repeats_nothing_also_while_the_source_is_closed() {
    for (path, closes) in [("in/log", false), ("in/log", true), ("in", false), ("in/log*", true)] {
        let directory = TempDir::new().unwrap();
        let (log, rotated) = (directory.path().join("in/log"), directory.path().join("in/log.1"));
        append(&log, "a\n");
        let mut feed = feed(&directory, path, true, Format::Lines);
        feed.expect("a\n").await;
        if closes {
            feed.close();
        }
        append(&log, "b\n");
        fs::rename(&log, &rotated).unwrap();
        append(&log, "a\nc\n");
        feed.expect("b\na\nc\n").await;
        append(&rotated, "late\n");
        feed.expect("late\n").await;
    }
}

#[tokio::test]
async fn the_last_line_of_a_rotated_or_deleted_file_needs_no_newline() {
    let directory = TempDir::new().unwrap();
    let (log, rotated) = (directory.path().join("log"), directory.path().join("log.1"));
    append(&log, "a\nb");
    let mut feed = feed(&directory, "log", true, Format::Lines);
    feed.expect("a\n").await;
    fs::rename(&log, &rotated).unwrap();
    File::open(&rotated).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    append(&log, "c\n");
    feed.expect("b\nc\n").await;
    append(&log, "d");
    fs::remove_file(&log).unwrap();
    feed.expect("d\n").await;
}

#[tokio::test]
async fn a_truncated_file_is_reread_with_a_dead_line_and_a_longer_copy_resumes() {
    let directory = TempDir::new().unwrap();
    let (log, copy) = (directory.path().join("log"), directory.path().join("copy"));
    append(&log, "first\n");
    let mut feed = feed(&directory, "log", true, Format::Lines);
    feed.expect("first\n").await;
    for text in ["2\n", "longer than before\n"] {
        fs::write(&log, text).unwrap();
        let mut chunk = feed.next().await.unwrap();
        while chunk.content == Default::default() {
            chunk = feed.next().await.unwrap();
        }
        assert_eq!((text_of(&chunk).as_str(), chunk.content.dead.len()), (text, 1));
        assert_has(&chunk.content.dead[0].reason, "Lines may be lost");
    }
    fs::write(&copy, "longer than before\nmore\n").unwrap();
    fs::rename(&copy, &log).unwrap();
    feed.expect("more\n").await;
}

#[tokio::test]
async fn thousands_of_files_resume_exactly_also_after_chunks_that_were_not_accepted() {
    const FILES: u64 = 2_000;
    let directory = TempDir::new().unwrap();
    let mut feed = feed(&directory, "in", false, Format::Lines);
    feed.max_bytes = 2_000;
    for round in 0..4 {
        for file in 0..FILES {
            append(
                directory.path().join(format!("in/{file:05}")),
                format!("{}\n", round * FILES + file),
            );
        }
        feed.close();
        feed.peek().await.unwrap();
        feed.close();
        let (text, _) = feed.read_to_end(round == 3).await;
        assert!(text == numbers(round * FILES..(round + 1) * FILES), "round {round}");
    }
    let journals: Vec<_> = fs::read_dir(&feed.part.directory).unwrap().flatten().collect();
    assert_eq!(journals.iter().map(|file| file.file_name()).collect::<Vec<_>>(), ["journal-2"]);
    feed.close();
    fs::remove_file(journals[0].path()).unwrap();
    assert_has(&failure(feed.next().await), "missing or damaged");
}

#[tokio::test]
async fn an_endless_line_is_rejected_once() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("log");
    append(&path, vec![b'x'; LINE_BYTES + 1]);
    let mut feed = feed(&directory, "log", true, Format::Lines);
    assert!(feed.next().await.unwrap().content.dead[0].truncated);
    feed.close();
    append(&path, "its end\nnext\n");
    feed.expect("next\n").await;
}

#[tokio::test]
async fn a_file_in_utf_16_stops_the_source_until_it_is_converted() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("in/a"), "a\n");
    append(directory.path().join("in/b"), b"\xff\xfeb\0\n\0");
    let mut feed = feed(&directory, "in", false, Format::Lines);
    assert_eq!(text_of(&feed.next().await.unwrap()), "a\n");
    assert_has(&failure(feed.next().await), "in/b\" is UTF-16");
    fs::write(directory.path().join("in/b"), "b\n").unwrap();
    assert_eq!(feed.read_to_end(false).await.0, "b\n");
}

#[tokio::test]
async fn a_wrong_path_fails_clearly() {
    let directory = TempDir::new().unwrap();
    let _socket = std::os::unix::net::UnixListener::bind(directory.path().join("socket")).unwrap();
    for (path, wanted) in [
        ("missing", "There is no file"),
        ("*.csv", "There is no file"),
        ("a[", "is not a pattern"),
        ("socket", "neither a file nor a directory"),
    ] {
        assert_has(&failure(feed(&directory, path, false, Format::Lines).next().await), wanted);
    }
}

#[tokio::test]
async fn a_bad_header_after_a_title_stops_the_source_and_the_title_dies_once() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("t.csv");
    append(&path, "Report,,\n\"a\"x,b,c\n1,2,3\n");
    let mut feed = feed(&directory, "t.csv", false, Format::Csv);
    assert_has(&failure(feed.next().await), "stray quote in its header");
    fs::write(&path, "Report,,\na,b,c\n1,2,3\n").unwrap();
    let (text, dead) = feed.read_to_end(false).await;
    assert_eq!((text.as_str(), dead.len()), ("{\"a\":1,\"b\":2,\"c\":3}\n", 1));
}

/// Each line break is between quotes, so the first row seems to go on forever.
#[tokio::test]
async fn rows_without_their_outer_quotes_die_before_the_table_ends() {
    let directory = TempDir::new().unwrap();
    append(directory.path().join("t.csv"), format!("a,b\n{}", "x\",\"y\n".repeat(100)));
    let chunk = feed(&directory, "t.csv", true, Format::Csv).next().await.unwrap();
    assert!(chunk.content.lines.is_empty() && chunk.content.dead.len() > 90);
    assert_eq!(chunk.content.dead[0].line.as_deref(), Some("x\",\"y"));
}
