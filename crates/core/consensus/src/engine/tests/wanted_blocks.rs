//! Blocks that the ledger wants although no transaction waits.

use super::{
    test_polity::{TestPolity, others, work},
    world::{World, run_scenario, simulate},
};
use crate::tests::{settings, tx};
use std::time::Duration;

/// Prepares an idle chain whose ledgers want this many blocks after the one with transaction 1.
async fn at_rest(world: &World, blocks: u64) {
    let digest = world.validators[0].submit(0);
    world.wait_for_all(digest).await;
    // Engine time runs at full speed after the start, so that returning validators catch up.
    world.sleep(Duration::from_secs(60)).await;
    for validator in &world.validators {
        validator.chain.want_after(tx(1).digest(), blocks);
    }
}

/// Submits transaction 1 and measures the time until all running validators have `blocks` more
/// blocks.
async fn ordered(world: &World, living: &[usize], blocks: u64) -> (u64, Duration) {
    let digest = world.validators[living[0]].submit(1);
    let height = world.validators[living[0]].chain.wait_for_tx(digest).await + blocks;
    let took = world.time(async {
        for index in living {
            world.validators[*index].chain.reaches(height).await;
        }
    });
    (height, took.await)
}

fn leader_timeout() -> Duration {
    Duration::from_millis(settings(4).leader_timeout_ms)
}

#[test]
fn a_wanted_block_is_made_at_once_and_then_the_chain_is_idle() {
    for seed in 0..6 {
        simulate(seed, |world| async move {
            at_rest(&world, 1).await;
            let (height, took) = ordered(&world, &[0, 1, 2, 3], 1).await;
            assert!(took < leader_timeout(), "seed {seed}: {took:?}");
            world.sleep(Duration::from_secs(40)).await;
            assert_eq!(world.heights(), [height; 4], "seed {seed}");
            world
        });
    }
}

#[test]
fn exactly_the_wanted_number_of_blocks_is_made() {
    simulate(3, |world| async move {
        at_rest(&world, 7).await;
        let (height, took) = ordered(&world, &[0, 1, 2, 3], 7).await;
        assert!(took < 4 * leader_timeout(), "{took:?}");
        world.sleep(Duration::from_secs(40)).await;
        assert_eq!(world.heights(), [height; 4]);
        let blocks = world.validators[0].chain.blocks();
        assert!(blocks[height as usize - 7..].iter().all(|entry| entry.block.txs.is_empty()));
        world
    });
}

#[test]
fn a_dead_leader_delays_a_wanted_block_by_its_timeout_and_not_by_a_heartbeat() {
    for seed in 0..4 {
        simulate(seed, |mut world| async move {
            at_rest(&world, 5).await;
            world.kill(2).await;
            let (_, took) = ordered(&world, &[0, 1, 3], 5).await;
            assert!(took < 5 * leader_timeout(), "seed {seed}: {took:?}");
            world
        });
    }
}

#[test]
fn a_block_that_is_wanted_at_a_start_is_made() {
    simulate(4, |mut world| async move {
        at_rest(&world, 40).await;
        for index in 0..4 {
            world.kill(index).await;
        }
        let before = world.heights().into_iter().max().unwrap();
        for validator in &world.validators {
            validator.chain.want_up_to(before + 40);
        }
        for index in 0..4 {
            world.restart(index).await;
        }
        let took = world.time(async {
            for validator in &world.validators {
                validator.chain.reaches(before + 40).await;
            }
        });
        // Engine time runs at full speed for a while after a start; heartbeats would still be
        // slower.
        let took = took.await;
        assert!(took < 10 * leader_timeout(), "{took:?}");
        world.sleep(Duration::from_secs(40)).await;
        assert!(world.heights().iter().all(|height| *height < before + 60));
        world
    });
}

#[test]
fn a_sealed_order_gets_its_beacon_at_once_and_then_the_chain_is_idle() {
    for seed in 0..4 {
        let polity = TestPolity::found(4);
        run_scenario(seed, polity.honest(), |world| async move {
            work(&world, &polity, &others(&[]), 0..1).await;
            world.sleep(Duration::from_secs(60)).await;
            let order = world.validators[seed as usize].submit_tx(polity.sealed_order(1));
            let height = world.validators[0].chain.wait_for_tx(order).await;
            let took = world.time(async {
                for validator in &world.validators {
                    validator.chain.reaches(height + 1).await;
                }
            });
            let took = took.await;
            assert!(took < leader_timeout(), "seed {seed}: {took:?}");
            world.sleep(Duration::from_secs(40)).await;
            assert_eq!(world.heights(), [height + 1; 4], "seed {seed}");
            world
        });
    }
}
