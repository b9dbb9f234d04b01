//! A validator that never includes the transactions of one owner, and does not vote for blocks that
//! do.

use super::{
    ledger_application::Behaviour,
    test_polity::{TestPolity, others, work},
    world::run_scenario,
};
use crate::BlockValidity;
use identity::PublicKey;
use protocol::Tx;
use std::{sync::Arc, time::Duration};

fn is_of(tx: &Tx, owner: PublicKey) -> bool {
    match tx {
        Tx::Admit(admission) => admission.payload.invitation.by == owner,
        Tx::Second(endorsement) => endorsement.by == owner,
        _ => false,
    }
}

fn run(seed: u64) -> String {
    let (polity, liar) = (TestPolity::found(4), seed as usize % 4);
    let victim = polity.owner((liar + 1) % 4);
    let censor = Behaviour {
        propose: Arc::new(move |application, call| {
            let mut call = call.clone();
            call.candidates.retain(|candidate| !is_of(candidate.tx(), victim));
            let draft = application.draft(&call);
            let empty = draft.block.as_ref().is_none_or(|block| block.txs.is_empty());
            // If only that owner's transactions wait, it proposes no block at all.
            (!empty || seed.is_multiple_of(2)).then_some(draft)
        }),
        judge: Arc::new(move |application, parent, block, now| {
            let is_victims =
                !seed.is_multiple_of(3) && block.txs.iter().any(|tx| is_of(tx, victim));
            match is_victims {
                true => Some(BlockValidity::Invalid("it is of that owner".into())),
                false => Some(application.verdict(parent, block, now)),
            }
        }),
    };
    let scenario = polity.scenario(move |index| match index == liar {
        true => censor.clone(),
        false => Behaviour::default(),
    });
    run_scenario(seed, scenario, |mut world| async move {
        let honest = others(&[liar]);
        let timeout = Duration::from_millis(world.scenario.settings.leader_timeout_ms);
        for number in 0..8 {
            let took = world.time(work(&world, &polity, &honest, number..number + 1)).await;
            // For each of the two transactions: the turn of the censor, and that of the next
            // leader.
            assert!(took < 6 * timeout, "seed {seed}, {number}: {took:?}");
        }
        assert_eq!(world.assert_only_liars_accused(&[]), []);
        for entry in world.validators[honest[0]].chain.blocks() {
            let of_censor = world.index_of(&entry.block.header) == Some(liar);
            assert!(!of_censor || !entry.block.txs.iter().any(|tx| is_of(tx, victim)));
        }
        world
    })
}

#[test]
fn the_next_leader_includes_a_censored_owner() {
    for seed in 0..12 {
        run(seed);
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(5), run(5));
}
