//! The result cache with a log and a store in memory.

use super::{CacheEntry, Config, ResultCache, entry::Row};
use api::KnownTask;
use identity::{Digest, PublicKey, canonical};
use objects::{CHUNK_BYTES, Cid, Codec};
use protocol::{
    Height, JobId, Placement, TaskIndex, TaskKey, Time, Verification,
    port::{Blobs, Log},
};
use sim::{blobs::MemoryBlobs, log::MemoryLog};
use std::sync::Arc;

fn key(n: u8) -> TaskKey {
    TaskKey(Digest([n; 32]))
}

fn file(n: u8) -> Cid {
    Cid::of(Codec::Raw, &[n])
}

fn job(n: u8) -> JobId {
    JobId(Cid::of(Codec::DagCbor, &[n]))
}

/// An entry with a task for each key, whose stdout is the key's byte. The receipt is the job's.
fn entry(of: u8, k: u16, keys: &[u8]) -> CacheEntry {
    let row = |(key, task): (&u8, u32)| {
        Row::new(self::key(*key), TaskIndex(task), 0, vec![0], vec![file(*key)])
    };
    CacheEntry {
        job: job(of),
        receipt: file(100 + of),
        verification: Verification { k, n: 3 },
        placement: Placement::Fast,
        blocks: vec![(Height(u64::from(of)), Time(10 * u64::from(of)))],
        nodes: vec![PublicKey([of; 32])],
        rows: keys.iter().zip(0..).map(row).collect(),
    }
}

/// The expected lookup result for a row of [`entry`].
fn answer(of: u8, k: u16, task: u32) -> Option<KnownTask> {
    Some(KnownTask {
        job: job(of),
        task: TaskIndex(task),
        verification: Verification { k, n: 3 },
        height: Height(u64::from(of)),
        time: Time(10 * u64::from(of)),
    })
}

/// A store with the files of keys and the receipts of jobs below these numbers.
async fn store(keys: u8, jobs: u8) -> MemoryBlobs {
    let blobs = MemoryBlobs::new();
    let bytes = (0..keys).chain(100..100 + jobs).map(|n| (file(n), vec![n].into())).collect();
    blobs.put(bytes).await.expect("there is room");
    blobs
}

fn cache(log: &MemoryLog, tasks: usize) -> ResultCache {
    ResultCache::new(Arc::new(log.clone()), Config { tasks })
}

async fn keep(cache: &ResultCache, entry: CacheEntry) {
    let written = cache.write(entry.job, vec![entry]).await.expect("the log takes it");
    cache.add_to_index(written).await.expect("the log can be read");
}

async fn ask(cache: &ResultCache, blobs: &MemoryBlobs, keys: &[u8]) -> Vec<Option<KnownTask>> {
    let keys: Vec<_> = keys.iter().map(|n| key(*n)).collect();
    cache.find(&keys, blobs, |_, _| true).await.expect("log and store can be read")
}

#[tokio::test]
async fn results_are_found_after_a_restart() {
    let (log, blobs) = (MemoryLog::new(), store(10, 10).await);
    let first = cache(&log, 100);
    keep(&first, entry(1, 2, &[3, 4])).await;
    // As after a kill between writing the entry and adding it to the index.
    first.write(job(2), vec![entry(2, 1, &[5])]).await.expect("the log takes it");
    let expected = vec![answer(1, 2, 1), None, answer(1, 2, 0), answer(1, 2, 1)];
    assert_eq!(ask(&first, &blobs, &[4, 9, 3, 4]).await, expected);
    let again = cache(&log, 100);
    assert_eq!(ask(&again, &blobs, &[4, 9, 3, 4]).await, expected);
    assert_eq!(ask(&again, &blobs, &[5]).await, [answer(2, 1, 0)]);
    assert_eq!(again.receipt(&job(1)).await, Ok(Some(file(101))));
    assert_eq!(again.receipt(&job(3)).await, Ok(None));
}

#[tokio::test]
async fn the_best_verified_result_is_found_and_then_the_latest() {
    let (log, blobs) = (MemoryLog::new(), store(10, 10).await);
    let cache = cache(&log, 100);
    for (of, k) in [(1, 1), (2, 2), (3, 2), (4, 1)] {
        keep(&cache, entry(of, k, &[7])).await;
    }
    assert_eq!(ask(&cache, &blobs, &[7]).await, [answer(3, 2, 0)]);
    let sealed = CacheEntry { placement: Placement::Sealed, ..entry(5, 2, &[8]) };
    keep(&cache, sealed).await;
    keep(&cache, entry(6, 2, &[8])).await;
    assert_eq!(ask(&cache, &blobs, &[8]).await, [answer(5, 2, 0)]);
    let without = |of: u8| move |entry: &CacheEntry, _: &Row| entry.job != job(of);
    let found = cache.find(&[key(7)], &blobs, without(3)).await.expect("readable");
    assert_eq!(found, [answer(2, 2, 0)], "an invalid result is skipped");
    let some = store(10, 3).await;
    assert_eq!(
        ask(&cache, &some, &[7]).await,
        [answer(2, 2, 0)],
        "and so is one without a receipt"
    );
}

#[tokio::test]
async fn results_without_receipt_or_files_are_not_found() {
    let log = MemoryLog::new();
    let cache = cache(&log, 100);
    keep(&cache, entry(1, 2, &[1, 2])).await;
    assert_eq!(ask(&cache, &store(10, 1).await, &[1]).await, [None], "no receipt");
    assert_eq!(ask(&cache, &store(2, 2).await, &[1, 2]).await, [answer(1, 2, 0), None]);

    let blobs = store(10, 10).await;
    let (root, blocks) = objects::file(&vec![5; 2 * CHUNK_BYTES + 1].into());
    let mut large = entry(2, 2, &[3]);
    large.rows[0].files.push(root.cid);
    keep(&cache, large).await;
    let leaf = blocks.iter().find(|block| block.cid.codec() == Codec::Raw).expect("a leaf").cid;
    let but = |skipped: Cid| blocks.iter().filter(move |block| block.cid != skipped);
    let some = but(leaf).map(|block| (block.cid, block.bytes.clone())).collect();
    blobs.put(some).await.expect("there is room");
    assert_eq!(ask(&cache, &blobs, &[3]).await, [None], "one leaf is missing");
    let all = blocks.iter().map(|block| (block.cid, block.bytes.clone())).collect();
    blobs.put(all).await.expect("there is room");
    assert_eq!(ask(&cache, &blobs, &[3]).await, [answer(2, 2, 0)]);
}

#[tokio::test]
async fn the_oldest_results_are_forgotten_first() {
    let (log, blobs) = (MemoryLog::new(), store(60, 60).await);
    let limited = cache(&log, 32);
    for of in 0..20 {
        keep(&limited, entry(of, 2, &[of, of + 20])).await;
        let rows = log.range().end - log.range().start;
        assert!(rows <= 16, "two rows each");
    }
    let first = u8::try_from(log.range().start).expect("few");
    assert!(first >= 4, "{first}");
    for again in [limited, cache(&log, 32)] {
        for of in 0..20 {
            let expected = if of < first { None } else { answer(of, 2, 0) };
            assert_eq!(ask(&again, &blobs, &[of]).await, [expected]);
            assert_eq!(again.receipt(&job(of)).await.expect("readable").is_some(), of >= first);
        }
    }
    let none = cache(&log, 0);
    keep(&none, entry(21, 2, &[21])).await;
    assert_eq!(ask(&none, &blobs, &[19, 21]).await, [None, None]);
}

#[tokio::test]
async fn entries_that_cannot_be_written_or_read_are_ignored() {
    let (log, blobs) = (MemoryLog::new(), store(10, 10).await);
    let cache = cache(&log, 100);
    log.fail("no disk");
    assert!(cache.write(job(1), vec![entry(1, 2, &[1])]).await.is_none());
    log.repair();
    keep(&cache, entry(1, 2, &[1])).await;
    log.append(1, vec![b"no entry".as_slice().into()]).await.expect("the log takes anything");
    keep(&cache, entry(3, 2, &[3])).await;
    let again = super::ResultCache::new(Arc::new(log), Config::default());
    assert_eq!(ask(&again, &blobs, &[1, 3]).await, [answer(1, 2, 0), answer(3, 2, 0)]);
}

#[tokio::test]
async fn each_job_is_written_once_at_a_time() {
    let cache = cache(&MemoryLog::new(), 100);
    let first = cache.write(job(1), vec![entry(1, 2, &[1])]).await;
    assert!(cache.write(job(1), vec![entry(1, 2, &[1])]).await.is_none());
    cache.add_to_index(first.expect("written")).await.expect("readable");
    let second = cache.write(job(1), vec![entry(1, 2, &[1])]).await;
    // As if something failed before the entries were added to the index.
    drop(second.expect("written"));
    assert!(!cache.is_being_written(&job(1)));
    assert!(cache.write(job(1), vec![entry(1, 2, &[1])]).await.is_some());
    assert!(cache.write(job(2), Vec::new()).await.is_none(), "nothing to write");
}

#[test]
fn the_bytes_of_an_entry_never_change() {
    let bytes = entry(1, 2, &[1, 2]).encode();
    assert_eq!(CacheEntry::decode(&bytes).expect("its own bytes"), entry(1, 2, &[1, 2]));
    assert_eq!(
        Digest::plain(&bytes).to_string(),
        "hhppro2epdbxw34t57kwtxyzi4swp2lfdz45giiizlyoew5fwpsa"
    );
    let other = canonical::encode(&("v2", 1));
    assert!(CacheEntry::decode(&other).is_err());
}
