//! Validators that stop sending at any moment, and still receive.

use super::{
    network::{ChannelName, Tamper},
    test_polity::{TestPolity, others, work},
    world::run_scenario,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// Drops all messages after the first `after` ones, on one channel or on all. The validator still
/// asks for its earlier votes, or its engine would not start.
fn falls_silent(after: u64, only: Option<ChannelName>) -> Tamper {
    let sent = AtomicU64::new(0);
    Arc::new(move |channel, _, message| {
        let is_affected = only.map_or(channel != ChannelName::Recall, |only| only == channel);
        match is_affected && sent.fetch_add(1, Ordering::Relaxed) >= after {
            true => Vec::new(),
            false => vec![message.clone()],
        }
    })
}

fn run(seed: u64) -> String {
    let (polity, liar) = (TestPolity::found(4), seed as usize % 4);
    let only = [
        None,
        Some(ChannelName::Votes),
        Some(ChannelName::Blocks),
        Some(ChannelName::Certificates),
    ];
    let mut scenario = polity.honest();
    scenario.tampers = vec![(liar, falls_silent(seed * 7, only[seed as usize / 3 % 4]))];
    run_scenario(seed, scenario, |mut world| async move {
        let honest = others(&[liar]);
        work(&world, &polity, &honest, 0..6).await;
        assert_eq!(world.assert_only_liars_accused(&[]), [], "silence is not evidence");
        // It received everything all the time.
        let height = world.validators[honest[0]].chain.height();
        world.validators[liar].chain.reaches(height).await;
        world
    })
}

#[test]
fn three_validators_continue_when_one_falls_silent() {
    for seed in 0..12 {
        run(seed);
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(6), run(6));
}

#[test]
fn two_silent_validators_stop_a_chain_of_four_but_not_of_seven() {
    for seed in 0..3 {
        let polity = TestPolity::found(4);
        let mut scenario = polity.honest();
        scenario.tampers = vec![(1, falls_silent(0, None)), (2, falls_silent(0, None))];
        run_scenario(seed, scenario, |world| async move {
            world.validators[0].submit_tx(polity.admission(3, 1));
            world.sleep(Duration::from_secs(120)).await;
            assert_eq!(world.heights(), [0; 4], "seed {seed}");
            world
        });
        let polity = TestPolity::found(7);
        let mut scenario = polity.honest();
        scenario.tampers = vec![(1, falls_silent(40, None)), (4, falls_silent(seed, None))];
        run_scenario(seed, scenario, |world| async move {
            work(&world, &polity, &[0, 2, 3, 5, 6], 0..4).await;
            world
        });
    }
}
