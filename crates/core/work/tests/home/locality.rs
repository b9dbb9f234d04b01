//! Tasks go to the nodes that have their inputs.

use crate::{
    outages::{prepare_for, work_for},
    worker::Behaviour::{Honest, Silent},
    world::World,
};
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{JobId, NotAgreed, TaskSpec, TaskTable};
use std::collections::BTreeMap;
use work::{Config, Input, LargeInputs};

const FIVE_HOURS_MS: u64 = 5 * 3_600_000;

fn world(node_tasks: u32) -> World {
    let mut world =
        World::scored(&[Honest; 4], &[0, 1, 2, 3], Config { node_tasks, ..Config::default() });
    world.step(Input::VerdictFuel(u64::MAX));
    world
}

/// Submits a task for each of these files.
fn submit(world: &mut World, files: &[u8]) -> JobId {
    submit_sized(world, files, 1 << 20)
}

fn submit_sized(world: &mut World, files: &[u8], size_bytes: u64) -> JobId {
    let task = |file: &u8| {
        let (name, cid) = (file.to_string(), Cid::of(Codec::Raw, &[*file]));
        let inputs = vec![protocol::Input { name: name.clone(), cid, size_bytes }];
        TaskSpec { name, inputs, stdin: None, params: Vec::new() }
    };
    let inputs =
        LargeInputs::of(&TaskTable::of(Vec::new(), files.iter().map(task).collect())).unwrap();
    let mut order = world.order(files.len() as u32, "single".parse().unwrap()).payload;
    order.expires = world.now.after_ms(2 * FIVE_HOURS_MS);
    let order = world.sign(order);
    world.step(Input::LargeInputs { job: order.payload.id(), inputs });
    world.submit_order(order)
}

/// The node that read each file.
fn sweep(world: &mut World, files: &[u8]) -> BTreeMap<u8, PublicKey> {
    let job = submit(world, files);
    world.finish(job);
    let started = world.started().into_iter().filter(|(of, ..)| *of == job);
    started.map(|(_, task, node)| (files[task.0 as usize], node)).collect()
}

fn forty_files(stride: u8) -> Vec<u8> {
    (0..40).map(|file| file * stride % 40).collect()
}

#[test]
fn a_second_sweep_in_another_order_finds_its_files_also_after_a_restart() {
    let mut world = world(10);
    world.connect_all();
    let first = sweep(&mut world, &forty_files(1));
    world.restart();
    world.connect_all();
    assert_eq!(sweep(&mut world, &forty_files(3)), first);
    for file in 0..8 {
        assert_eq!(sweep(&mut world, &[file])[&file], first[&file]);
    }
}

#[test]
fn one_node_with_all_files_does_not_leave_the_others_idle() {
    let [with_same_files, with_new_files] = [forty_files(1), (40..80).collect()].map(|files| {
        let mut world = world(32);
        sweep(&mut world, &forty_files(1));
        world.connect_all();
        sweep(&mut world, &files).values().filter(|node| **node != world.me()).count()
    });
    assert!(with_same_files >= with_new_files.max(10), "{with_same_files}, {with_new_files}");
}

#[test]
fn other_nodes_take_the_tasks_of_a_node_that_leaves() {
    let mut world = world(2);
    world.connect_all();
    let first = sweep(&mut world, &forty_files(1));
    let job = submit(&mut world, &forty_files(3));
    world.disconnect(*first.values().find(|node| **node != world.me()).unwrap());
    world.finish(job);
    assert!((0..40).all(|task| world.is_final(job, task)));
}

#[test]
fn cancelling_ends_each_task_once_although_they_started_out_of_order() {
    let mut world = world(2);
    world.connect_all();
    let first = sweep(&mut world, &forty_files(1));
    let mut files = forty_files(1);
    files.sort_by_key(|file| first[file]);
    let job = submit(&mut world, &files);
    assert!(world.work.job(&job).unwrap().started_tasks().any(|task| task.0 > 20));
    world.step(Input::Cancel { job });
    let record = world.work.job(&job).unwrap();
    assert_eq!((record.progress().unsettled, record.unsettled().len()), (40, 40));
    assert!((0..40).all(|task| world.why(job, task) == Some(NotAgreed::Cancelled)));
}

/// One node has read the forty files. The home runs no tasks.
fn world_with_one_holder() -> (World, PublicKey) {
    let mut world = world(32);
    world.step(Input::WideArea);
    world.step(Input::Cordon { node: world.me(), reason: Some("only the others".into()) });
    let holder = *world.workers.keys().find(|node| **node != world.me()).unwrap();
    world.connect(holder);
    sweep(&mut world, &forty_files(1));
    world.connect_all();
    (world, holder)
}

#[test]
fn short_tasks_stay_with_their_files_and_long_ones_move() {
    let (mut world, holder) = world_with_one_holder();
    assert!(sweep(&mut world, &forty_files(3)).values().all(|node| *node == holder));
    submit(&mut world, &forty_files(1));
    world.messages.clear();
    world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    work_for(&mut world, 15_000);
    assert!(world.work.jobs().any(|(_, record)| record.progress().running > 32));
}

#[test]
fn huge_inputs_are_handed_out_as_they_arrive_and_get_no_copies() {
    let (mut world, _) = world_with_one_holder();
    let job = submit_sized(&mut world, &forty_files(1)[..5], 10 << 30);
    let many = submit_sized(&mut world, &forty_files(1), 1 << 30);
    world.workers.values_mut().for_each(|worker| worker.behaviour = Silent);
    prepare_for(&mut world, FIVE_HOURS_MS, true);
    let starts = |job| world.started().iter().filter(|(of, ..)| *of == job).count();
    assert_eq!([job, many].map(starts), [5, 6], "at most two on each node with one core");
}
