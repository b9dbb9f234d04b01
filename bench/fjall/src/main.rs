//! Compares the store with fjall: writes 256 KiB blocks to both in turn, on the same disk, with a
//! sync after every 16 blocks.
//!
//! `cargo run --release -- [DIRECTORY]` prints lines of `name value unit`, which `cargo xtask bench
//! storage` reads.

use bytes::Bytes;
use fjall::{Database, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use futures::{StreamExt, stream};
use objects::{Block, Cid, Codec};
use protocol::port::Blobs;
use std::{env, path::PathBuf, time::Instant};
use storage::{Config, Store};

/// Number of measurements of each; the median is printed.
const TURNS: usize = 5;
/// Number of blocks in a group, which one sync makes durable.
const GROUP_BLOCKS: usize = 16;
const BLOCK_BYTES: usize = 256 << 10;
/// Number of blocks in one measurement.
const BLOCKS: usize = 512;

fn main() {
    let parent = env::args().nth(1).map_or_else(env::temp_dir, PathBuf::from);
    let dir = tempfile::tempdir_in(parent).expect("the parent directory is writable");
    let runtime =
        tokio::runtime::Builder::new_current_thread().build().expect("the runtime starts");
    let config = Config {
        reserve_bytes: 0,
        batch_bytes: (GROUP_BLOCKS * BLOCK_BYTES) as u64,
        ..Config::default()
    };
    let store = storage::open(dir.path().join("store"), config).expect("the store opens");
    let database = Database::builder(dir.path().join("fjall")).open().expect("fjall opens");
    // fjall is fastest for large values if it stores them separately from the keys.
    let options = || {
        KeyspaceCreateOptions::default().with_kv_separation(Some(KvSeparationOptions::default()))
    };
    let blobs = database.keyspace("blobs", options).expect("fjall creates a keyspace");

    let (mut one, mut two, mut fjall) = (Vec::new(), Vec::new(), Vec::new());
    for turn in 0..TURNS as u64 {
        let first = 3 * turn * BLOCKS as u64;
        one.push(runtime.block_on(put(&store, blocks(first), 1)));
        two.push(runtime.block_on(put(&store, blocks(first + BLOCKS as u64), 2)));
        let fjall_blocks = blocks(first + 2 * BLOCKS as u64);
        let start = Instant::now();
        for group in fjall_blocks.chunks(GROUP_BLOCKS) {
            let mut batch = database.batch();
            for (cid, bytes) in group {
                // The store checks every block against its CID, so the comparison does so, too.
                cid.check(bytes).expect("the CID matches the block");
                batch.insert(&blobs, cid.to_bytes(), &bytes[..]);
            }
            batch.commit().expect("written");
            database.persist(PersistMode::SyncData).expect("synced");
        }
        fjall.push(rate(start));
    }
    let (one, two, fjall) = (median(one), median(two), median(fjall));
    println!("put_256kib_one_group_in_flight {one:.1} MB/s");
    println!("put_256kib_two_groups_in_flight {two:.1} MB/s");
    println!("put_256kib_fjall {fjall:.1} MB/s");
    println!("put_256kib_ratio_one {:.3} of_fjall", one / fjall);
    println!("put_256kib_ratio_two {:.3} of_fjall", two / fjall);
}

/// Writes blocks to the store, with `in_flight` groups at the same time. Returns MB/s.
async fn put(store: &Store, blocks: Vec<(Cid, Bytes)>, in_flight: usize) -> f64 {
    let groups: Vec<_> = blocks.chunks(GROUP_BLOCKS).map(<[_]>::to_vec).collect();
    let start = Instant::now();
    stream::iter(groups)
        .map(|group| store.put(group))
        .buffered(in_flight)
        .for_each(|result| async { result.expect("the store accepts the blocks") })
        .await;
    rate(start)
}

/// The rate in MB/s, for all blocks of one measurement.
fn rate(start: Instant) -> f64 {
    (BLOCKS * BLOCK_BYTES) as f64 / start.elapsed().as_secs_f64() / 1e6
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Pseudo-random blocks, which cannot be compressed.
fn blocks(seed: u64) -> Vec<(Cid, Bytes)> {
    let mut state = seed | 1;
    (0..BLOCKS)
        .map(|_| {
            let noise = std::iter::repeat_with(|| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 56) as u8
            });
            let block = Block::of(Codec::Raw, noise.take(BLOCK_BYTES).collect::<Vec<_>>());
            (block.cid, block.bytes)
        })
        .collect()
}
