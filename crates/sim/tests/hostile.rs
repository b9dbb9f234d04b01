//! Many runs with all faults at once. The simulation itself checks all invariants; see
//! `world/check.rs`.
//!
//! A failure prints its seed. To run a single seed, use `SIM_SEED=<seed> cargo test -p sim
//! one_seed_of_choice`.

#![allow(clippy::unwrap_used)]

use protocol::NotAgreed;
use sim::world::{Collusion, RunResult, Setting, Statistics, World};

/// Faults and consequences that must occur in some run.
const MUST_HAPPEN: [&str; 24] = [
    "agreements without their home",
    "lost messages",
    "lost transactions",
    "messages cut off",
    "crashes",
    "partitions",
    "views without a quorum",
    "forfeited turns",
    "spoiled blocks",
    "censored turns",
    "false filings",
    "forged receipts refused",
    "refused transactions",
    "withheld by its home",
    "lies: named",
    "findings: refuted by a verdict",
    "findings: two commitments",
    "findings: a reveal that does not open",
    "findings: two rulings",
    "findings: unfounded accusations",
    "accusations that failed",
    "disputes decided",
    "audits",
    "releases",
];

fn run(seeds: std::ops::Range<u64>, setting: fn(u64) -> Setting) -> Statistics {
    let mut statistics = Statistics::default();
    for seed in seeds {
        statistics.add(&World::new(setting(seed)).run().statistics);
    }
    statistics
}

#[test]
fn hostile_runs_keep_all_invariants_and_cover_every_fault() {
    let statistics = run(0..150, Setting::hostile);
    let missing: Vec<_> = MUST_HAPPEN.iter().filter(|what| statistics.of(what) == 0).collect();
    assert!(missing.is_empty(), "never seen: {missing:?}\n{statistics}");
}

#[test]
fn chains_of_segments_keep_all_invariants() {
    let statistics = run(0..20, Setting::segmented);
    for often in ["later segments", "crashes", "disputes decided", "audits"] {
        assert!(statistics.of(often) > 5, "{often}: {statistics}");
    }
}

#[test]
fn validators_and_keys_change_in_spite_of_all_faults() {
    let statistics = run(0..50, Setting::changing);
    for often in ["replaced validators", "recovered ledgers", "recovered keys", "checkpoints"] {
        assert!(statistics.of(often) > 20, "{often}: {statistics}");
    }
    for once in ["keys that a thief had replaced", "revoked jobs"] {
        assert!(statistics.of(once) > 0, "{once}: {statistics}");
    }
}

/// If all nodes are honest, every task is settled, unless its job was cancelled or has too few
/// owners.
#[test]
fn every_task_is_settled_if_all_nodes_are_honest() {
    for seed in 0..60 {
        let setting = Setting::rough(seed);
        let (tasks, cancelled) = (setting.plans[0].tasks, setting.plans[0].cancel_ms.is_some());
        let RunResult { receipts, .. } = World::new(setting).run();
        let report = &receipts[0].1;
        assert_eq!(report.settled.len() + report.unsettled.len(), tasks as usize, "seed {seed}");
        let whole = cancelled || report.unsettled.is_empty();
        assert!(whole, "seed {seed}: {:?}", report.unsettled);
    }
}

/// `SIM_SEED` chooses a seed for all scenarios of the soak. The whole traces are printed.
#[test]
fn one_seed_of_choice() {
    let seed = std::env::var("SIM_SEED").map_or(0, |text| text.parse().unwrap());
    let ending = Collusion::new(seed).run();
    println!("{}\n{}", ending.trace, ending.statistics);
    for setting in [Setting::hostile(seed), Setting::changing(seed)] {
        let ending = World::new(setting).run();
        println!("{}\n{}", ending.trace, ending.statistics);
    }
}

/// Every job ends in spite of all reasons to wait, and no task runs twice.
#[test]
fn all_jobs_end_with_priorities_pauses_and_cordons() {
    for seed in 0..60 {
        let setting = Setting::queued(seed);
        let cancelled = setting.plans.iter().filter(|plan| plan.cancel_ms.is_some()).count();
        let jobs = setting.plans.len();
        let ending = World::new(setting).run();
        assert_eq!(ending.receipts.len(), jobs, "seed {seed}");
        // With lost messages, a task can reach the maximum number of nodes that lost it.
        let lost = |why: &NotAgreed| *why == NotAgreed::Poison;
        let whole =
            ending.receipts.iter().filter(|(_, report)| report.unsettled.values().all(lost));
        assert!(whole.count() >= jobs - cancelled, "seed {seed}");
    }
}
