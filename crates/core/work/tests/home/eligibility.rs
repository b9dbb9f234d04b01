//! Eligibility of nodes: requirements, cordons, windows and reservations.

use crate::{worker::Behaviour::Honest, world::World};
use identity::PublicKey;
use protocol::Ineligible;
use protocol::{
    Class, JobId, NodeRequirements, Profile, Scheduling, Speed, TaskIndex, Time, draw::SkipReason,
};
use std::collections::{BTreeMap, BTreeSet};
use work::{Config, Input, Reservation, Window};

fn profile(cores: u16) -> Profile {
    let speed = Speed { mflops: 1, memory_mib_s: 1, disk_mib_s: 1, fuel_ms: 1_000 };
    Profile {
        labels: BTreeMap::from([("zone".into(), "north".into())]),
        arch: "x86_64".into(),
        cores,
        memory_bytes: 2 << 30,
        disk_bytes: 10 << 30,
        speed: Some(speed),
        ..Profile::default()
    }
}

fn send_profile(world: &mut World, node: PublicKey, profile: Profile, rtt_ms: u32) {
    let profile = Box::new(profile);
    world.step(Input::Profile { node, profile, rtt_ms: Some(rtt_ms) });
}

fn start() -> (World, Vec<PublicKey>) {
    let mut world = World::scored(&[Honest; 4], &[0, 1, 2, 3], Config::default());
    world.connect_all();
    let others = world.workers.keys().copied().filter(|node| *node != world.me()).collect();
    (world, others)
}

fn submit(world: &mut World, needs: NodeRequirements) -> JobId {
    world.submit_as(0, 1, "single", Scheduling { needs, ..Scheduling::default() })
}

fn why(world: &World, job: JobId, node: &PublicKey) -> Option<Ineligible> {
    let view = world.work.placement(&job, TaskIndex(0)).unwrap();
    view.passed.into_iter().find(|(other, _)| other == node).map(|(_, why)| why)
}

#[test]
fn a_job_waits_for_an_eligible_node_and_says_why_others_are_not() {
    let (mut world, others) = start();
    send_profile(&mut world, others[0], profile(4), 5);
    let all = [
        (
            NodeRequirements { arch: Some("riscv64".into()), ..NodeRequirements::default() },
            Ineligible::Arch,
        ),
        (NodeRequirements { cpus: 5, ..NodeRequirements::default() }, Ineligible::Cpus),
        (NodeRequirements { gpus: 1, ..NodeRequirements::default() }, Ineligible::Gpus),
        (
            NodeRequirements { disk_bytes: 11 << 30, ..NodeRequirements::default() },
            Ineligible::Disk,
        ),
        (
            NodeRequirements {
                near_ms: Some(4),
                nodes: BTreeSet::from([others[0]]),
                ..NodeRequirements::default()
            },
            Ineligible::Far,
        ),
        (
            NodeRequirements {
                labels: BTreeMap::from([("zone".into(), "south".into())]),
                ..NodeRequirements::default()
            },
            Ineligible::Label { name: "zone".into() },
        ),
        (
            NodeRequirements { class: Class::Internal, ..NodeRequirements::default() },
            Ineligible::Class,
        ),
    ];
    for (needs, lacks) in all {
        let job = submit(&mut world, needs.clone());
        assert_eq!(why(&world, job, &others[0]), Some(lacks), "{needs:?}");
        if needs.class == Class::Public && needs.near_ms.is_none() {
            let unknown = Some(Ineligible::Unknown);
            assert_eq!(why(&world, job, &others[1]), unknown, "{needs:?}");
        }
    }
    let labels = BTreeMap::from([("zone".into(), "east".into())]);
    let job = submit(
        &mut world,
        NodeRequirements { labels: labels.clone(), ..NodeRequirements::default() },
    );
    world.deliver_all();
    assert_eq!(world.work.job(&job).unwrap().progress().waiting, 1);
    send_profile(&mut world, others[2], Profile { labels, ..profile(1) }, 5);
    assert_eq!(world.started().last().unwrap().2, others[2], "the task is assigned at once");
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn a_job_runs_only_on_the_owners_and_nodes_that_it_names() {
    let (mut world, others) = start();
    let owner = world.ledger.roster.node(&others[1]).unwrap().owner;
    let needs = NodeRequirements { owners: BTreeSet::from([owner]), ..NodeRequirements::default() };
    let job = submit(&mut world, needs);
    assert_eq!(world.started().last().unwrap(), &(job, TaskIndex(0), others[1]));
    assert_eq!(why(&world, job, &others[0]), Some(Ineligible::Owner));
    let job = submit(
        &mut world,
        NodeRequirements { nodes: BTreeSet::from([others[2]]), ..NodeRequirements::default() },
    );
    assert_eq!(world.started().last().unwrap(), &(job, TaskIndex(0), others[2]));
    // Internal data may go to the submitter's own nodes and to those of a named owner.
    let class = Class::Internal;
    let needs =
        NodeRequirements { owners: BTreeSet::from([owner]), class, ..NodeRequirements::default() };
    let job = submit(&mut world, needs);
    let view = world.work.placement(&job, TaskIndex(0)).unwrap();
    let fit: BTreeSet<_> = view.nodes.iter().map(|scored| scored.node).collect();
    assert_eq!(fit, BTreeSet::from([world.me(), others[1]]));
    let job = submit(
        &mut world,
        NodeRequirements { class: Class::Restricted, ..NodeRequirements::default() },
    );
    assert_eq!(world.work.job(&job).unwrap().progress().waiting, 1, "no node has the label yet");
    let labels = BTreeMap::from([("restricted".into(), "yes".into())]);
    let me = world.me();
    send_profile(&mut world, me, Profile { labels, ..profile(1) }, 0);
    assert_eq!(world.started().last().unwrap(), &(job, TaskIndex(0), me));
}

#[test]
fn data_of_a_class_does_not_go_to_owners_whom_the_submitter_invited() {
    for class in [Class::Internal, Class::Restricted] {
        let (mut world, others) = start();
        world.step(Input::StrictClasses);
        let (me, mut roster) = (world.me(), world.ledger.roster.clone());
        let sponsor = roster.node(&me).map(|node| node.owner);
        for node in &others {
            let owner = roster.node(node).unwrap().owner;
            let record = roster.owner(&owner).unwrap().clone();
            roster.set_owner(owner, protocol::OwnerRecord { sponsor, ..record });
        }
        world.ledger.roster = roster.clone();
        world.step(Input::Roster { height: world.ledger.height, roster });
        for node in others.into_iter().chain([me]) {
            let labels = BTreeMap::from([("restricted".into(), "yes".into())]);
            send_profile(&mut world, node, Profile { labels, ..profile(1) }, 0);
        }
        let needs = NodeRequirements { class, ..NodeRequirements::default() };
        let job = world.submit_as(0, 12, "single", Scheduling { needs, ..Scheduling::default() });
        world.finish(job);
        assert!((0..12).all(|task| world.is_final(job, task)), "{class}");
        assert!(world.started().iter().all(|(.., node)| *node == me), "{class}");
    }
}

#[test]
fn a_cordoned_node_finishes_its_tasks_and_gets_no_new_ones() {
    let (mut world, others) = start();
    let only =
        |node| NodeRequirements { nodes: BTreeSet::from([node]), ..NodeRequirements::default() };
    let running = submit(&mut world, only(others[0]));
    world.step(Input::Cordon { node: others[0], reason: Some("a fan".into()) });
    let waiting = submit(&mut world, only(others[0]));
    let cordoned = Some(Ineligible::Cordoned { reason: "a fan".into() });
    assert_eq!(why(&world, waiting, &others[0]), cordoned);
    assert_eq!(world.work.node(&others[0]).unwrap().load.cordon.as_deref(), Some("a fan"));
    world.finish(running);
    assert!(world.is_final(running, 0));
    assert_eq!(world.work.job(&waiting).unwrap().progress().waiting, 1);
    world.restart();
    world.connect_all();
    assert_eq!(
        world.work.job(&waiting).unwrap().progress().waiting,
        1,
        "the cordon survives a restart"
    );
    world.step(Input::Cordon { node: others[0], reason: None });
    world.finish(waiting);
    assert!(world.is_final(waiting, 0));
}

#[test]
fn drawn_replicas_do_not_wait_for_a_node_that_is_cordoned() {
    let config = Config { node_tasks: 1, ..Config::default() };
    let mut world = World::with(&[Honest; 4], &[0, 1, 2, 3], config);
    world.connect_all();
    let job = world.submit(12, "2of3");
    let node = *world.workers.keys().find(|node| **node != world.me()).unwrap();
    world.step(Input::Cordon { node, reason: Some("away".into()) });
    world.finish(job);
    assert!((0..12).all(|task| world.is_final(job, task)));
    let given = world.started().iter().filter(|(_, _, other)| *other == node).count();
    assert!(given <= 1, "{given}");
    let parts = world.included(job);
    let skips = parts.iter().flat_map(|part| &part.agreements.tasks).flat_map(|t| &t.skipped);
    assert!(skips.into_iter().any(|skip| skip.node == node && skip.reason == SkipReason::Unfit));
}

#[test]
fn no_task_starts_that_would_run_into_a_maintenance_window() {
    let (mut world, others) = start();
    let (node, now) = (others[0], world.now);
    let window = Window { from: now.after_ms(2_000), until: now.after_ms(60_000) };
    let past = Window { from: Time(1), until: Time(2) };
    world.step(Input::Windows { node, windows: vec![window, past] });
    assert_eq!(world.work.node(&node).unwrap().load.windows, [(window.from, window.until)]);
    let needs = NodeRequirements { nodes: BTreeSet::from([node]), ..NodeRequirements::default() };
    let job = submit(&mut world, needs);
    assert_eq!(why(&world, job, &node), Some(Ineligible::Window), "the task may take 5 s");
    world.deliver_all();
    world.tick_until(now.after_ms(30_000));
    assert_eq!(world.work.job(&job).unwrap().progress().waiting, 1);
    world.tick_until(now.after_ms(60_000));
    world.finish(job);
    assert!(world.is_final(job, 0));
}

#[test]
fn reserved_resources_are_exclusive_while_a_replica_runs() {
    let (mut world, others) = start();
    send_profile(&mut world, others[0], profile(4), 1);
    send_profile(&mut world, others[1], profile(2), 1);
    let terms = Scheduling {
        needs: NodeRequirements { cpus: 2, ..NodeRequirements::default() },
        ..Scheduling::default()
    };
    let job = world.submit_as(0, 20, "single", terms);
    let held = |world: &World, node: &PublicKey| world.work.node(node).unwrap().cpus_taken;
    assert_eq!((held(&world, &others[0]), held(&world, &others[1])), (4, 2));
    assert_eq!(world.started().len(), 3, "2 GiB are four times the memory of one, cores are less");
    assert_eq!(why(&world, job, &others[0]), Some(Ineligible::Busy));
    // Jobs that reserve nothing share the slots.
    let needs =
        NodeRequirements { nodes: BTreeSet::from([others[0]]), ..NodeRequirements::default() };
    submit(&mut world, needs);
    assert_eq!(world.started().len(), 4);
    world.finish(job);
    assert!((0..20).all(|task| world.is_final(job, task)));
    assert_eq!((held(&world, &others[0]), held(&world, &others[1])), (0, 0));
}

#[test]
fn a_reservation_keeps_capacity_for_its_submitter_until_it_ends() {
    let (mut world, others) = start();
    let node = others[0];
    send_profile(&mut world, node, profile(4), 1);
    let submitter = crate::world::key(1, 1).public();
    let reservation = Reservation {
        submitter,
        cpus: 3,
        memory_bytes: 1 << 30,
        gpus: 0,
        nodes: BTreeSet::from([node]),
        from: world.now,
        until: world.now.after_ms(60_000),
    };
    assert_eq!(reservation.check(world.now), Ok(()));
    assert!(reservation.check(reservation.until).is_err());
    let until = reservation.until;
    world.step(Input::Reserve { id: "for the talk".into(), reservation: Some(reservation) });
    assert_eq!(world.work.reservations().count(), 1);
    let needs = |cpus| NodeRequirements {
        cpus,
        nodes: BTreeSet::from([node]),
        ..NodeRequirements::default()
    };
    let two = submit(&mut world, needs(2));
    assert_eq!(why(&world, two, &node), Some(Ineligible::Busy), "one core is left");
    let one = submit(&mut world, needs(1));
    assert_eq!(world.started().last().unwrap().0, one);
    // Jobs that reserve nothing have a quarter of the slots.
    let terms = Scheduling { needs: needs(0), ..Scheduling::default() };
    let many = world.submit_as(0, 40, "single", terms.clone());
    assert_eq!(world.work.job(&many).unwrap().progress().running, 7);
    let own = Scheduling { needs: needs(3), ..Scheduling::default() };
    let own = world.submit_as(1, 1, "single", own);
    assert_eq!(world.started().last().unwrap().0, own, "the submitter can use its reservation");
    world.restart();
    world.connect_all();
    world.deliver_all();
    assert_eq!(world.work.job(&two).unwrap().progress().waiting, 1);
    world.tick_until(until);
    assert_eq!(world.work.reservations().count(), 0);
    for job in [two, one, many, own] {
        world.finish(job);
        assert!(world.is_final(job, 0));
    }
}

#[test]
fn a_reservation_stays_if_its_replacement_is_refused() {
    let (mut world, others) = start();
    let valid = Reservation {
        submitter: crate::world::key(1, 1).public(),
        cpus: 3,
        memory_bytes: 0,
        gpus: 0,
        nodes: BTreeSet::from([others[0]]),
        from: world.now,
        until: world.now.after_ms(60_000),
    };
    let ended = Reservation { until: world.now, ..valid.clone() };
    let reserve = |world: &mut World, reservation: &Reservation| {
        let reservation = Some(reservation.clone());
        world.step(Input::Reserve { id: "for the talk".into(), reservation });
        world.work.reservations().next().map(|(_, kept)| kept.clone())
    };
    assert_eq!(reserve(&mut world, &valid), Some(valid.clone()));
    assert_eq!(reserve(&mut world, &ended), None, "as members of earlier versions compute it");
    assert_eq!(reserve(&mut world, &valid), Some(valid.clone()));
    world.step(Input::Heartbeat { node: world.me(), replicas: Vec::new() });
    assert_eq!(reserve(&mut world, &ended), Some(valid));
}
