//! Measures erasure coding and repair. Prints one `name value unit` per line.
//!
//! `cargo bench -p storage --bench erasure -- [MIB]` takes the size of the object; the default is
//! 1024. With 4096, each of the six nodes holds 1 GiB. All nodes run in this process, each with its
//! own store on disk, and their streams are in memory.

#![allow(clippy::unwrap_used)]

mod data;

use data::{noise, put};
use futures::{FutureExt, future};
use identity::{Digest, NetworkId, PublicKey, SecretKey};
use objects::Cid;
use protocol::{
    durability::Candidate,
    port::{Answer, BlobError, Blobs},
};
use sim::{clock::ElapsedClock, streams::Mesh};
use std::{
    collections::BTreeMap,
    hint::black_box,
    sync::{Arc, Mutex},
    time::Instant,
};
use storage::{
    erasure::{
        Code, Config, PinStore, PinnedBlocks, Server, ShardManager, ShardManagerParts, Wanted,
    },
    exchange::{self, DagLimits, Fetcher},
};

const UNIT: usize = 64 << 10;

fn main() {
    let mut words = std::env::args().skip(1).filter_map(|word| word.parse::<usize>().ok());
    let mib = words.next().unwrap_or(1024);
    for (data, total) in [(4, 6), (10, 14), (20, 30)] {
        coding(data, total);
    }
    tokio::runtime::Runtime::new().unwrap().block_on(repairing(mib));
}

/// The fastest of many rounds, over stripes that do not fit the first-level cache.
fn coding(data: usize, total: usize) {
    let code = Code::new(data, total).unwrap();
    let shards: Vec<Vec<u8>> = (0..total)
        .map(|shard| {
            let mut bytes = vec![0; UNIT * 16];
            noise(shard as u64, &mut bytes);
            bytes
        })
        .collect();
    let mut made = vec![vec![0; UNIT]; total - data];
    let (mut encode, mut decode) = (f64::INFINITY, f64::INFINITY);
    for _ in 0..101 {
        let start = Instant::now();
        for at in (0..UNIT * 16).step_by(UNIT) {
            let stripe: Vec<&[u8]> = shards[..data].iter().map(|s| &s[at..at + UNIT]).collect();
            let mut results: Vec<&mut [u8]> = made.iter_mut().map(Vec::as_mut_slice).collect();
            code.encode_into(black_box(&stripe), &mut results);
        }
        encode = encode.min(start.elapsed().as_secs_f64());
        let start = Instant::now();
        for at in (0..UNIT * 16).step_by(UNIT) {
            let mut left: Vec<Option<&[u8]>> =
                shards.iter().map(|s| Some(&s[at..at + UNIT])).collect();
            left[0] = None;
            let mut results = [made[0].as_mut_slice()];
            code.reconstruct_into(black_box(&left), &[0], &mut results).unwrap();
        }
        decode = decode.min(start.elapsed().as_secs_f64());
    }
    let gigabytes = (data * UNIT * 16) as f64 / 1e9;
    let parity = total - data;
    println!("erasure-encode-{data}+{parity} {:.2} GB/s", gigabytes / encode);
    println!("erasure-decode-one-{data}+{parity} {:.2} GB/s", gigabytes / decode);
}

/// Pins in memory.
#[derive(Default)]
struct MemoryPins(Mutex<BTreeMap<String, Vec<Cid>>>);

impl PinStore for MemoryPins {
    fn keep(&self, label: String, blocks: Vec<Cid>) -> Answer<'static, Result<(), BlobError>> {
        self.0.lock().unwrap().insert(label, blocks);
        future::ready(Ok(())).boxed()
    }

    fn release(&self, label: String) -> Answer<'static, Result<(), BlobError>> {
        self.0.lock().unwrap().remove(&label);
        future::ready(Ok(())).boxed()
    }

    fn kept(&self, _: String) -> Answer<'static, Result<PinnedBlocks, BlobError>> {
        future::ready(Ok(Vec::new())).boxed()
    }
}

struct Node {
    blobs: Arc<dyn Blobs>,
    manager: ShardManager,
    _serving: (exchange::Server, Server),
    _dir: tempfile::TempDir,
}

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

async fn node(mesh: &Mesh, clock: &Arc<ElapsedClock>, seed: u8) -> Node {
    let dir = tempfile::tempdir().unwrap();
    let store = storage::open(dir.path(), storage::Config::default()).unwrap();
    let blobs: Arc<dyn Blobs> = Arc::new(store);
    let streams = mesh.node(key(seed).public());
    let own = exchange::Config::default();
    let fetcher = Fetcher::new(blobs.clone(), streams.clone(), clock.clone(), own.clone());
    let anyone = Arc::new(|_: PublicKey, _: &Cid| true);
    let config = Config {
        lend_bytes: 1 << 40,
        grace_ms: 0,
        pace_bytes: 0,
        audit_ms: 0,
        ..Config::default()
    };
    let served =
        exchange::serve(blobs.clone(), streams.clone(), clock.clone(), anyone.clone(), own.clone());
    let parts = ShardManagerParts {
        blobs: blobs.clone(),
        streams,
        steady: clock.clone(),
        clock: clock.clone(),
        keep: Arc::new(MemoryPins::default()),
        fetcher,
        exchange: exchange::Config { fetch_streams_per_peer: 2, ..own },
        network: NetworkId(Digest([1; 32])),
        key: key(seed),
        config,
    };
    let manager = ShardManager::open(parts).await.unwrap();
    let all = Arc::new(|_: PublicKey, _: PublicKey| true);
    let server = manager.serve(all, anyone).unwrap();
    Node { blobs, manager, _serving: (served.unwrap(), server), _dir: dir }
}

/// CPU seconds of this process, with a resolution of 0.01 s.
fn busy_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let after_name = stat.rsplit_once(')').unwrap().1;
    let ticks = |field: usize| after_name.split_whitespace().nth(field).unwrap().parse::<f64>();
    (ticks(11).unwrap() + ticks(12).unwrap()) / 100.0
}

/// Protects an object at 4+2 and distributes it to six nodes, reads it with two of them gone, and
/// replaces one.
async fn repairing(mib: usize) {
    let (mesh, clock) = (Mesh::new(), Arc::new(ElapsedClock(Instant::now().into())));
    let mut nodes = Vec::new();
    for seed in 1..=7 {
        nodes.push(node(&mesh, &clock, seed).await);
    }
    // Node 1 protects the object and is a holder, too. Node 7 is spare.
    let candidate = |seed: u8| Candidate {
        node: key(seed).public(),
        owner: key(seed).public(),
        free_bytes: 1 << 40,
        is_connected: true,
    };
    let root = put(&*nodes[0].blobs, mib).await;
    let bytes = (mib << 20) as f64;
    let print_figures = |name: &str, bytes: f64, (start, busy): (Instant, f64)| {
        println!("{name} {:.0} MB/s", bytes / 1e6 / start.elapsed().as_secs_f64());
        println!("{name}-cpu {:.2} s/GB", (busy_seconds() - busy) / (bytes / 1e9));
    };
    let start = (Instant::now(), busy_seconds());
    let limits = DagLimits { blocks: 1 << 20, bytes: 1 << 40 };
    let made = nodes[0].manager.protect(root, "4+2".parse().unwrap(), limits).await.unwrap();
    print_figures("erasure-protect-4+2", bytes, start);
    let start = (Instant::now(), busy_seconds());
    let holders: Vec<Candidate> = (1..=6).map(candidate).collect();
    let given = nodes[0].manager.distribute(made.manifest, &holders).await.unwrap();
    print_figures("erasure-distribute-4+2", made.kept_bytes as f64, start);
    let lead = given.placement.payload.slots[0];
    let dead = *given.placement.payload.slots.last().unwrap();
    let of = |node: &PublicKey| (1..=7).find(|seed| key(*seed).public() == *node).unwrap();
    // Cut off the maker, so that the lost shards must be reconstructed and not copied.
    for other in 1..=7 {
        mesh.cut(dead, key(other).public());
        if lead != key(1).public() && dead != key(1).public() {
            mesh.cut(key(1).public(), key(other).public());
        }
    }
    let lead = &nodes[usize::from(of(&lead)) - 1];
    let lost = nodes[usize::from(of(&dead)) - 1].manager.lent_bytes() as f64;
    let mut changes = lead.manager.changes();
    let start = (Instant::now(), busy_seconds());
    let _repair = lead.manager.repair(Arc::new(move || (2..=7).map(candidate).collect()));
    let is_replaced = || {
        let known = lead.manager.known(&made.manifest);
        known.iter().all(|own| !own.placement.payload.slots.contains(&dead))
    };
    while !is_replaced() {
        changes.changed().await.unwrap();
    }
    print_figures("erasure-repair-4+2", lost, start);
    println!("erasure-repair-4+2-size {:.0} MB", lost / 1e6);
    let reader = node(&mesh, &clock, 8).await;
    for away in [dead, given.placement.payload.slots[1]] {
        mesh.cut(away, key(8).public());
    }
    reader.manager.find(root, &[given.placement.payload.slots[2]]).await.unwrap();
    let start = (Instant::now(), busy_seconds());
    reader.manager.recover(made.manifest, Wanted::All, &[]).await.unwrap();
    print_figures("erasure-read-one-lost-4+2", bytes, start);
}
