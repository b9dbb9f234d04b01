//! A validator that proposes invalid blocks.

use super::{
    ledger_application::{Behaviour, LedgerApplication},
    test_polity::{TestPolity, others, work},
    world::run_scenario,
};
use crate::{Draft, ProposalRequest};
use identity::{Digest, NetworkId, SecretKey, Signed};
use protocol::{Block, Endorsement, Tx};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

/// The number of ways to make a block invalid.
const CORRUPTIONS: u64 = 10;

/// An honest block with one error.
fn corrupt_block(
    application: &LedgerApplication,
    call: &ProposalRequest,
    corruption: u64,
) -> Option<Draft> {
    // A block is always due, so that there is one to change.
    let call = ProposalRequest { due: true, ..call.clone() };
    let mut block = application.draft(&call).block?;
    let header = &mut block.header;
    let mut txs = block.txs.clone();
    match corruption {
        0 => header.state_root.0[0] ^= 1,
        1 => header.tx_root.0[0] ^= 1,
        // A beacon of the proposer's choice, with the proof of another one; and a beacon without a
        // proof.
        2 => header.beacon = Digest::of("a better one", &[]),
        3 => header.beacon_proof.clear(),
        4 => header.time = call.parent.header.time,
        5 => header.network = NetworkId(Digest([1; 32])),
        6 => header.validators.0[0] ^= 1,
        // Another validator as the proposer.
        7 => {
            let validators = application.ledger().validators().to_vec();
            header.proposer = validators.into_iter().find(|key| *key != application.key.public());
        }
        // An endorsement by a key that is not an owner.
        8 => {
            let stranger = SecretKey::from_seed([77; 32]);
            let endorsement = Endorsement { owner: stranger.public() };
            txs.push(Tx::Second(Signed::new(
                endorsement,
                application.ledger().network(),
                &stranger,
            )));
        }
        // All transactions twice, or those of the last block again.
        _ => {
            let before = call.parent.pending.last().map(|block| block.txs.clone());
            txs.extend(match txs.is_empty() {
                true => before?,
                false => txs.clone(),
            });
        }
    }
    if txs != block.txs {
        block.header.tx_root = Block::tx_root(&txs);
    }
    block.txs = txs;
    Some(Draft { block: Some(block), ..Draft::default() })
}

/// The kinds of invalid blocks that were proposed.
type Tried = Arc<Mutex<BTreeSet<u64>>>;

fn run(seed: u64, tried: &Tried) -> String {
    let (polity, liar, tried) = (TestPolity::found(4), seed as usize % 4, tried.clone());
    let scenario = polity.scenario(move |index| match index == liar {
        true => {
            let tried = tried.clone();
            Behaviour::proposing(move |application, call| {
                let corruption = (seed + call.parent.header.height.0) % CORRUPTIONS;
                let corrupted = corrupt_block(application, call, corruption)?;
                tried.lock().unwrap().insert(corruption);
                Some(corrupted)
            })
        }
        false => Behaviour::default(),
    });
    run_scenario(seed, scenario, |mut world| async move {
        let honest = others(&[liar]);
        work(&world, &polity, &honest, 0..8).await;
        assert_eq!(world.assert_only_liars_accused(&[]), []);
        let proposers = world.proposers(honest[0]);
        assert!(!proposers.contains(&liar), "seed {seed}: an invalid block is final");
        let blocks = world.validators[honest[0]].chain.blocks();
        polity.replay(blocks.iter().map(|entry| &**entry.block));
        world
    })
}

#[test]
fn a_block_that_does_not_apply_never_becomes_final() {
    let tried = Tried::default();
    for seed in 0..10 {
        run(seed, &tried);
    }
    let tried = tried.lock().unwrap();
    assert!((0..CORRUPTIONS).all(|corruption| tried.contains(&corruption)), "{tried:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let tried = Tried::default();
    assert_eq!(run(4, &tried), run(4, &tried));
}
