//! Random faults against a whole cluster, repeatable by seed: histories must be linearizable, and
//! the cluster must recover.

mod clients;
mod fault_schedule;
mod process_streams;
mod registers;
mod slow;
mod unsynced;
mod world;

use super::{key, runtime};
use clients::Reads;
use sim::{Random, disk::ProcessEnd};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use world::{Expected, World};

/// Seeds that every test run tries.
const SEEDS: RangeInclusive<u64> = 1..=24;
/// Seeds that run twice and must give the same history.
const TWICE: RangeInclusive<u64> = 1..=10;
/// The run stops after this many failing seeds.
const FAILURES: usize = 5;
/// The seed for tests that work with any seed.
const SEED: u64 = 7;
/// Clients in one run.
const CLIENTS: usize = 4;
/// Longest simulated time for one seed.
const GUARD: Duration = Duration::from_secs(60);
/// Timeout of a client once all faults have ended.
const TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(5);

type Counts = BTreeMap<&'static str, u64>;

/// A world with three running members.
async fn start_three_members(random: &mut Random) -> World {
    let world = World::new(random);
    for n in 1..=3 {
        assert!(world.begin(n, GUARD).await, "member {n} did not begin");
    }
    world
}

/// Runs one seed: faults, recovery, then the checks.
async fn run_seed(seed: u64, members_change: bool) -> (Counts, u64) {
    let mut random = Random::new(seed);
    let world = start_three_members(&mut random).await;
    let clients: Vec<_> =
        (0..CLIENTS).map(|_| clients::run(&world, Reads::Linearizable, random.fork())).collect();
    let (breaking, changing) = (random.fork(), random.fork());
    let faults = async {
        let changes = async {
            if members_change {
                fault_schedule::change_members(&world, changing).await;
            }
        };
        tokio::join!(fault_schedule::inject_faults(&world, breaking), changes);
        world.finished.set(true);
    };
    let all = async {
        tokio::join!(faults, futures::future::join_all(clients));
        recover_and_check(&world).await;
    };
    if tokio::time::timeout(GUARD, all).await.is_err() {
        panic!("seed {seed}: it did not end in {GUARD:?}: {}", world.describe());
    }
    let digest = world.history.borrow().digest();
    (world.counts.take(), digest)
}

/// Ends all faults, restarts all members and checks the result.
async fn recover_and_check(world: &World) {
    world.heal();
    (1..=world::MEMBERS).for_each(|n| world.pause_disk(n, false));
    world.damaged().into_iter().for_each(|n| world.crash(n, ProcessEnd::Killed));
    // All members start at once, because a joining one waits for a majority of the others.
    let again = world.down().into_iter().map(|n| world.begin(n, GUARD));
    let again = tokio::select! {
        again = futures::future::join_all(again) => again,
        never = readmit_all(world) => never,
    };
    assert!(again.into_iter().all(|begun| begun), "a member did not begin again");
    // A write succeeds, and every member must apply it.
    let last = loop {
        let ups = world.up();
        let mut last = None;
        for n in ups {
            let member = world.member(n).expect("nobody dies now");
            last = clients::write(world, member, 0, TIMEOUT).await;
            if last.is_some() {
                break;
            }
        }
        match last {
            Some(last) => break last,
            None => tokio::time::sleep(PAUSE).await,
        }
    };
    let leader = loop {
        match world.leader() {
            Some(leader) => break leader,
            None => tokio::time::sleep(PAUSE).await,
        }
    };
    let status = leader.status();
    world.counts.borrow_mut().insert("terms", status.term);
    let mut all: Vec<Vec<u64>> = Vec::new();
    for member in status.members {
        let n = member.node.0[0];
        assert!(world.all_expected(Expected::In).contains(&n), "member {n} was removed");
        while world.lists_member(n) {
            let member = world.member(n).expect("nobody dies now");
            if let Some(written) = clients::read(world, member, 0, TIMEOUT).await {
                assert!(written.contains(&last), "member {n} lacks the last write");
                all.push(written);
                break;
            }
        }
    }
    for key in 1..registers::KEYS {
        let member = world.member(world.up()[0]).expect("nobody dies now");
        clients::read(world, member, key, TIMEOUT).await;
    }
    check(world, &all);
}

/// Readmits removed nodes that should be members, until the caller drops this future: a removal
/// that timed out may still take effect.
async fn readmit_all<T>(world: &World) -> T {
    loop {
        if let Some(leader) = world.leader() {
            for n in world.all_expected(Expected::In) {
                drop(tokio::time::timeout(TIMEOUT, leader.allow_rejoin(key(n))).await);
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The checks at the end of every run.
fn check(world: &World, all: &[Vec<u64>]) {
    for n in world.up() {
        let (cluster, _) = world.member(n).expect("nobody dies now");
        assert_eq!(*cluster.failed().borrow(), None, "member {n} failed");
    }
    let longest = all.iter().max_by_key(|written| written.len()).expect("a cluster has members");
    for written in all {
        assert_eq!(written[..], longest[..written.len()], "members took different inputs");
    }
    let history = world.history.borrow();
    let once: BTreeSet<u64> = longest.iter().copied().collect();
    assert_eq!(once.len(), longest.len(), "a value was written twice: {longest:?}");
    let lost: Vec<_> = history.acknowledged().difference(&once).copied().collect();
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
    let taken: Vec<_> = history.refused.intersection(&once).copied().collect();
    assert!(taken.is_empty(), "refused and taken: {taken:?}");
    let wrong_key = history.inconsistent_key();
    let of = |key: u8| history.operations.iter().filter(move |operation| operation.key == key);
    assert!(
        wrong_key.is_none(),
        "register {wrong_key:?}: {:#?}",
        wrong_key.map(|key| of(key).collect::<Vec<_>>())
    );
}

/// The seeds of the environment (`POLITY_SEEDS=first..last`, both included), or the usual ones.
/// Members change during a run unless `POLITY_STEADY` is set.
fn seeds(usual: RangeInclusive<u64>) -> (RangeInclusive<u64>, bool) {
    let members_change = std::env::var_os("POLITY_STEADY").is_none();
    let Ok(text) = std::env::var("POLITY_SEEDS") else { return (usual, members_change) };
    let (first, last) = text.split_once("..").expect("POLITY_SEEDS=first..last");
    (first.parse().expect("a number")..=last.parse().expect("a number"), members_change)
}

/// Runs a world on the current thread, where a member can die between any two steps of the others.
/// Simulated time advances at once when every task waits.
fn simulate<T>(seed: u64, world: impl Future<Output = T>) -> T {
    runtime::seed(seed);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let finished = runtime.block_on(async { tokio::time::timeout(GUARD * 2, world).await });
    finished.expect("it ends")
}

/// Runs seeds on all cores and returns those that panic, until there are too many.
fn failing(seeds: RangeInclusive<u64>, run: impl Fn(u64) + Sync) -> Vec<u64> {
    let next = AtomicU64::new(*seeds.start());
    let failed: Mutex<Vec<u64>> = Mutex::default();
    let worker = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if !seeds.contains(&seed) || failed.lock().unwrap().len() >= FAILURES {
                return;
            }
            let run = std::panic::AssertUnwindSafe(|| run(seed));
            if std::panic::catch_unwind(run).is_err() {
                println!("seed {seed} failed");
                failed.lock().unwrap().push(seed);
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(worker);
        }
    });
    failed.into_inner().unwrap()
}

#[test]
fn histories_are_linearizable_and_nothing_is_lost_whatever_goes_wrong() {
    let (seeds, members_change) = seeds(SEEDS);
    let counts: Mutex<Counts> = Mutex::default();
    let failed = failing(seeds, |seed| {
        let (seen, _) = simulate(seed, run_seed(seed, members_change));
        let mut counts = counts.lock().unwrap();
        for (what, count) in seen {
            *counts.entry(what).or_default() += count;
        }
    });
    for (what, count) in &counts.into_inner().unwrap() {
        println!("{count:>9} {what}");
    }
    assert!(failed.is_empty(), "POLITY_SEEDS=n..n for each of these seeds: {failed:?}");
}

#[test]
fn one_seed_gives_one_history() {
    let (seeds, members_change) = seeds(TWICE);
    let failed = failing(seeds, |seed| {
        let once = || simulate(seed, run_seed(seed, members_change));
        assert_eq!(once(), once(), "seed {seed}");
    });
    assert!(failed.is_empty(), "these seeds have two histories: {failed:?}");
}

/// The checker must notice a member that answers from its local state during a partition.
#[test]
fn the_checker_finds_a_stale_read_of_a_partitioned_member() {
    let world = async {
        let mut random = Random::new(SEED);
        let world = start_three_members(&mut random).await;
        let write = async |n: u8| loop {
            let member = world.member(n).expect("it runs");
            if clients::write(&world, member, 0, TIMEOUT).await.is_some() {
                return;
            }
        };
        write(1).await;
        let third = || world.member(3).expect("it runs");
        while clients::read(&world, third(), 0, TIMEOUT).await.is_none() {}
        let (third, _) = third();
        clients::read_stale(&world, &third, 0);
        assert_eq!(world.history.borrow().inconsistent_key(), None);
        world.part(&[3]);
        write(1).await;
        clients::read_stale(&world, &third, 0);
        assert_eq!(world.history.borrow().inconsistent_key(), Some(0));
    };
    simulate(SEED, world);
}

/// The same with random faults.
#[test]
fn the_checker_finds_stale_reads_among_random_faults() {
    let world = async {
        let mut random = Random::new(SEED);
        let world = start_three_members(&mut random).await;
        let clients: Vec<_> =
            (0..CLIENTS).map(|_| clients::run(&world, Reads::Stale, random.fork())).collect();
        let faults = fault_schedule::inject_faults(&world, random.fork());
        let faults = async {
            faults.await;
            world.finished.set(true);
        };
        tokio::join!(faults, futures::future::join_all(clients));
        assert!(world.history.borrow().inconsistent_key().is_some(), "stale reads were believed");
    };
    simulate(SEED, world);
}
