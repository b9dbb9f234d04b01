//! A validator that runs twice with one key: two complete engines with their own journals, each
//! connected to some of the others. Each one alone is honest; together they make two blocks and two
//! votes in one view.

use super::{
    network::{ChannelName, Tamper},
    test_polity::{TestPolity, others, work},
    world::{Scenario, TwinBehaviour, World, run_scenario},
};
use crate::convert::Key;
use commonware_p2p::simulated::SplitTarget;
use identity::Digest;
use std::{cell::Cell, collections::BTreeSet, panic, sync::Arc, time::Duration};

/// The twin that a validator is connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Left,
    Right,
    Both,
}

/// Twins that each send to their side only; either all messages or only the votes are split.
fn twin_behaviour(scenario: &Scenario, sides: Vec<Side>, only_votes: bool) -> TwinBehaviour {
    let keys = scenario.settings.validators.clone();
    let index =
        move |who: &Key| keys.iter().position(|key| key.0[..] == who[..]).expect("a validator");
    let half = |own: Side| -> Tamper {
        let (index, sides) = (index.clone(), sides.clone());
        Arc::new(move |channel, to, message| {
            let is_on_side = [own, Side::Both].contains(&sides[index(to)]);
            let is_unsplit =
                channel == ChannelName::Recall || (only_votes && channel != ChannelName::Votes);
            if is_on_side || is_unsplit { vec![message.clone()] } else { Vec::new() }
        })
    };
    TwinBehaviour {
        tampers: [half(Side::Left), half(Side::Right)],
        routes: Arc::new(move |from| match sides[index(from)] {
            _ if only_votes => SplitTarget::Both,
            Side::Left => SplitTarget::Primary,
            Side::Right => SplitTarget::Secondary,
            Side::Both => SplitTarget::Both,
        }),
    }
}

fn side(seed: u64, index: u64) -> Side {
    match Digest::of("a side", &[&seed.to_be_bytes(), &index.to_be_bytes()]).0[0] % 3 {
        0 => Side::Left,
        1 => Side::Right,
        _ => Side::Both,
    }
}

fn run(seed: u64, witnesses: &Cell<usize>) -> String {
    let (polity, liar) = (TestPolity::found(4), seed as usize % 4);
    let mut scenario = polity.honest();
    let sides = (0..4).map(|index| side(seed, index)).collect();
    scenario.twins = vec![(liar, twin_behaviour(&scenario, sides, seed % 8 >= 4))];
    run_scenario(seed, scenario, |mut world| async move {
        let honest = others(&[liar]);
        work(&world, &polity, &honest, 0..3).await;
        // When the chain is idle, leaders differ in their proposals.
        world.sleep(Duration::from_secs(100)).await;
        work(&world, &polity, &honest, 3..6).await;
        let reports = world.assert_only_liars_accused(&[liar]);
        let by: BTreeSet<_> = reports.iter().map(|(index, _)| *index).collect();
        witnesses.set(witnesses.get() + by.len());
        world
    })
}

#[test]
fn twins_fork_nothing_and_are_accused() {
    let witnesses = Cell::new(0);
    for seed in 0..12 {
        run(seed, &witnesses);
    }
    assert!(witnesses.get() > 0, "no validator received messages of both twins");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let witnesses = Cell::new(0);
    assert_eq!(run(9, &witnesses), run(9, &witnesses));
}

/// Two of four validators are twins, which is one more than the engine tolerates, and each honest
/// validator reaches only one of each pair. So there must be two chains, and the check must notice.
#[test]
fn too_many_twins_fork_the_chain_and_the_check_notices() {
    let polity = TestPolity::found(4);
    let mut scenario = polity.honest();
    let sides = vec![Side::Left, Side::Right, Side::Both, Side::Both];
    scenario.twins =
        (2..4).map(|liar| (liar, twin_behaviour(&scenario, sides.clone(), false))).collect();
    run_scenario(1, scenario, |world| async move {
        world.link(|i, j| (i < 2) != (j < 2)).await;
        let left = world.validators[0].submit_tx(polity.admission(0, 1));
        let right = world.validators[1].submit_tx(polity.admission(1, 2));
        world.validators[0].chain.wait_for_tx(left).await;
        world.validators[1].chain.wait_for_tx(right).await;
        let check = panic::AssertUnwindSafe(|| World::assert_one_chain(&world));
        assert!(panic::catch_unwind(check).is_err(), "the check missed a fork");
        world.forked()
    });
}
