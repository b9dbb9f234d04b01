//! Tests that inject faults: killed processes, loss of power, full disks, failed syncs.
//! Acknowledged data must survive all of them.

use super::*;
use futures::future::join_all;
use sim::{
    Random,
    disk::{ProcessEnd, SimDisk},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
};

/// Number of simulated disks that lose power. `STORAGE_POWER_SEEDS` sets another number.
const SEEDS: u64 = 1_000;
/// Number of disks that get full, and number of disks with failed syncs.
const FULL_SEEDS: u64 = 200;
/// Faults on each disk, one after the other.
const FAULTS_PER_DISK: usize = 3;

fn config() -> Config {
    Config {
        pack_bytes: 3 << 10,
        checkpoint_bytes: 4 << 10,
        index_cache_bytes: 1 << 20,
        readers: 1,
        checkers: 1,
        reserve_bytes: 0,
        ..Config::default()
    }
}

fn start(disk: &SimDisk) -> Result<Store, Error> {
    open_on(disk.mount(), Path::new("store"), config(), Box::new(|| 1_000_000))
}

/// What the test knows about the content of a store.
#[derive(Default)]
struct Known {
    /// Blobs that were acknowledged and not collected. They must be there.
    present: BTreeSet<usize>,
    /// Pins that must be there, and whether each is recursive.
    pins: BTreeMap<usize, bool>,
    /// Pins that may or may not be there, because a change of them failed.
    unsure: BTreeSet<usize>,
}

const ITEMS: u64 = 40;

fn item(number: usize) -> (Cid, Bytes) {
    if number < 30 {
        return blob(number);
    }
    node(number, &children(number).map(|child| blob(child).0))
}

fn children(number: usize) -> [usize; 2] {
    [number - 30, number - 15]
}

struct Trial {
    disk: SimDisk,
    random: Random,
    known: Known,
    seed: u64,
}

impl Trial {
    fn new(seed: u64) -> Self {
        let (disk, random) = (SimDisk::new(seed), Random::new(!seed));
        Self { disk, random, known: Known::default(), seed }
    }

    fn pick(&mut self) -> usize {
        self.random.below(ITEMS) as usize
    }

    /// Runs one random operation. False if it failed.
    async fn step(&mut self, store: &Store) -> bool {
        match self.random.below(20) {
            0..12 => self.put(store).await,
            12..15 => self.pin(store).await,
            15..17 => self.unpin(store).await,
            17..19 => self.collect(store).await,
            _ => store.scrub(ScrubOptions { bytes_per_second: 0, budget_ms: 0 }).await.is_ok(),
        }
    }

    async fn put(&mut self, store: &Store) -> bool {
        let count = 1 + self.random.below(4) as usize;
        let all: Vec<Vec<_>> = (0..count)
            .map(|_| (0..1 + self.random.below(3)).map(|_| self.pick()).collect())
            .collect();
        let puts = all.iter().map(|some| store.put(some.iter().map(|n| item(*n)).collect()));
        let results = join_all(puts).await;
        for (some, result) in all.iter().zip(&results) {
            if result.is_ok() {
                self.known.present.extend(some);
            }
        }
        results.iter().all(Result::is_ok)
    }

    async fn pin(&mut self, store: &Store) -> bool {
        let (number, is_deep) = (self.pick(), self.random.below(2) == 0);
        let mode = if is_deep { PinMode::Recursive } else { PinMode::Direct };
        match store.pin(pin("user", item(number).0, mode)).await {
            Ok(()) => {
                self.known.present.insert(number);
                self.known.pins.insert(number, is_deep);
                self.known.unsure.remove(&number);
                true
            }
            Err(Error::Missing(_)) => {
                assert!(!self.known.present.contains(&number), "seed {}", self.seed);
                true
            }
            Err(_) => {
                self.known.unsure.insert(number);
                self.known.pins.remove(&number);
                false
            }
        }
    }

    async fn unpin(&mut self, store: &Store) -> bool {
        let number = self.pick();
        let label = "user".parse().expect("a label");
        let result = store.unpin(label, item(number).0).await;
        if result.is_ok() {
            self.known.unsure.remove(&number);
        } else {
            self.known.unsure.insert(number);
        }
        self.known.pins.remove(&number);
        result.is_ok()
    }

    async fn collect(&mut self, store: &Store) -> bool {
        let mut live = BTreeSet::new();
        for (number, is_deep) in &self.known.pins {
            live.insert(*number);
            if *is_deep && *number >= 30 {
                live.extend(children(*number));
            }
        }
        self.known.present.retain(|number| live.contains(number));
        let below_percent = 50 + self.random.below(51) as u8;
        let options = GcOptions { grace_ms: 0, compact: false, ..GcOptions::default() };
        let is_collected = store.gc(vec![], options).await.is_ok();
        let options = CompactOptions { below_percent, ..CompactOptions::of(&config()) };
        is_collected && store.compact(options).await.is_ok()
    }

    async fn check(&self, store: &Store) {
        let seed = self.seed;
        for number in 0..ITEMS as usize {
            let (cid, bytes) = item(number);
            match store.get(cid).await {
                Ok(Some(read)) => assert_eq!(read, bytes, "seed {seed}"),
                Ok(None) => {
                    assert!(!self.known.present.contains(&number), "seed {seed}: {number} is lost");
                }
                Err(error) => panic!("seed {seed}: {number}: {error}"),
            }
        }
        let pins = store.pins("", None, 1000).await.expect("pins");
        let found: BTreeSet<_> = pins.iter().map(|pin| pin.root).collect();
        for number in 0..ITEMS as usize {
            let is_pinned = found.contains(&item(number).0);
            let must_be = self.known.pins.contains_key(&number);
            let is_sure = !self.known.unsure.contains(&number);
            assert!(!is_sure || is_pinned == must_be, "seed {seed}: the pin of {number}");
        }
        // The list may contain blobs of writes that were not acknowledged, but no others.
        let damaged = store.damaged(None, 1000).await.expect("a list");
        let is_known = |cid: &Cid| self.known.present.iter().any(|number| item(*number).0 == *cid);
        assert!(!damaged.iter().any(is_known), "seed {seed}");
    }

    /// Chooses how the process ends. A loss of power also takes the unsynced data.
    fn end(&mut self) -> ProcessEnd {
        if self.random.below(2) == 0 { ProcessEnd::Killed } else { ProcessEnd::PowerLost }
    }

    /// Ends the process `FAULTS_PER_DISK` times at random moments, also while the store is being
    /// opened.
    async fn die(mut self) {
        for _ in 0..FAULTS_PER_DISK {
            if self.random.below(3) == 0 {
                let changes = self.random.below(40);
                self.disk.kill_after(changes);
            }
            let opened = start(&self.disk);
            assert!(opened.is_ok() || self.disk.is_dead(), "seed {}: {opened:?}", self.seed);
            if let Ok(store) = opened {
                let changes = self.random.below(250);
                self.disk.kill_after(changes);
                while self.step(&store).await {}
                assert!(self.disk.is_dead(), "seed {}: a call failed without a reason", self.seed);
            }
            let end = self.end();
            self.disk.restart(end);
            if self.random.below(8) == 0 {
                self.disk.delete(Path::new("store/index.redb"));
            }
            let store = start(&self.disk).expect("it opens after a crash");
            self.check(&store).await;
            // From here on the pins in doubt must stay as they were found.
            let pins = store.pins("", None, 1000).await.expect("pins");
            for number in std::mem::take(&mut self.known.unsure) {
                let found = pins.iter().find(|pin| pin.root == item(number).0);
                if let Some(pin) = found {
                    self.known.pins.insert(number, pin.mode == PinMode::Recursive);
                }
            }
            store.put(vec![blob(99)]).await.expect("it can be written");
        }
    }

    /// Lets the disk get full several times.
    async fn fill(mut self) {
        let store = start(&self.disk).expect("it opens");
        for _ in 0..FAULTS_PER_DISK {
            self.disk.full_after(Some(self.random.below(60)));
            for _ in 0..12 {
                self.step(&store).await;
            }
            self.disk.full_after(None);
            let (cid, bytes) = blob(1000);
            store.put(vec![(cid, bytes.clone())]).await.expect("there is space again");
            assert_eq!(store.get(cid).await, Ok(Some(bytes)), "seed {}", self.seed);
            self.check(&store).await;
        }
        drop(store);
        self.check(&start(&self.disk).expect("it opens")).await;
    }

    /// Lets a sync fail, and ends the process some time later.
    async fn refuse(mut self) {
        for _ in 0..FAULTS_PER_DISK {
            let store = start(&self.disk).expect("it opens");
            self.check(&store).await;
            self.disk.fail_sync_after(self.random.below(30));
            for _ in 0..12 {
                self.step(&store).await;
            }
            let end = self.end();
            self.disk.restart(end);
        }
        self.check(&start(&self.disk).expect("it opens")).await;
    }
}

fn seeds(usual: u64) -> std::ops::Range<u64> {
    let asked = env::var("STORAGE_POWER_SEEDS").ok();
    let first = env::var("STORAGE_POWER_FIRST").ok().and_then(|text| text.parse().ok());
    let count = asked.map_or(usual, |text| text.parse().expect("a number"));
    let first = first.unwrap_or(0);
    first..first + count
}

fn block_on(work: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.expect("a runtime").block_on(work);
}

#[test]
fn acknowledged_data_survives_kills_and_loss_of_power() {
    block_on(async {
        for seed in seeds(SEEDS) {
            Trial::new(seed).die().await;
        }
    });
}

/// An existing pin is not written again when it is requested again, so it must be durable by then.
#[test]
fn a_pin_of_a_killed_process_is_durable_after_the_next_open() {
    block_on(async {
        let mut found = 0;
        for seed in 0..120 {
            let disk = SimDisk::new(seed);
            let store = start(&disk).expect("it opens");
            let (cid, bytes) = blob(1);
            store.put(vec![(cid, bytes)]).await.expect("it lives");
            disk.kill_after(seed % 3);
            let pinned = store.pin(pin("user", cid, PinMode::Direct)).await;
            disk.restart(ProcessEnd::Killed);
            drop(store);
            let store = start(&disk).expect("it opens");
            let is_there = !store.pins("", None, 9).await.expect("pins").is_empty();
            found += u64::from(pinned.is_err() && is_there);
            store.pin(pin("user", cid, PinMode::Direct)).await.expect("it lives");
            disk.restart(ProcessEnd::PowerLost);
            drop(store);
            let store = start(&disk).expect("it opens");
            assert_eq!(store.pins("", None, 9).await.expect("pins").len(), 1, "seed {seed}");
        }
        assert!(found > 0, "no process was killed between a write and its sync");
    });
}

/// The same for a pack that a killed process had created.
#[test]
fn blobs_in_a_pack_of_a_killed_process_survive_a_loss_of_power() {
    block_on(async {
        for (seed, changes) in (0..120).map(|seed| (seed, seed % 30)) {
            let disk = SimDisk::new(seed);
            disk.kill_after(changes);
            drop(start(&disk));
            disk.restart(ProcessEnd::Killed);
            let store = start(&disk).expect("it opens");
            let (cid, bytes) = blob(1);
            store.put(vec![(cid, bytes.clone())]).await.expect("it lives");
            disk.restart(ProcessEnd::PowerLost);
            drop(store);
            let store = start(&disk).expect("it opens");
            assert_eq!(store.get(cid).await, Ok(Some(bytes)), "seed {seed}");
        }
    });
}

#[test]
fn a_disk_that_gets_full_loses_nothing_and_can_be_used_again() {
    block_on(async {
        for seed in seeds(FULL_SEEDS) {
            Trial::new(seed).fill().await;
        }
    });
}

#[test]
fn a_failed_sync_loses_no_acknowledged_data() {
    block_on(async {
        for seed in seeds(FULL_SEEDS) {
            Trial::new(seed).refuse().await;
        }
    });
}

#[test]
fn a_damaged_byte_is_never_returned() {
    block_on(async {
        for seed in 0..40 {
            let mut trial = Trial::new(seed);
            let store = start(&trial.disk).expect("it opens");
            store.put((0..30).map(blob).collect()).await.expect("kept");
            drop(store);
            let at = 32 + trial.random.below(8_000) as usize;
            trial.disk.flip_bit(Path::new("store/packs/00000000.pack"), at);
            if seed % 2 == 0 {
                trial.disk.delete(Path::new("store/index.redb"));
            }
            let store = start(&trial.disk).expect("it opens");
            for number in 0..30 {
                let (cid, bytes) = blob(number);
                match store.get(cid).await {
                    Ok(Some(read)) => assert_eq!(read, bytes, "seed {seed}"),
                    Ok(None) | Err(BlobError::Corrupt(_)) => {}
                    Err(error) => panic!("seed {seed}: {error}"),
                }
            }
        }
    });
}

#[test]
fn a_store_opens_after_a_crash_while_it_gets_its_first_tier() {
    block_on(async {
        for end in [ProcessEnd::Killed, ProcessEnd::PowerLost] {
            for changes in 0.. {
                let disk = SimDisk::new(changes);
                let store = start(&disk).expect("it opens");
                disk.kill_after(changes);
                let is_enabled = store.enable_tiers().await.is_ok();
                drop(store);
                disk.restart(end);
                let store = start(&disk).expect("it opens again");
                store.enable_tiers().await.expect("the second try succeeds");
                if is_enabled {
                    break;
                }
            }
        }
    });
}

#[test]
fn an_emptied_index_of_cold_blocks_is_not_taken_for_a_new_one() {
    block_on(async {
        let disk = SimDisk::new(0);
        start(&disk).expect("it opens").enable_tiers().await.expect("enabled");
        let path = Path::new("store/cold.redb");
        disk.mount().open(path, disk::OpenMode::Empty).expect("emptied");
        let Err(refusal) = start(&disk) else { panic!("the store opens") };
        assert!(refusal.to_string().contains("polity storage tier restore"), "{refusal}");
    });
}
