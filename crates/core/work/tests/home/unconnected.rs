//! Placement among nodes that the home must dial first.

use crate::{worker::Behaviour::Honest, world::World};
use protocol::{JobEvent, NodeRequirements, Profile, Scheduling, draw::SkipReason};
use std::collections::{BTreeMap, BTreeSet};
use work::{Config, Input};

fn unconnected(nodes: u8) -> World {
    let owners: Vec<u8> = (0..nodes).collect();
    let mut world = World::scored(&vec![Honest; owners.len()], &owners, Config::default());
    world.step(Input::Unconnected(world.workers.keys().copied().collect()));
    world
}

#[test]
fn a_small_job_dials_the_drawn_node_and_skips_it_only_if_that_fails() {
    let mut world = unconnected(100);
    assert!(world.work.nodes_to_dial().is_empty());
    let job = world.submit(1, "2of3");
    let mut drawn = world.candidate_order(job, 0);
    drawn.retain(|node| *node != world.me());
    world.restart();
    assert_eq!(world.work.nodes_to_dial(), [drawn[0]].into());
    world.step(Input::Gone(drawn[0]));
    assert_eq!(world.work.nodes_to_dial(), [drawn[1]].into());
    world.connect(drawn[1]);
    world.finish(job);
    let skips = world.events.iter().filter_map(|(_, event)| match event {
        JobEvent::Skipped { node, reason, .. } => Some((*node, *reason)),
        _ => None,
    });
    assert_eq!(skips.collect::<Vec<_>>(), [(drawn[0], SkipReason::Offline)]);
    assert!(world.settled(job, 0).executors.contains(&drawn[1]));
}

#[test]
fn first_replicas_spread_over_unconnected_nodes() {
    let mut world = unconnected(30);
    world.submit(10, "single");
    let wanted = world.work.nodes_to_dial();
    assert_eq!(wanted.len(), 9);
    wanted.into_iter().for_each(|node| world.connect(node));
    let nodes: BTreeSet<_> = world.started().into_iter().map(|(.., node)| node).collect();
    assert_eq!(nodes.len(), 10);
}

#[test]
fn connected_nodes_take_all_tasks_once_every_dial_has_failed() {
    let mut world = unconnected(3);
    world.submit(10, "single");
    world.work.nodes_to_dial().into_iter().for_each(|node| world.step(Input::Gone(node)));
    assert_eq!(world.started().len(), 10);
}

#[test]
fn nodes_are_dialled_until_enough_have_the_label() {
    let mut world = unconnected(40);
    let others = world.workers.keys().copied().filter(|node| *node != world.me());
    let labelled: BTreeSet<_> = others.step_by(25).collect();
    let labels = BTreeMap::from([("zone".to_string(), "north".to_string())]);
    let needs = NodeRequirements { labels: labels.clone(), ..NodeRequirements::default() };
    let job = world.submit_as(0, 1, "2of2", Scheduling { needs, ..Scheduling::default() });
    while let Some(node) = world.work.nodes_to_dial().pop_first() {
        let labels = if labelled.contains(&node) { labels.clone() } else { BTreeMap::new() };
        let profile = Box::new(Profile { labels, ..Profile::default() });
        world.step(Input::Profile { node, profile, rtt_ms: Some(1) });
        world.connect(node);
    }
    world.finish(job);
    let nodes: BTreeSet<_> = world.started().into_iter().map(|(.., node)| node).collect();
    assert_eq!(nodes, labelled);
}
