//! Blocks are made at once when there is work, and otherwise once for each heartbeat.

use super::world::simulate;
use crate::tests::tx;
use std::time::Duration;

#[test]
fn an_idle_chain_makes_one_block_per_heartbeat() {
    simulate(1, |world| async move {
        let digest = world.validators[2].submit(1);
        world.wait_for_all(digest).await;
        // Engine time runs at full speed after the start, so that returning validators catch up.
        world.sleep(Duration::from_secs(60)).await;
        let before = world.heights()[0];
        world.sleep(Duration::from_secs(3_600)).await;
        let made = world.heights()[0] - before;
        assert!((55..=65).contains(&made), "{made} blocks in 60 heartbeats");
        world
    });
}

#[test]
fn a_flapping_connection_does_not_keep_an_idle_chain_busy() {
    simulate(2, |world| async move {
        let digest = world.validators[0].submit(1);
        world.wait_for_all(digest).await;
        world.sleep(Duration::from_secs(60)).await;
        let before = world.heights()[0];
        for _ in 0..600 {
            for validator in &world.validators {
                validator.connections.send_modify(|count| *count += 1);
            }
            world.sleep(Duration::from_secs(1)).await;
        }
        let made = world.heights()[0] - before;
        assert!(made < 300, "{made} blocks in ten minutes");
        world
    });
}

#[test]
fn a_burst_of_small_transactions_is_divided_among_blocks() {
    simulate(3, |world| async move {
        // Gossip arrives in parts, so each possible leader gets the whole burst directly.
        for tx in (0..1_100).map(tx) {
            for validator in &world.validators {
                validator.submit_tx(tx.clone());
            }
        }
        world.wait_for_all(tx(1_099).digest()).await;
        let blocks = world.validators[0].chain.blocks();
        let sizes: Vec<_> = blocks.iter().map(|entry| entry.block.txs.len()).collect();
        assert_eq!(sizes.iter().max(), Some(&1_024), "{sizes:?}");
        world
    });
}
