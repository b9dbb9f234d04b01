//! Runs with single faults, and the golden traces of one job and of one lie.

#![allow(clippy::unwrap_used)]

use protocol::{NotAgreed, PROOF_RULES, Verification};
use sim::{
    liars::LiarKind,
    world::{NodeBehaviour, Plan, RunResult, Setting, Trace, World},
};
use std::{collections::BTreeSet, fs, path::Path};

/// Compares a trace with a golden file.
///
/// To update the files on purpose, run `UPDATE_GOLDEN=1 cargo test -p sim golden`.
fn compare(trace: &Trace, name: &str) {
    let crate_dir = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&crate_dir).join("golden").join(name);
    let trace = trace.to_string();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &trace).unwrap();
    }
    let golden = fs::read_to_string(&path).unwrap();
    assert_eq!(trace, golden, "{name} has changed; to accept it, see the comment of `compare`");
}

/// The life of one small job: submitted, drawn, run, committed, revealed, agreed, final, finished.
#[test]
fn the_trace_of_one_job_matches_the_golden_file() {
    let ending = World::new(Setting::calm(1)).run();
    compare(&ending.trace, "one_job.txt");
    assert_eq!(ending.report().settled.len(), 3);
    for task in ending.report().settled.values() {
        assert_eq!(task.executors.len(), 2);
        assert_ne!(task.executors[0].1, task.executors[1].1, "two owners");
    }
}

/// The life of one lie: claimed, disputed, checked by the validators, refuted, sanctioned,
/// released.
#[test]
fn the_trace_of_one_lie_matches_the_golden_file() {
    let mut setting = Setting::calm(1);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::WrongResult);
    setting.plans[0].tasks = 2;
    setting.params.sanctions_ms = vec![3_000];
    setting.params.heartbeat_ms = 1_000;
    let ending = World::new(setting).run();
    compare(&ending.trace, "one_lie.txt");
    assert_eq!(ending.report().settled.len(), 2);
    assert!(!ending.report().refuted.is_empty(), "the receipt names the liar");
    assert_eq!((ending.statistics.of("sanctions"), ending.statistics.of("releases")), (1, 1));
}

#[test]
fn a_flood_of_transactions_that_never_apply_does_not_hold_up_a_job() {
    let mut setting = Setting::calm(1);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::Flooder);
    // The flood begins with the first block, which holds this order.
    setting.plans[0].sealed = true;
    let ending = World::new(setting).run();
    assert_eq!(ending.report().settled.len(), 3);
    for refused in ["refused strangers", "transactions without room"] {
        assert!(ending.statistics.of(refused) > 0, "{}", ending.statistics);
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    let settings: [fn(u64) -> Setting; 3] = [Setting::calm, Setting::rough, Setting::hostile];
    for (setting, seed) in settings.into_iter().flat_map(|s| (0..3).map(move |seed| (s, seed))) {
        let run = || World::new(setting(seed)).run();
        let (one, other) = (run(), run());
        assert_eq!(one.trace.digest(), other.trace.digest());
        assert_eq!(one.trace, other.trace);
        assert_eq!(one.receipts, other.receipts);
    }
    let calm = |seed| World::new(Setting::calm(seed)).run().trace.digest();
    assert_ne!(calm(1), calm(2), "seeds differ");
}

/// Runs a job of single replicas whose last task another member tries to settle.
fn run_with_usurper(rules: u32) -> RunResult {
    let mut setting = Setting::calm(1);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::Usurper);
    (setting.plans[0].tasks, setting.plans[0].verification) = (200, Verification::SINGLE);
    setting.params.rules = rules;
    World::new(setting).run()
}

#[test]
fn only_its_home_settles_a_task() {
    let ending = run_with_usurper(PROOF_RULES);
    assert!(ending.statistics.of("agreements without their home") > 0);
    assert_eq!(ending.report().settled.len(), 200);
}

#[test]
#[should_panic(expected = "an agreement is final that its home did not make")]
fn a_usurper_succeeds_under_earlier_rules() {
    run_with_usurper(PROOF_RULES - 1);
}

/// Runs a short job of a home that invents owners, and then an honest one, for which the run waits.
fn run_with_invented_owners(rules: u32) -> RunResult {
    let mut setting = Setting::calm(1);
    setting.behaviours[0] = NodeBehaviour::lying(LiarKind::InventedOwners);
    setting.plans.push(Plan { home: 1, at_ms: 5_000, ..setting.plans[0].clone() });
    setting.params.rules = rules;
    World::new(setting).run()
}

#[test]
fn a_receipt_with_invented_owners_is_refused() {
    assert_eq!(run_with_invented_owners(PROOF_RULES).statistics.of("forged receipts refused"), 3);
}

#[test]
#[should_panic(expected = "a forged receipt verifies")]
fn invented_owners_pass_under_earlier_rules() {
    run_with_invented_owners(PROOF_RULES - 1);
}

/// A verdict refutes the liar. The replicas with the outcome of the verdict are enough, even if
/// there is only one.
#[test]
fn a_single_liar_is_refuted_and_the_job_is_settled() {
    let mut setting = Setting::calm(3);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::WrongResult);
    setting.plans[0].tasks = 30;
    setting.params.sanctions_ms = vec![1_000];
    setting.params.heartbeat_ms = 500;
    let RunResult { receipts, statistics, .. } = World::new(setting).run();
    let report = &receipts[0].1;
    assert!(report.unsettled.is_empty(), "{:?}", report.unsettled);
    assert!(!report.refuted.is_empty());
    assert_eq!(statistics.of("wrong final tasks, K owners colluding"), 0);
    assert!(statistics.of("sanctions") > 0);
}

/// A majority decides nothing: two owners claim the same lie, and the validators confirm the third
/// replica.
#[test]
fn two_colluders_cannot_get_an_honest_node_sanctioned() {
    let (mut alone, mut refuted, mut wrong) = (0, 0, 0);
    for seed in 0..12 {
        let mut setting = Setting::calm(seed);
        setting.behaviours = vec![NodeBehaviour::HONEST; 6];
        setting.behaviours[4] = NodeBehaviour::lying(LiarKind::Colluders);
        setting.behaviours[5] = NodeBehaviour::lying(LiarKind::Colluders);
        setting.plans[0].tasks = 12;
        setting.plans[0].verification = Verification { k: 3, n: 3 };
        setting.params.sanctions_ms = vec![1_000];
        setting.params.heartbeat_ms = 500;
        let RunResult { receipts, statistics, .. } = World::new(setting).run();
        let report = &receipts[0].1;
        // The simulation checks that no honest node has a finding or a sanction.
        alone += report.settled.values().filter(|task| task.executors.len() == 1).count();
        refuted += report.refuted.values().filter(|liars| liars.len() == 2).count();
        wrong += statistics.of("wrong final tasks, K owners colluding");
        assert!(report.unsettled.is_empty(), "seed {seed}: {:?}", report.unsettled);
    }
    assert!(
        alone > 5 && refuted > 5,
        "{alone} tasks with one executor, two liars refuted in {refuted} tasks"
    );
    assert_eq!(wrong, 0);
}

/// Two of three replicas are enough for a lie if both collude. Then an audit by other owners
/// detects it.
#[test]
fn an_audit_exposes_lies_that_all_replicas_agreed_on() {
    let (mut wrong, mut found) = (0, 0);
    for seed in 0..10 {
        let mut setting = Setting::calm(seed);
        setting.behaviours = vec![NodeBehaviour::HONEST; 6];
        setting.behaviours[4] = NodeBehaviour::lying(LiarKind::Selective);
        setting.behaviours[5] = NodeBehaviour::lying(LiarKind::Selective);
        // They lie only if they are drawn together, which they know only if all replicas are drawn.
        setting.plans[0].sealed = true;
        setting.plans[0].tasks = 20;
        setting.params.sanctions_ms = vec![1_000];
        setting.params.heartbeat_ms = 500;
        setting.params.audit_per_mille = 1_000;
        setting.params.auditors = 1;
        let ending = World::new(setting).run();
        wrong += ending.statistics.of("wrong final tasks, K owners colluding");
        found += ending.statistics.of("findings: refuted by a verdict");
    }
    assert!(wrong > 0, "the colluders were never drawn together");
    assert_eq!(found, 2 * wrong, "both colluders have a finding for each lie");
}

#[test]
fn a_home_finishes_its_job_after_a_crash() {
    let mut setting = Setting::calm(4);
    setting.plans[0].tasks = 200;
    for at_ms in [1, 40, 90, 160, 250] {
        setting.behaviours[0].crash = Some((at_ms, 2_000));
        let ending = World::new(setting.clone()).run();
        assert_eq!(ending.report().settled.len(), 200, "crash after {at_ms} ms");
    }
}

#[test]
fn one_of_four_validators_may_be_offline() {
    let mut setting = Setting::calm(5);
    setting.behaviours[3].crash = Some((1, 100_000));
    setting.plans[0].tasks = 40;
    let ending = World::new(setting).run();
    assert_eq!(ending.report().settled.len(), 40);
}

#[test]
fn a_job_can_require_three_of_three_replicas() {
    let mut setting = Setting::calm(6);
    setting.plans[0].verification = Verification { k: 3, n: 3 };
    let ending = World::new(setting).run();
    assert!(ending.report().settled.values().all(|task| task.executors.len() == 3));
}

#[test]
fn a_sealed_job_is_on_the_ledger_before_its_draw() {
    let mut setting = Setting::calm(7);
    setting.plans[0].sealed = true;
    let ending = World::new(setting).run();
    assert_eq!(ending.report().settled.len(), 3);
    assert_eq!(ending.report().placement, protocol::Placement::Sealed);
}

#[test]
fn two_halves_of_the_validators_finalise_no_block_until_they_reconnect() {
    let mut setting = Setting::calm(8);
    let apart = [0, 1].into();
    setting.partitions = vec![sim::world::Partition { at_ms: 1, for_ms: 20_000, apart }];
    let ending = World::new(setting).run();
    assert_eq!(ending.report().settled.len(), 3);
    let lines = ending.trace.lines();
    let place = |words: &str| lines.iter().position(|line| line.contains(words)).unwrap();
    assert!(place("together again") < place("= block 1"), "there is no block during the partition");
}

/// A home can stall a job and prefer its friends, but no invented agreement gets on the ledger, and
/// no invented receipt verifies. The simulation checks both.
#[test]
fn invented_agreements_and_receipts_of_a_home_are_refused() {
    let homes = [
        LiarKind::TwoSets,
        LiarKind::LeakyHome,
        LiarKind::Repeater,
        LiarKind::UnfairHome,
        LiarKind::ForgedReceipt,
        LiarKind::Colluders,
    ];
    for kind in homes {
        let mut setting = Setting::calm(10);
        setting.behaviours[0] = NodeBehaviour::lying(kind);
        setting.plans[0].tasks = 20;
        let honest = Plan { home: 1, at_ms: 3_000, ..setting.plans[0].clone() };
        setting.plans.push(honest);
        setting.params.sanctions_ms = vec![1_000];
        setting.params.heartbeat_ms = 500;
        let ending = World::new(setting).run();
        assert!(ending.statistics.of("final tasks") >= 20, "{kind:?}");
        let wrong = ending.statistics.of("wrong final tasks, K owners colluding");
        assert_eq!(wrong, 0, "{kind:?}");
    }
}

#[test]
fn a_job_without_enough_honest_nodes_expires() {
    let mut setting = Setting::calm(9);
    setting.behaviours = vec![NodeBehaviour::HONEST; 7];
    for node in 4..7 {
        setting.behaviours[node] = NodeBehaviour::lying(LiarKind::Silent);
    }
    setting.plans[0].verification = Verification { k: 5, n: 5 };
    let ending = World::new(setting).run();
    let unsettled: Vec<_> = ending.report().unsettled.values().collect();
    assert!(unsettled.iter().all(|why| **why == NotAgreed::Expired), "{unsettled:?}");
}

/// Runs two jobs, between which another member settles jobs that declare a million tasks.
fn run_with_hoarder(rules: u32) -> RunResult {
    let mut setting = Setting::calm(1);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::Hoarder);
    setting.plans.push(Plan { at_ms: 5_000, ..setting.plans[0].clone() });
    setting.params.rules = rules;
    World::new(setting).run()
}

#[test]
fn declared_tasks_do_not_fill_the_state() {
    assert!(run_with_hoarder(PROOF_RULES).statistics.of("final tasks") > 6);
}

#[test]
#[should_panic(expected = "the state outgrows the chain")]
fn a_hoarder_succeeds_under_earlier_rules() {
    run_with_hoarder(PROOF_RULES - 1);
}

/// Runs a job that is drawn early and then paused, while another member changes the roster.
fn run_with_roster_churner(rules: u32) -> RunResult {
    let mut setting = Setting::calm(1);
    setting.behaviours[4] = NodeBehaviour::lying(LiarKind::RosterChurner);
    (setting.plans[0].sealed, setting.plans[0].pause_ms) = (true, Some((50, 200_000)));
    setting.params.rules = rules;
    World::new(setting).run()
}

#[test]
fn a_job_outlasts_a_thousand_changes_of_the_roster() {
    let ending = run_with_roster_churner(PROOF_RULES);
    assert!(ending.statistics.of("false filings") > 2_048);
    assert_eq!(ending.report().settled.len(), 3);
}

#[test]
#[should_panic(expected = "a beacon has lost its roster")]
fn a_roster_churner_succeeds_under_earlier_rules() {
    run_with_roster_churner(PROOF_RULES - 1);
}

/// `SIM_TASKS=1003` gives every node a task.
#[test]
fn a_thousand_machines_share_one_queue_while_some_crash_and_the_home_restarts() {
    let tasks: usize = std::env::var("SIM_TASKS").map_or(50, |text| text.parse().unwrap());
    let mut setting = Setting::calm(1);
    setting.params.rules = protocol::RULES;
    // Three of the nodes are the validators of other owners.
    setting.behaviours = vec![NodeBehaviour::HONEST; 1_003];
    for machine in setting.behaviours.iter_mut().skip(4).step_by(10) {
        machine.crash = Some((5, 60_000));
    }
    // The tasks of the crashed machines keep the job open until then.
    setting.behaviours[0].crash = Some((1_000, 500));
    setting.plans[0].tasks = tasks as u32;
    setting.plans[0].verification = Verification::SINGLE;
    let config = work::Config { node_tasks: 1, ..work::Config::default() };
    let world = World::with_cluster(setting, &config);
    let by_admission = world.node_keys();
    let ending = world.run();
    let settled = &ending.report().settled;
    assert_eq!((settled.len(), ending.statistics.of("crashes")), (tasks, 101));
    let executors: BTreeSet<_> = settled.values().map(|task| task.executors[0].0).collect();
    assert!(executors.len() >= tasks.min(1_000) * 3 / 4, "{} nodes ran tasks", executors.len());
    let mut by_key = by_admission.clone();
    by_key.sort();
    for nodes in [by_admission, by_key] {
        for (number, fifth) in nodes.chunks(nodes.len().div_ceil(5)).enumerate() {
            assert!(fifth.iter().any(|node| executors.contains(node)), "fifth {number} is idle");
        }
    }
}
