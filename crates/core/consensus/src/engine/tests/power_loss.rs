//! All validators lose power at once: any part of the engine's unsynced writes may survive.

use super::{
    evidence_check::contradictions,
    world::{Scenario, config, run_until_power_loss},
};
use crate::{
    convert::Key,
    tests::{Chain, keys},
};
use bytes::Bytes;
use commonware_runtime::deterministic::{FaultConfig, PartialWriteMode, Runner, WriteConfig};
use commonware_utils::probability;
use identity::PublicKey;
use std::{cell::RefCell, collections::BTreeMap, sync::Arc, time::Duration};

const RUNS: u64 = 5;

/// Ledgers that survive every power loss.
struct Ledgers(BTreeMap<PublicKey, Arc<Chain>>);

impl Ledgers {
    fn new() -> Self {
        Self(keys(4).iter().map(|key| (key.public(), Chain::new(key.public()))).collect())
    }

    fn scenario(&self) -> Scenario {
        let chains = self.0.clone();
        Scenario { chain: Box::new(move |key| chains[&key.public()].clone()), ..Scenario::plain(4) }
    }
}

/// Keeps a random half of the unsynced bytes.
fn torn_writes() -> FaultConfig {
    FaultConfig::default().write(WriteConfig {
        failure_rate: probability!(0.0),
        retention_rate: probability!(0.5),
        mode: PartialWriteMode::Subset,
    })
}

#[test]
fn a_power_loss_causes_neither_forks_nor_contradicting_votes() {
    for seed in 0..8 {
        let (ledgers, votes) = (Ledgers::new(), RefCell::new(Vec::<(Key, Bytes)>::new()));
        let mut runner = Runner::new(config(seed).with_storage_fault_config(torn_writes()));
        for run_number in 0..RUNS {
            let votes = &votes;
            let (_, left) = run_until_power_loss(runner, ledgers.scenario(), |world| async move {
                let digest = world.validators[0].submit(run_number * 10);
                world.wait_for_all(digest).await;
                for index in 0..4 {
                    world.validators[index].submit(run_number * 10 + 1 + index as u64);
                }
                // A random moment between proposal, votes and finality.
                world.sleep(Duration::from_millis(7 + 9 * run_number + seed)).await;
                votes
                    .borrow_mut()
                    .extend(world.validators.iter().flat_map(|validator| validator.recorded()));
                world
            });
            runner = left.into();
        }
        let found = contradictions(votes.take());
        assert!(found.is_empty(), "seed {seed}: {found:?}");
    }
}
