//! Validators that return after a crash, or after a long absence.

use super::world::{Scenario, World, run_scenario, simulate};
use crate::{Config, Stage};
use commonware_runtime::Clock as _;
use protocol::Height;
use std::time::Duration;

#[test]
fn validators_killed_at_any_time_continue_with_one_chain() {
    for seed in 0..6 {
        simulate(seed, |mut world| async move {
            for round in 0..4_u64 {
                let digest = world.validators[0].submit(round * 10);
                world.wait_for_all(digest).await;
                for index in 0..4 {
                    world.validators[index].submit(round * 10 + 1 + index as u64);
                }
                // A random moment between proposal, votes and finality.
                world.sleep(Duration::from_millis(7 + 9 * round + seed)).await;
                for index in 0..4 {
                    world.kill(index).await;
                }
                world.assert_one_chain();
                for index in 0..4 {
                    world.restart(index).await;
                }
            }
            let digest = world.validators[1].submit(1_000);
            world.wait_for_all(digest).await;
            world
        });
    }
}

#[test]
fn a_returning_validator_catches_up_with_an_idle_chain() {
    simulate(5, |mut world| async move {
        world.kill(2).await;
        for number in 0..30 {
            let digest = world.validators[0].submit(number);
            for index in [0, 1, 3] {
                world.validators[index].chain.wait_for_tx(digest).await;
            }
        }
        world.sleep(Duration::from_secs(300)).await;
        let height = world.heights()[0];
        let start = world.context.current();
        world.restart(2).await;
        world.validators[2].chain.reaches(height).await;
        let took = world.context.current().duration_since(start).unwrap();
        assert!(took < Duration::from_secs(10), "{took:?}");
        world
    });
}

/// Validators that keep as few blocks for others as possible.
fn minimal_retention() -> Scenario {
    Scenario { config: Config { retain_blocks: 1, ..Config::default() }, ..Scenario::plain(4) }
}

/// Makes this many blocks without this validator: more than those of [`minimal_retention`] keep.
async fn advance_without(world: &World, index: usize, blocks: u64) {
    let height = world.heights().into_iter().max().unwrap() + blocks;
    let others = || world.validators.iter().enumerate().filter(|(other, _)| *other != index);
    others().for_each(|(_, validator)| validator.chain.want_up_to(height));
    // The first block needs a transaction.
    world.validators[(index + 1) % 4].submit(1_000_000 + height);
    for (_, validator) in others() {
        validator.chain.reaches(height).await;
    }
}

/// Copies the blocks of another ledger, as a node does from its peers.
fn copy_ledger(world: &World, from: usize, to: usize) {
    let own = &world.validators[to].chain;
    own.copy(&world.validators[from].chain.blocks()[own.height() as usize..]);
}

#[test]
fn a_validator_continues_from_blocks_that_it_got_elsewhere() {
    simulate(6, |mut world| async move {
        world.kill(1).await;
        advance_without(&world, 1, 30).await;
        copy_ledger(&world, 0, 1);
        world.restart(1).await;
        let height = world.advance(1, 20);
        let digest = world.validators[1].submit(100);
        world.wait_for_all(digest).await;
        let delivered = world.validators[1].chain.delivered();
        assert!(delivered.contains(&height), "{delivered:?}");
        assert!(!delivered.contains(&(height - 1)), "{delivered:?}");
        world
    });
}

#[test]
fn a_validator_behind_all_retained_blocks_waits_for_its_ledger() {
    run_scenario(7, minimal_retention(), |mut world| async move {
        let digest = world.validators[0].submit(0);
        world.wait_for_all(digest).await;
        world.kill(1).await;
        advance_without(&world, 1, 100).await;
        let left = world.validators[1].chain.height();

        world.restart(1).await;
        world.validators[0].submit(1);
        let mut progress = world.validators[1].progress.clone();
        // The validator knows how far it is behind, and gets no blocks.
        progress.wait_for(|progress| progress.tip.0 > left + 100).await.unwrap();
        world.sleep(Duration::from_secs(3)).await;
        assert_eq!((progress.borrow().applied.0, world.validators[1].chain.height()), (left, left));

        copy_ledger(&world, 0, 1);
        let head = world.validators[1].chain.height();
        world.advance(1, head - 10);
        let digest = world.validators[1].submit(2);
        world.wait_for_all(digest).await;
        // The validator votes: without it, three of four would have no quorum.
        world.kill(3).await;
        let digest = world.validators[0].submit(3);
        for index in 0..3 {
            world.validators[index].chain.wait_for_tx(digest).await;
        }
        world
    });
}

#[test]
fn successive_floors_wait_for_a_slow_ledger() {
    simulate(8, |mut world| async move {
        world.kill(1).await;
        advance_without(&world, 1, 120).await;
        copy_ledger(&world, 0, 1);
        world.restart(1).await;
        world.validators[1].chain.pause(true);
        for height in [20, 50, 80] {
            world.advance(1, height);
            // The engine delivers the next blocks, as many as may be unconfirmed.
            world.sleep(Duration::from_secs(5)).await;
        }
        world.validators[1].chain.pause(false);
        let digest = world.validators[1].submit(100);
        world.wait_for_all(digest).await;
        world
    });
}

#[test]
fn a_lost_ledger_is_restored_from_the_engines_blocks() {
    simulate(9, |mut world| async move {
        advance_without(&world, 3, 50).await;
        let digest = world.validators[3].submit(1);
        world.wait_for_all(digest).await;
        // All at once, so that no other ledger has the lost blocks.
        for index in 0..4 {
            world.kill_and_lose_ledger(index).await;
        }
        for index in 0..4 {
            world.restart(index).await;
        }
        world.wait_for_all(digest).await;
        let digest = world.validators[2].submit(2);
        world.wait_for_all(digest).await;
        world
    });
}

#[test]
fn a_validator_does_not_vote_before_its_ledger_is_complete() {
    run_scenario(10, minimal_retention(), |mut world| async move {
        advance_without(&world, 3, 100).await;
        let digest = world.validators[3].submit(1);
        world.wait_for_all(digest).await;
        world.kill_and_lose_ledger(2).await;
        world.restart(2).await;
        let mut progress = world.validators[2].progress.clone();
        let lacking = Stage::Lacking(Height(1));
        progress.wait_for(|progress| progress.stage == lacking).await.unwrap();
        // The other validators continue meanwhile.
        let digest = world.validators[0].submit(2);
        for index in [0, 1, 3] {
            world.validators[index].chain.wait_for_tx(digest).await;
        }
        assert_eq!(progress.borrow().stage, lacking);

        copy_ledger(&world, 0, 2);
        progress.wait_for(|progress| progress.stage == Stage::Voting).await.unwrap();
        world.kill(3).await;
        let digest = world.validators[2].submit(3);
        for index in 0..3 {
            world.validators[index].chain.wait_for_tx(digest).await;
        }
        world
    });
}
