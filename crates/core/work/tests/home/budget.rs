//! A budget stops a job, and keeps its results so far.

use crate::{worker::Behaviour::Honest, world::World};
use protocol::{NotAgreed, Scheduling, accounts::Amount};
use work::Config;

#[test]
fn a_job_ends_within_one_task_of_its_budget() {
    // At this price a replica of task n costs 1,000 + n.
    let price = Some(Amount::from_units(1_000_000_000));
    for (verification, replicas) in [("single", 1), ("2of3", 2), ("4of4", 3)] {
        for budget in [1, 5_000, 100_000] {
            for new in [World::scored, World::with] {
                let mut world = new(&[Honest; 4], &[0, 1, 2, 3], Config::default());
                world.connect_all();
                let terms = Scheduling {
                    price,
                    budget: Some(Amount::from_units(budget)),
                    ..Scheduling::default()
                };
                let job = world.submit_as(0, 300, verification, terms);
                assert!(world.started().iter().all(|(_, task, _)| task.0 == 0));
                world.finish(job);
                let is_stopped = |task| world.why(job, task) == Some(NotAgreed::OverBudget);
                assert!(world.is_final(job, 0));
                assert!((0..300).all(|task| world.is_final(job, task) || is_stopped(task)));
                let spent = world.work.job(&job).unwrap().spent().millionths() / 1_000_000;
                assert!(
                    spent.abs_diff(budget) < 1_300 * replicas,
                    "{verification}: {spent} of {budget}"
                );
            }
        }
    }
}
