//! Tests that acknowledged writes survive `kill -9`.
#![allow(missing_docs)]

use bytes::Bytes;
use objects::{Block, Codec};
use protocol::port::{Blobs, Log};
use std::{
    collections::BTreeSet,
    env,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Command, Stdio},
};
use storage::{
    CompactOptions, Config, Error, GcOptions, Journal, JournalConfig, Pin, PinMode, Store,
};

/// Environment variable with the directory in which the child process writes.
const DIR: &str = "STORAGE_CRASH_DIR";
/// Environment variable with the first number that the child process writes.
const FIRST: &str = "STORAGE_CRASH_FIRST";
/// Default number of times that the child process is killed.
const ROUNDS: usize = 100;
/// Environment variable with another number of kills.
const KILLS: &str = "STORAGE_KILLS";

/// Sizes are so small that every round fills several packs, segments and checkpoints.
fn config() -> Config {
    Config {
        pack_bytes: 256 << 10,
        checkpoint_bytes: 100 << 10,
        reserve_bytes: 0,
        ..Config::default()
    }
}

fn pin(number: u64) -> Pin {
    let label = format!("kill/{}", number % 10).parse().expect("a label");
    Pin { label, root: blob(number).cid, mode: PinMode::Direct, since_ms: number, note: None }
}

/// Every third blob is not pinned, and so is garbage.
fn is_kept(number: u64) -> bool {
    number % 3 != 2
}

/// Puts a blob, and pins it unless it is garbage.
async fn put_and_pin(store: &Store, number: u64) {
    loop {
        let block = blob(number);
        store.put(vec![(block.cid, block.bytes)]).await.expect("kept");
        if !is_kept(number) {
            return;
        }
        match store.pin(pin(number)).await {
            Ok(()) => return,
            // A collection without grace time freed the blob before it was pinned.
            Err(Error::Missing(_)) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

/// Collects garbage and compacts until the process is killed.
async fn collect_forever(store: Store) {
    loop {
        let options = GcOptions { grace_ms: 0, compact: false, ..GcOptions::default() };
        store.gc(vec![], options).await.expect("collected");
        let options = CompactOptions { below_percent: 95, ..CompactOptions::of(&config()) };
        store.compact(options).await.expect("compacted");
    }
}

fn journal_config() -> JournalConfig {
    JournalConfig { segment_bytes: 16 << 10, ..JournalConfig::default() }
}

fn blob(number: u64) -> Block {
    Block::of(Codec::Raw, number.to_le_bytes().repeat(1 + (number as usize * 7919) % 2000))
}

fn entry(number: u64) -> Bytes {
    number.to_le_bytes().repeat(1 + (number as usize * 31) % 60).into()
}

/// Writes until the process is killed, and prints what was acknowledged.
async fn write_forever(dir: &Path, first: u64) {
    let store = storage::open(dir.join("store"), config()).expect("opens");
    let journal = Journal::open_with(dir.join("journal"), journal_config()).expect("opens");
    let cleaning = tokio::spawn(collect_forever(store.clone()));
    let mut number = first;
    while !cleaning.is_finished() {
        let numbers: Vec<_> = (number..number + 1 + number % 5).collect();
        let puts = numbers.iter().map(|number| put_and_pin(&store, *number));
        let next = journal.range().end;
        let appends = (next..next + 3).map(|index| journal.append(index, vec![entry(index)]));
        let (_, appends) =
            tokio::join!(futures::future::join_all(puts), futures::future::join_all(appends));
        let mut out = std::io::stdout().lock();
        appends.into_iter().for_each(|append| append.expect("appended"));
        for number in numbers.iter().filter(|number| is_kept(**number)) {
            writeln!(out, "blob {number} .").expect("the parent process reads it");
        }
        writeln!(out, "entry {} .", next + 2).expect("the parent process reads it");
        if next.is_multiple_of(40) {
            drop(out);
            journal.set("vote", entry(next)).await.expect("set");
            println!("vote {next} .");
        }
        number += numbers.len() as u64;
    }
    cleaning.await.expect("it runs until the process is killed");
}

/// The writes that a killed process had reported as acknowledged.
#[derive(Default)]
struct Acknowledged {
    blobs: Vec<u64>,
    last_entry: Option<u64>,
    last_vote: Option<u64>,
}

/// Runs this test in a child process, and kills it after some lines of output.
fn run_and_kill(dir: &Path, first: u64, lines: usize) -> Acknowledged {
    let mut child = Command::new(env::current_exe().expect("this program"))
        .args(["crash::acknowledged_writes_survive_kill_9", "--exact", "--nocapture"])
        .env(DIR, dir)
        .env(FIRST, first.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .expect("started");
    let out = BufReader::new(child.stdout.take().expect("it is piped"));
    let mut acknowledged = Acknowledged::default();
    for (at, line) in out.lines().enumerate() {
        if at == lines {
            child.kill().expect("killed");
        }
        // The test harness prints lines of its own.
        let line = line.expect("text");
        // The kill can cut the last line, which then lacks its end mark.
        let words: Vec<_> = line.split(' ').collect();
        let [word, number, "."] = words[..] else { continue };
        match (word, number.parse()) {
            ("blob", Ok(number)) => acknowledged.blobs.push(number),
            ("entry", Ok(index)) => acknowledged.last_entry = Some(index),
            ("vote", Ok(index)) => acknowledged.last_vote = Some(index),
            _ => {}
        }
    }
    let status = child.wait().expect("it ended");
    assert!(!status.success(), "the child process must be killed, not end by itself: {status}");
    acknowledged
}

/// Checks that all acknowledged writes are there; with `is_thorough` also those of earlier rounds.
async fn check(dir: &Path, acknowledged: &Acknowledged, earlier: &mut Vec<u64>, is_thorough: bool) {
    let store = storage::open(dir.join("store"), config()).expect("repaired");
    let from = if is_thorough { 0 } else { earlier.len() };
    earlier.extend(&acknowledged.blobs);
    for number in &earlier[from..] {
        let block = blob(*number);
        assert_eq!(store.get(block.cid).await, Ok(Some(block.bytes)), "blob {number}");
    }
    let mut pinned = BTreeSet::new();
    let mut after = None;
    loop {
        let page = store.pins("kill/", after, 1000).await.expect("a page");
        let Some(last) = page.last() else { break };
        after = Some((last.label.clone(), last.root));
        pinned.extend(page.iter().map(|pin| pin.since_ms));
    }
    assert!(earlier.iter().all(|number| pinned.contains(number)), "a pin is lost");
    let journal = Journal::open_with(dir.join("journal"), journal_config()).expect("repaired");
    let range = journal.range();
    assert!(acknowledged.last_entry.is_none_or(|last| last < range.end), "{range:?}");
    let entries = journal.read(range.clone()).await.expect("whole");
    assert!(entries.into_iter().zip(range).all(|(bytes, index)| bytes == entry(index)));
    if let Some(vote) = acknowledged.last_vote {
        let value = journal.value("vote").await.expect("whole").expect("set");
        let newest = value[..8].try_into().map(u64::from_le_bytes).expect("a number");
        assert!(newest >= vote && value == entry(newest));
    }
}

#[tokio::test]
async fn acknowledged_writes_survive_kill_9() {
    if let Some(dir) = env::var_os(DIR) {
        let first = env::var(FIRST).expect("it is set too").parse().expect("a number");
        return write_forever(Path::new(&dir), first).await;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mut blobs = Vec::new();
    let asked = env::var(KILLS).ok().map(|text| text.parse().expect("a number"));
    let rounds = asked.unwrap_or(ROUNDS);
    for round in 0..rounds {
        // Leaves a gap for blobs that were written but not reported.
        let first = blobs.iter().max().map_or(0, |last| last + 1000);
        let acknowledged = run_and_kill(dir.path(), first, 5 + round * 17 % 90);
        assert!(!acknowledged.blobs.is_empty());
        let is_thorough = round % 25 == 24 || round + 1 == rounds;
        check(dir.path(), &acknowledged, &mut blobs, is_thorough).await;
    }
}
