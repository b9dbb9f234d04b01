//! A validator that withholds its beacon: it never proposes a block as the leader.

use super::{
    ledger_application::Behaviour,
    test_polity::{TestPolity, others, work},
    world::run_scenario,
};
use crate::Draft;

/// Runs four validators, one of which proposes nothing: it either says so or never answers.
fn run(seed: u64) -> String {
    let (polity, liar) = (TestPolity::found(4), seed as usize % 4);
    let silent = seed % 8 >= 4;
    let scenario = polity.scenario(move |index| match index == liar {
        true => Behaviour::proposing(move |_, _| (!silent).then(Draft::default)),
        false => Behaviour::default(),
    });
    run_scenario(seed, scenario, |mut world| async move {
        let honest = others(&[liar]);
        work(&world, &polity, &honest, 0..6).await;
        // Silence is not evidence. It only costs the others the turns of this validator.
        assert_eq!(world.assert_only_liars_accused(&[]), []);
        let proposers = world.proposers(honest[0]);
        assert!(!proposers.contains(&liar), "seed {seed}");
        assert!(honest.iter().all(|index| proposers.contains(index)), "seed {seed}");
        world
    })
}

#[test]
fn a_leader_that_withholds_its_beacon_is_skipped() {
    for seed in 0..12 {
        run(seed);
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(3), run(3));
}
