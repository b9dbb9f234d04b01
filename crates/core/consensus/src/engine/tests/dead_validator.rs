//! Validators that die: the next leader takes over with little delay.

use super::world::simulate;
use crate::tests::settings;
use commonware_runtime::Clock as _;
use std::time::Duration;

#[test]
fn a_dead_leader_delays_work_by_its_timeout_and_not_by_a_heartbeat() {
    for seed in 0..4 {
        simulate(seed, |mut world| async move {
            let digest = world.validators[0].submit(0);
            world.wait_for_all(digest).await;
            world.kill(3).await;
            let mut worst = Duration::ZERO;
            for number in 1..12 {
                // The chain is idle, in any view after the last heartbeat.
                world.sleep(Duration::from_secs(47)).await;
                let start = world.context.current();
                let digest = world.validators[number as usize % 3].submit(number);
                for validator in &world.validators[..3] {
                    validator.chain.wait_for_tx(digest).await;
                }
                let took = world.context.current().duration_since(start).unwrap();
                worst = worst.max(took);
            }
            let bound = 2 * Duration::from_millis(settings(4).leader_timeout_ms);
            assert!(worst < bound, "seed {seed}: {worst:?}");
            world
        });
    }
}

#[test]
fn a_dead_validator_is_skipped_after_a_few_timeouts() {
    simulate(9, |mut world| async move {
        let digest = world.validators[0].submit(0);
        world.wait_for_all(digest).await;
        world.kill(0).await;
        let stall = Duration::from_millis(settings(4).leader_timeout_ms);
        let mut stalls = Vec::new();
        for number in 1..=60 {
            let start = world.context.current();
            let digest = world.validators[1].submit(number);
            world.validators[1].chain.wait_for_tx(digest).await;
            if world.context.current().duration_since(start).unwrap() >= stall {
                stalls.push(number);
            }
        }
        assert!(stalls.len() <= 5 && stalls.iter().all(|number| *number < 30), "{stalls:?}");
        world
    });
}

#[test]
fn a_leader_that_dies_during_its_proposal_delays_work_by_a_few_timeouts() {
    simulate(3, |mut world| async move {
        let digest = world.validators[0].submit(0);
        world.wait_for_all(digest).await;
        // Each validator dies once, so the current leader is among them. Its proposal reaches only
        // one other validator before it dies.
        for dying in 0..4 {
            world.sleep(Duration::from_secs(100)).await;
            world.link(|i, j| i != dying || j == (dying + 1) % 4).await;
            world.validators[dying].submit(10 + dying as u64);
            world.sleep(Duration::from_millis(12)).await;
            world.kill(dying).await;
            world.link(|_, _| true).await;
            let start = world.context.current();
            let digest = world.validators[(dying + 2) % 4].submit(20 + dying as u64);
            for index in (0..4).filter(|index| *index != dying) {
                world.validators[index].chain.wait_for_tx(digest).await;
            }
            let took = world.context.current().duration_since(start).unwrap();
            let bound = 6 * Duration::from_millis(settings(4).leader_timeout_ms);
            assert!(took < bound, "{dying}: {took:?}");
            world.restart(dying).await;
            world.validators[dying].chain.wait_for_tx(digest).await;
        }
        world
    });
}
