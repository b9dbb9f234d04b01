//! Checkpoints: a state that a new node takes over instead of all earlier blocks.

use crate::{
    fixture::{Polity, agree, public},
    rules::updated,
};
use identity::Digest;
use ledger::{Checkpoint, Ledger};
use protocol::{CHECKPOINT_BLOCKS, Header, Height, Placement, RULES, Time, Tx, Verification};
use std::collections::BTreeSet;

/// A polity with orders, rosters and beacons behind it, at a checkpoint.
fn at_checkpoint() -> Polity {
    let mut polity = updated();
    let order = polity.order(2, 3);
    let agreements = polity.agreed(&order, &[0, 1]);
    polity.block(vec![agree(agreements)]);
    while polity.height() < Height(CHECKPOINT_BLOCKS) {
        assert_eq!(polity.ledger.checkpoint(), None);
        polity.block(vec![]);
    }
    polity
}

#[test]
fn a_node_goes_on_from_a_checkpoint_as_if_it_had_all_blocks() {
    let polity = at_checkpoint();
    let content = polity.ledger.checkpoint().expect("the header commits to one");
    let header = polity.ledger.tip().clone();
    let mut new = Ledger::from_checkpoint(&content, header.clone()).unwrap();
    assert_eq!(new, polity.ledger);
    let mut polity = polity;
    for _ in 0..3 {
        polity.block(vec![]);
    }
    // An agreement whose nodes an early beacon has drawn.
    let order = polity.order_with(|job| {
        job.verification = Verification { k: 2, n: 3 };
        job.expires = Time(1_000_000);
    });
    let late = agree(polity.agreed_at(&order, &[3], Height(50)));
    let (block, refused) = polity.ledger.propose(
        &crate::fixture::key(101),
        polity.time().after_ms(100),
        &[polity.checked(late)],
    );
    assert_eq!(refused, []);
    let mut followed = Polity { genesis: polity.genesis.clone(), ledger: new.clone() };
    for _ in 0..3 {
        followed.block(vec![]);
    }
    new = followed.ledger;
    assert_eq!(new.apply_final(&block).unwrap().0, polity.ledger.apply_final(&block).unwrap().0);
}

#[test]
fn a_changed_checkpoint_or_another_header_is_refused() {
    let polity = at_checkpoint();
    let checkpoint = polity.ledger.checkpoint().unwrap();
    let (content, header) = (&checkpoint.content, polity.ledger.tip().clone());
    let step = content.len() / 97;
    for at in (0..content.len()).step_by(step) {
        let mut changed = checkpoint.clone();
        changed.content[at] ^= 1;
        assert!(Ledger::from_checkpoint(&changed, header.clone()).is_err(), "byte {at}");
    }
    let other = Checkpoint { root: Digest([1; 32]), ..checkpoint.clone() };
    assert!(Ledger::from_checkpoint(&other, header.clone()).is_err());
    let other = Header { state_root: Digest([1; 32]), ..header };
    assert!(Ledger::from_checkpoint(&checkpoint, other).is_err());
}

#[test]
fn the_state_knows_which_validators_have_voted() {
    let mut new = Polity::with(|params| params.rules = RULES);
    new.block(vec![]);
    assert_eq!([101, 102].map(|node| new.ledger.has_voted(&public(node))), [true, false]);
    // Under older rules nobody recorded it.
    let old = updated().ledger;
    assert_eq!([102, 105].map(|node| old.has_voted(&public(node))), [true, false]);
}

#[test]
fn a_busy_ledger_has_a_checkpoint_after_sixteen_megabytes() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    let nodes: BTreeSet<_> = (0..=255).map(public).collect();
    let mut size_bytes = 0;
    for block in 0..30 {
        let order = |n: u8| {
            Tx::Order(Box::new(polity.order_with(|job| {
                (job.placement, job.nonce.0[0], job.nonce.0[1]) = (Placement::Sealed, block, n);
                job.terms.needs.nodes = nodes.iter().copied().collect();
            })))
        };
        let txs: Vec<_> = (0..100).map(order).collect();
        size_bytes += txs.iter().map(|tx| tx.encode().len()).sum::<usize>();
        polity.block(txs);
        assert_eq!(polity.ledger.is_checkpoint(), size_bytes >= 16 << 20);
        if polity.ledger.is_checkpoint() {
            polity.block(vec![]);
            return assert!(!polity.ledger.is_checkpoint());
        }
    }
    panic!("the orders are too small");
}
