//! All validators are flooded, so they keep transactions for their own proposals.

use super::{
    network::{ChannelName, Tamper},
    world::{Scenario, run_scenario},
};
use crate::tests::Chain;
use identity::{Digest, PublicKey};
use protocol::Tx;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

const VALIDATORS: usize = 4;
const WAVES: usize = 4;
/// One validator's part of a wave is enough for a busy block.
const TXS_PER_WAVE: usize = VALIDATORS * 300;

fn unsigned_tx(number: usize) -> Tx {
    Tx::Recover(vec![PublicKey(Digest::plain(&number.to_be_bytes()).0)])
}

fn final_txs(chain: &Chain) -> Vec<Digest> {
    let blocks = chain.blocks();
    blocks.iter().flat_map(|entry| entry.block.tx_digests()).copied().collect()
}

#[test]
fn every_transaction_becomes_final_although_some_are_never_gossiped() {
    let gossip_bytes = Arc::new(AtomicUsize::new(0));
    let counter = gossip_bytes.clone();
    let count: Tamper = Arc::new(move |channel, _, message| {
        if channel == ChannelName::Mempool {
            counter.fetch_add(message.len(), Ordering::Relaxed);
        }
        vec![message.clone()]
    });
    let tampers = (0..VALIDATORS).map(|index| (index, count.clone())).collect();
    run_scenario(1, Scenario { tampers, ..Scenario::plain(VALIDATORS) }, |world| async move {
        let mut submitted = Vec::new();
        for _ in 0..WAVES {
            for validator in world.validators.iter().cycle().take(TXS_PER_WAVE) {
                submitted.push(validator.submit_tx(unsigned_tx(submitted.len())));
            }
            let chain = &world.validators[0].chain;
            chain.reaches(chain.height() + 1).await;
        }
        submitted.sort_unstable();
        for chain in world.validators.iter().map(|validator| &validator.chain) {
            while final_txs(chain).len() < submitted.len() {
                chain.reaches(chain.height() + 1).await;
            }
            let mut included = final_txs(chain);
            included.sort_unstable();
            assert_eq!(included, submitted);
        }
        world
    });
    let framed_bytes = size_of::<u32>() + unsigned_tx(0).encode().len();
    let gossiped = gossip_bytes.load(Ordering::Relaxed) / framed_bytes / (VALIDATORS - 1);
    assert!(gossiped < WAVES * TXS_PER_WAVE, "{gossiped} transactions were gossiped");
}
