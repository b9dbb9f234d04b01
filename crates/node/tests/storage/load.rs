//! Content with durability 4+2 is written and read while two nodes are killed.
//!
//! This takes six nodes: 4+2 has six shards. With five nodes one of them holds two shards, so
//! losing it and another node would lose three, and only two may be lost.

use super::{
    TestNetwork, random_bytes,
    test_network::{SetOnDrop, polity, until},
};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
};

/// Number of objects that are stored and acknowledged.
const OBJECTS: usize = 9;
/// The nodes through which content is stored, one after the other. All but the last one are killed,
/// and their whole copies are lost with them: their objects have to be read from shards.
const WRITERS: [usize; 3] = [1, 2, 3];
/// The numbers of acknowledged objects at which these nodes are killed.
const KILLS: [usize; 2] = [3, 6];
/// The nodes through which content is read.
const READERS: [usize; 3] = [0, 4, 5];
/// Reads through each of these nodes after the last write, at least.
const READS: usize = 4;
/// Sizes for different shapes: less than a block; a block and a byte; an incomplete group of
/// shards; more than one group.
const SIZES: [usize; 4] = [700, (1 << 20) + 1, (3 << 20) - 9, (5 << 20) + 77];

/// An object that a node has acknowledged.
#[derive(Clone)]
struct Acknowledged {
    root: String,
    seed: u64,
    size: usize,
}

/// The state that the threads of the test share.
struct Load {
    homes: Vec<PathBuf>,
    dir: PathBuf,
    acknowledged: Mutex<Vec<Acknowledged>>,
    /// Number of nodes in [`WRITERS`] that are killed or about to be.
    killed: AtomicUsize,
    is_over: AtomicBool,
}

impl Load {
    fn known(&self) -> Vec<Acknowledged> {
        self.acknowledged.lock().unwrap().clone()
    }

    /// Stores objects through one writer node after the other. Content that a killed node did not
    /// acknowledge may be lost.
    fn write(&self) {
        // The readers must end even if the writer panics.
        let _end = SetOnDrop(&self.is_over);
        let mut writer = 0;
        while self.known().len() < OBJECTS {
            let number = self.known().len();
            let (size, seed) = (SIZES[number % SIZES.len()], (number * 8 + writer) as u64);
            let path = self.dir.join("put");
            fs::write(&path, random_bytes(seed, size)).unwrap();
            let data = self.homes[WRITERS[writer]].to_str().unwrap();
            let words = ["put", path.to_str().unwrap(), "--durability", "4+2", "--data", data];
            let output = polity(&self.dir, &words);
            if output.code == Some(0) {
                let root = output.out.trim().to_string();
                self.acknowledged.lock().unwrap().push(Acknowledged { root, seed, size });
            } else {
                let is_dead = writer < self.killed.load(Ordering::SeqCst);
                assert!(is_dead, "put through {data}: {}", output.err);
                writer += 1;
            }
        }
    }

    /// Reads random objects for as long as others are written, and some more times.
    fn read(&self, node: usize) {
        until("the first object", || {
            let is_over = self.is_over.load(Ordering::SeqCst);
            let object = self.known().pop();
            assert!(object.is_some() || !is_over, "the writer has failed");
            object
        });
        let (mut reads, mut afterwards) = (0, 0);
        while afterwards < READS {
            afterwards += usize::from(self.is_over.load(Ordering::SeqCst));
            reads += 1;
            let known = self.known();
            let random = random_bytes((node * 1_000_000 + reads) as u64, 8);
            let random = u64::from_le_bytes(random.try_into().unwrap()) % known.len() as u64;
            self.check(&known[usize::try_from(random).unwrap()], node);
        }
    }

    /// Reads an object through a node and compares every byte.
    fn check(&self, object: &Acknowledged, node: usize) {
        let dir = self.dir.join(format!("got-{node}"));
        fs::create_dir_all(&dir).unwrap();
        let out = dir.join("object");
        let data = self.homes[node].to_str().unwrap();
        let words = ["get", &object.root, "--force", "-o", out.to_str().unwrap(), "--data", data];
        let output = polity(&self.dir, &words);
        assert_eq!(output.code, Some(0), "{} through {data}: {}", object.root, output.err);
        let is_right = fs::read(&out).unwrap() == random_bytes(object.seed, object.size);
        assert!(is_right, "{} through {data} has other content", object.root);
    }
}

/// Whether every shard of an object is with a connected holder that proved to have it.
fn is_whole(locations: &serde_json::Value) -> bool {
    let holders = locations["holders"].as_array().unwrap();
    let mut slots: Vec<_> =
        holders.iter().flat_map(|own| own["slots"].as_array().unwrap()).collect();
    slots.sort_by_key(|slot| slot.as_u64());
    let is_there =
        |own: &serde_json::Value| own["unreachable"].is_null() && own["present"] == own["shards"];
    slots.len() == 6 && holders.iter().all(is_there) && locations["unreadable"] == 0
}

fn load_of(network: &TestNetwork, dir: &Path) -> Load {
    Load {
        homes: network.homes.clone(),
        dir: dir.to_path_buf(),
        acknowledged: Mutex::default(),
        killed: AtomicUsize::new(0),
        is_over: AtomicBool::new(false),
    }
}

#[test]
fn acknowledged_content_stays_readable_while_two_nodes_are_killed_under_load() {
    let fast_repair = "[durability]\ngrace_ms = 1000\nretry_ms = 500\n";
    let mut network = TestNetwork::up(6, |_| fast_repair.to_string());
    let dir = network.path("load");
    fs::create_dir(&dir).unwrap();
    let load = load_of(&network, &dir);
    thread::scope(|scope| {
        scope.spawn(|| load.write());
        for node in READERS {
            let load = &load;
            scope.spawn(move || load.read(node));
        }
        for (writer, acknowledged) in KILLS.into_iter().enumerate() {
            until("objects to be put", || {
                let enough = load.known().len() >= acknowledged;
                (enough || load.is_over.load(Ordering::SeqCst)).then_some(())
            });
            load.killed.store(writer + 1, Ordering::SeqCst);
            network.kill(WRITERS[writer]);
        }
    });
    let known = load.known();
    assert_eq!(known.len(), OBJECTS);
    for object in &known {
        until(&format!("{} to be at full strength", object.root), || {
            let output = network.polity(4, &["storage", "where", &object.root, "--json"]);
            (output.code == Some(0) && is_whole(&output.json()[0])).then_some(())
        });
    }
    // Only the shards are left: the copies of writers and readers are deleted.
    for object in &known {
        // Only objects that were stored through this node are pinned here.
        network.polity(3, &["unpin", &object.root]);
    }
    for node in [0, 3, 4, 5] {
        network.polity(node, &["storage", "gc", "--grace", "0"]).ok();
    }
    for (number, object) in known.iter().enumerate() {
        load.check(object, [0, 3, 4, 5][number % 4]);
    }
}
