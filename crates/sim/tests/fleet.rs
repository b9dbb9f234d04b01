//! Commands to simulated fleets. Each run checks for one record of each device, no run too many, no
//! start before its wave, and receipts that verify.

use sim::fleet::{Setting, Simulation};
use std::{collections::BTreeMap, ops::Range};

type Counts = BTreeMap<String, u64>;

fn run(setting: &Setting, seeds: Range<u64>) -> Counts {
    let mut counts = Counts::new();
    for seed in seeds {
        let mut simulation = Simulation::new(setting.clone(), seed);
        assert_eq!(simulation.run(), Ok(()), "seed {seed}");
        for (what, count) in simulation.counts() {
            *counts.entry(what.clone()).or_default() += count;
        }
    }
    counts
}

#[test]
fn without_faults_each_device_sends_two_transactions_and_runs_once() {
    let counts = run(&Setting::calm(30), 0..1);
    assert_eq!((counts["runs"], counts["command: exit 0"]), (30, 30), "{counts:?}");
    assert_eq!(counts["submissions"], 1 + 2 * 30);
}

#[test]
fn fifty_devices_have_one_record_each_and_none_runs_twice_in_spite_of_all_faults() {
    let counts = run(&Setting::hostile(), 0..12);
    for what in [
        "crashes while preparing",
        "crashes before asking",
        "crashes after asking",
        "crashes before the journal says running",
        "crashes before the program",
        "crashes in the program",
        "crashes before publishing",
        "crashes after publishing",
        "lost disks",
        "lost messages",
        "refused: forged",
        "refused: AlreadyStarted",
        "refused: Held",
        "refused: NotStarted",
        "refused: NotInCharge",
        "refused: Outdated",
        "refused: Recorded",
        "command: exit 1",
        "command: unknown",
        "rerun: exit 0",
        "rollback: exit 0",
    ] {
        assert!(counts.contains_key(what), "no seed has {what}: {counts:#?}");
    }
}

#[test]
fn a_command_that_may_repeat_runs_again_after_a_crash() {
    let setting = Setting { at_least_once: true, ..Setting::hostile() };
    run(&setting, 100..104);
    let counts = run(&Setting { heals: false, crash_percent: 15, ..setting }, 104..106);
    assert!(counts["runs"] > 2 * 50, "{counts:?}");
}

#[test]
fn a_seed_always_gives_the_same_blocks() {
    let tip = |seed| {
        let setting = Setting { devices: 12, offline: 4, liars: 5, ..Setting::hostile() };
        let mut simulation = Simulation::new(setting, seed);
        assert_eq!(simulation.run(), Ok(()));
        simulation.chain().tip().tip().digest()
    };
    let first = tip(7);
    assert!(first == tip(7) && first != tip(8));
}

#[test]
fn the_checks_find_a_device_that_skips_its_journal() {
    let setting = Setting { skips_journal: true, crash_percent: 20, ..Setting::calm(30) };
    let broken = Simulation::new(setting, 0).run().expect_err("a device runs twice");
    assert!(broken.contains("too often"), "{broken}");
}
