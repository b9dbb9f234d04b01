//! The world without an end, in virtual time.

#![allow(clippy::unwrap_used)]

use identity::PublicKey;
use protocol::Cause;
use sim::{
    Random,
    world::{EndlessWorld, NodeFaults, Refused},
};
use std::collections::BTreeSet;
use work::Input;

const KILLED: NodeFaults = NodeFaults { is_killed: true, is_cut_off: false, lies: false };
const LYING: NodeFaults = NodeFaults { is_killed: false, is_cut_off: false, lies: true };

fn set(world: &mut EndlessWorld, node: usize, faults: NodeFaults) -> Result<(), Refused> {
    let node = world.polity().nodes[node].public();
    world.set_faults(&node, faults)
}

fn liars(world: &EndlessWorld) -> BTreeSet<PublicKey> {
    world.faults().filter(|(_, faults)| faults.lies).map(|(node, _)| node).collect()
}

fn found(world: &EndlessWorld) -> BTreeSet<PublicKey> {
    world.ledger().findings().iter().map(|finding| finding.node).collect()
}

/// Runs until a job that is ordered from now on has ended with all its tasks final.
fn finish_a_new_job(world: &mut EndlessWorld) {
    let since = world.now();
    for _ in 0..900 {
        world.advance(1_000);
        if world.work().finished().any(|job| job.admitted > since && job.unsettled == 0) {
            return;
        }
    }
    panic!("no job ends well with seed {}", world.seed());
}

#[test]
fn a_seed_gives_the_same_run_in_steps_of_any_size() {
    let run = |seed, step_ms| {
        let mut world = EndlessWorld::new(6, 1, seed).unwrap();
        (0..21_000 / step_ms).for_each(|_| world.advance(step_ms));
        (world.take_events(), world.ledger().tip().clone())
    };
    let first = run(1, 21_000);
    assert_eq!(first, run(1, 70));
    assert_ne!(first, run(2, 21_000));
}

#[test]
fn three_liars_of_fifty_are_barred_one_after_the_other_within_two_minutes() {
    let mut world = EndlessWorld::new(50, 3, 1).unwrap();
    assert_eq!(world.work().jobs().count(), 1);
    let (mut disputed_s, mut working) = (0, 0);
    for _ in 0..120 {
        world.advance(1_000);
        disputed_s += u32::from(world.ledger().disputes().any(ledger::DisputeRecord::is_open));
        working += world.work().nodes().filter(|node| node.load.used > 0).count();
        assert!(world.work().jobs().count() <= 2);
    }
    assert_eq!(liars(&world).len(), 3);
    assert_eq!(found(&world), liars(&world));
    let sanctions = world.ledger().sanctions();
    let barred_s: Vec<_> = sanctions
        .iter()
        .map(|s| s.finding.time.since_ms(world.polity().genesis.founded) / 1_000)
        .collect();
    assert!(matches!(barred_s[..], [15..30, 45..65, 80..100]), "{barred_s:?}");
    assert!(sanctions.iter().all(|sanction| sanction.released.is_none()));
    assert!(disputed_s >= 10, "{disputed_s}");
    assert!(working / 120 >= 15, "{}", working / 120);

    let (receipt, _) = world.receipt(&world.work().finished().next().unwrap().job).unwrap();
    let report = receipt.verify(Some(world.polity().network())).unwrap();
    assert!(!report.refuted.is_empty());
}

#[test]
fn a_node_that_is_told_to_lie_for_a_while_is_refuted_and_never_contradicts_itself() {
    for seed in 0..5 {
        let mut world = EndlessWorld::new(5, 0, seed).unwrap();
        for _ in 0..50 {
            for faults in [LYING, NodeFaults::default()] {
                set(&mut world, 4, faults).unwrap();
                world.advance(700);
            }
        }
        world.advance(20_000);
        assert_eq!(found(&world), [world.polity().nodes[4].public()].into());
        let findings = world.ledger().findings();
        assert!(findings.iter().all(|finding| matches!(finding.cause, Cause::Refuted { .. })));
    }
}

#[test]
fn the_ledger_stalls_without_a_quorum_and_resumes_afterwards() {
    let mut world = EndlessWorld::new(6, 1, 4).unwrap();
    world.advance(20_000);
    (1..=2).for_each(|node| set(&mut world, node, KILLED).unwrap());
    world.advance(100);
    let height = world.ledger().tip().height;
    // This is longer than jobs and disputes last.
    world.advance(2_400_000);
    assert_eq!(world.ledger().tip().height, height);
    set(&mut world, 1, NodeFaults::default()).unwrap();
    finish_a_new_job(&mut world);
}

#[test]
fn impossible_networks_and_faults_are_refused() {
    assert!(EndlessWorld::new(3, 0, 1).is_err());
    let refused = EndlessWorld::new(4, 2, 1).err().unwrap();
    assert!(refused.to_string().starts_with("at most 1 of 4 nodes can lie"), "{refused}");
    let mut world = EndlessWorld::new(4, 0, 1).unwrap();
    assert!(set(&mut world, 0, KILLED).is_err());
    set(&mut world, 1, LYING).unwrap();
    assert!(set(&mut world, 2, NodeFaults { is_killed: true, ..LYING }).is_err());
    assert_eq!(world.connected_nodes().count(), 4);
}

/// `ENDLESS_SEEDS` sets the number of runs.
#[test]
fn jobs_end_well_after_any_faults_and_commands() {
    let seeds = std::env::var("ENDLESS_SEEDS").map_or(4, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut random = Random::new(seed);
        let nodes = [4, 5, 7, 10][seed as usize % 4];
        let mut world = EndlessWorld::new(nodes, 1, seed).unwrap();
        for _ in 0..60 {
            disturb(&mut world, &mut random, nodes);
            let max_ms = random.choose(&[0, 30, 1_000, 3_000, 15_000]).unwrap();
            world.advance(random.between(0, max_ms));
        }
        for node in 0..nodes {
            set(&mut world, node, NodeFaults::default()).unwrap();
            let node = world.polity().nodes[node].public();
            world.submit_input(Input::Cordon { node, reason: None });
        }
        finish_a_new_job(&mut world);
    }
}

fn disturb(world: &mut EndlessWorld, random: &mut Random, nodes: usize) {
    let node = random.index(nodes);
    let jobs: Vec<_> = world.work().jobs().map(|(job, _)| *job).collect();
    match (random.below(16), random.choose(&jobs)) {
        (0, Some(job)) => world.submit_input(Input::Pause { job }),
        (1, Some(job)) => world.submit_input(Input::Resume { job }),
        (2, Some(job)) => world.submit_input(Input::Cancel { job }),
        (3, Some(job)) => drop(world.repeat_job(&job)),
        (4, _) => {
            let reason = random.chance(50).then(|| "repair".into());
            world.submit_input(Input::Cordon { node: world.polity().nodes[node].public(), reason });
        }
        _ => {
            let [is_killed, is_cut_off, lies] = [20, 20, 25].map(|percent| random.chance(percent));
            drop(set(world, node, NodeFaults { is_killed, is_cut_off, lies }));
        }
    }
}

#[test]
fn old_jobs_and_blocks_are_forgotten_and_a_node_returns_without_them() {
    let mut world = EndlessWorld::new(5, 0, 5).unwrap();
    set(&mut world, 4, KILLED).unwrap();
    let mut jobs = BTreeSet::new();
    while jobs.len() < 30 {
        world.advance(15_000);
        let live: Vec<_> = world.work().jobs().map(|(job, _)| *job).collect();
        live.iter().for_each(|job| world.submit_input(Input::Cancel { job: *job }));
        jobs.extend(live);
    }
    assert!(world.ledger().tip().height.0 > 120);
    set(&mut world, 4, LYING).unwrap();
    finish_a_new_job(&mut world);
    assert_eq!(found(&world), liars(&world));
    assert!(world.blocks().count() <= 102);
    let is_kept = |job: &&_| world.table(job).is_some() || world.receipt(job).is_some();
    assert!(jobs.iter().filter(is_kept).count() <= 12);
}
