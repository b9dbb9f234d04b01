//! Tasks in segments: the home goes on from each final checkpoint, within the bounds of the order.

use crate::{
    worker::{Behaviour::Saving, outcome_of},
    world::{LIFETIME_MS, NETWORK, World, key},
};
use objects::{Cid, Codec};
use protocol::{Addition, Checkpoints, JobEvent, JobId, NotAgreed, Scheduling, TaskIndex};
use work::Input;

fn start(below: u32, is_new: bool, tasks: u32, checkpoints: Checkpoints) -> (World, JobId) {
    let mut world = World::new(&[Saving { below, is_new }; 3]);
    world.connect_all();
    let terms = Scheduling { checkpoints: Some(checkpoints), ..Scheduling::default() };
    let job = world.submit_as(0, tasks, "2of3", terms);
    (world, job)
}

/// Runs until a checkpoint waits, and returns what the node would answer; `None` at the job's end.
fn next_segment(world: &mut World, job: JobId) -> Option<Input> {
    world.deliver_all();
    world.tick_until(world.now.after_ms(2_000));
    let record = world.work.job(&job).unwrap();
    let previous = record.waiting_checkpoints().next()?.task;
    let added = (TaskIndex(record.task_count()), Cid::of(Codec::DagCbor, b"segment"));
    let addition = Addition::signed(job, added, NETWORK, &key(2, 0));
    Some(Input::NextSegment { job, previous, next: Some((addition, 100)) })
}

/// What a client hears of a task.
fn story(world: &World, of: u32) -> String {
    let word = |(_, event): &(JobId, JobEvent)| match event {
        JobEvent::Checkpoint { segment, outcome } if outcome.task.0 == of => {
            Some(segment.to_string())
        }
        JobEvent::Agreed { outcome, .. } if outcome.task.0 == of => Some("agreed".into()),
        JobEvent::Final { tasks, .. } if tasks.contains(&TaskIndex(of)) => Some("final".into()),
        JobEvent::Unsettled { task, why: NotAgreed::Unfinished } if task.0 == of => {
            Some("unfinished".into())
        }
        _ => None,
    };
    world.events.iter().filter_map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_task_has_its_own_chain_through_restarts_and_repeated_inputs() {
    let (mut world, job) = start(5, true, 2, Checkpoints::new(9, None));
    while let Some(next) = next_segment(&mut world, job) {
        world.restart();
        world.connect_all();
        world.step(next.clone());
        world.step(next);
    }
    world.check_end(job);
    assert_eq!([0, 1].map(|task| story(&world, task)), ["1 2 3 agreed final", "1 2 agreed final"]);
    let record = world.work.job(&job).unwrap();
    assert_eq!((record.task_count(), record.task_progress().settled), (7, 2));
}

#[test]
fn a_chain_stops_at_its_bounds_and_when_its_state_stays_the_same() {
    for (is_new, checkpoints, expected) in [
        (true, Checkpoints::new(3, None), "1 2 3 unfinished"),
        (true, Checkpoints::new(9, Some(30)), "1 2 3 4 unfinished"),
        (false, Checkpoints::new(9, None), "1 2 unfinished"),
    ] {
        let (mut world, job) = start(99, is_new, 1, checkpoints);
        while let Some(next) = next_segment(&mut world, job) {
            world.step(next);
        }
        world.check_end(job);
        assert_eq!(story(&world, 0), expected);
    }
}

#[test]
fn a_waiting_checkpoint_ends_with_its_job() {
    for is_cancelled in [true, false] {
        let (mut world, job) = start(99, true, 1, Checkpoints::new(9, None));
        let late = next_segment(&mut world, job).unwrap();
        assert_eq!(world.finished, []);
        if is_cancelled {
            world.step(Input::Cancel { job });
        } else {
            world.tick_until(world.now.after_ms(LIFETIME_MS));
        }
        world.step(late);
        world.finish(job);
        assert_eq!(story(&world, 0), "1 unfinished");
    }
}

#[test]
fn a_verdict_against_a_final_segment_ends_its_task() {
    for third_segment in ["due", "queued", "running"] {
        let (mut world, job) = start(2, true, 1, Checkpoints::new(9, None));
        let second = next_segment(&mut world, job).unwrap();
        let task = TaskIndex(0);
        let claimed = world.work.job(&job).unwrap().checkpoint(task).unwrap().digest();
        world.step(Input::Ruled { job, task, outcome: Some(claimed) });
        world.step(second);
        let third = next_segment(&mut world, job).expect("a confirmed task goes on");
        if third_segment == "queued" {
            world.step(Input::Pause { job });
        }
        if third_segment != "due" {
            world.step(third.clone());
        }
        let task = TaskIndex(1);
        let id = world.work.job(&job).unwrap().statement_id(task);
        let found = outcome_of(id, task, 0).digest();
        world.step(Input::Ruled { job: id, task, outcome: Some(found) });
        assert!(!world.work.refutes_chain(id, task, found), "the node reports it once");
        world.step(third);
        world.step(Input::Resume { job });
        world.finish(job);
        assert_eq!(story(&world, 0), "1 2 unfinished", "{third_segment}");
    }
}

#[test]
fn a_lost_state_ends_only_its_own_task() {
    let (mut world, job) = start(2, true, 2, Checkpoints::new(9, None));
    next_segment(&mut world, job).unwrap();
    world.step(Input::NextSegment { job, previous: TaskIndex(0), next: None });
    while let Some(next) = next_segment(&mut world, job) {
        world.step(next);
    }
    world.check_end(job);
    assert_eq!([0, 1].map(|task| story(&world, task)), ["1 unfinished", "1 agreed final"]);
}
