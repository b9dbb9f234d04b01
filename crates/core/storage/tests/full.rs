//! Tests that a full disk fails only the calls that need space.
//!
//! The disk is a small file system in memory, in a namespace of its own.
#![cfg(target_os = "linux")]
#![allow(missing_docs)]

use bytes::Bytes;
use objects::{Block, Codec};
use protocol::port::{BlobError, Blobs, Log, LogError};
use std::{
    fs,
    io::Read as _,
    path::PathBuf,
    process::{Child, Command, Stdio},
};
use storage::{Config, Journal};
use tempfile::TempDir;

/// A disk of a few MiB. It is the working directory of a process, and disappears with it.
struct SmallDisk {
    keeper: Child,
    _mount_point: TempDir,
}

impl SmallDisk {
    fn mount(size: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let script =
            format!("mount -t tmpfs -o size={size} test \"$0\"; cd \"$0\"; echo; exec cat");
        let mut keeper = Command::new("unshare")
            .args(["--user", "--map-root-user", "--mount", "sh", "-ec", &script])
            .arg(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare is installed");
        let ready = keeper.stdout.as_mut().expect("a pipe").read_exact(&mut [0]);
        ready.expect("this user may create namespaces");
        Self { keeper, _mount_point: dir }
    }

    fn path(&self) -> PathBuf {
        format!("/proc/{}/cwd", self.keeper.id()).into()
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        self.keeper.wait().expect("the keeper ends when its input closes");
    }
}

fn blob(number: u64) -> (objects::Cid, Bytes) {
    let block = Block::of(Codec::Raw, number.to_le_bytes().repeat(20_000));
    (block.cid, block.bytes)
}

#[tokio::test]
async fn a_full_disk_refuses_puts_and_keeps_what_it_has() {
    let disk = SmallDisk::mount("24m");
    let ballast = disk.path().join("ballast");
    fs::write(&ballast, vec![1; 6 << 20]).expect("written");
    let dir = disk.path().join("store");
    let config = Config { reserve_bytes: 0, checkpoint_bytes: 1 << 20, ..Config::default() };
    let store = storage::open(&dir, config.clone()).expect("opens");
    let mut kept = Vec::new();
    let refused = loop {
        let number = kept.len() as u64;
        match store.put(vec![blob(number)]).await {
            Ok(()) => kept.push(number),
            Err(error) => break error,
        }
        assert!(kept.len() < 1000, "the disk never gets full");
    };
    assert!(matches!(refused, BlobError::Full { .. }), "{refused}");
    assert!(kept.len() > 20);
    let next = blob(kept.len() as u64);
    assert_eq!(store.has(vec![next.0]).await, Ok(vec![false]));

    // Freed space can be used at once.
    fs::remove_file(&ballast).expect("removed");
    store.put(vec![next]).await.expect("there is space again");
    kept.push(kept.len() as u64);
    for number in &kept {
        assert_eq!(store.get(blob(*number).0).await, Ok(Some(blob(*number).1)));
    }
    drop(store);
    let store = storage::open(&dir, config).expect("opens");
    for number in &kept {
        assert_eq!(store.get(blob(*number).0).await, Ok(Some(blob(*number).1)));
    }
}

#[tokio::test]
async fn a_disk_without_a_single_byte_left_is_survived() {
    let disk = SmallDisk::mount("16m");
    let dir = disk.path().join("store");
    let config = Config { reserve_bytes: 0, ..Config::default() };
    let store = storage::open(&dir, config.clone()).expect("opens");
    store.put(vec![blob(0)]).await.expect("kept");
    let ballast = disk.path().join("ballast");
    let mut bytes = vec![1; 16 << 20];
    while fs::write(&ballast, &bytes).is_err() {
        bytes.truncate(bytes.len() - 4096);
    }
    for number in 1..4 {
        let refused = store.put(vec![blob(number)]).await;
        assert!(matches!(refused, Err(BlobError::Full { .. })), "{refused:?}");
    }
    assert_eq!(store.get(blob(0).0).await, Ok(Some(blob(0).1)));
    fs::remove_file(&ballast).expect("removed");
    for number in 1..4 {
        store.put(vec![blob(number)]).await.expect("there is space again");
    }
    drop(store);
    let store = storage::open(&dir, config).expect("opens");
    for number in 0..4 {
        assert_eq!(store.get(blob(number).0).await, Ok(Some(blob(number).1)));
    }
}

#[tokio::test]
async fn a_journal_on_a_full_disk_fails_and_keeps_what_it_has() {
    let disk = SmallDisk::mount("2m");
    let journal = Journal::open(disk.path().join("journal")).expect("opens");
    let entry = Bytes::from(vec![7; 100_000]);
    let mut count = 0;
    let failed = loop {
        match journal.append(count, vec![entry.clone()]).await {
            Ok(()) => count += 1,
            Err(error) => break error,
        }
        assert!(count < 1000, "the disk never gets full");
    };
    assert!(matches!(failed, LogError::Failed(_)));
    assert_eq!(journal.append(count, vec![Bytes::new()]).await, Err(failed));
    assert_eq!(journal.range(), 0..count);
    drop(journal);
    let journal = Journal::open(disk.path().join("journal")).expect("opens");
    assert_eq!(journal.read(0..count).await, Ok(vec![entry; count as usize]));
}
