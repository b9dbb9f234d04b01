//! The block with which a ledger continues after it has lost its quorum.

use crate::fixture::{Polity, agree, public};
use identity::PublicKey;
use ledger::{Error, Refusal};
use protocol::Tx;

fn remaining() -> Vec<PublicKey> {
    let mut nodes = [101, 102, 105].map(public).to_vec();
    nodes.sort();
    nodes
}

/// A network that has lost its quorum cannot adopt rules, so this works under the first ones.
#[test]
fn a_job_from_before_a_recovery_gets_its_results_from_the_new_validators() {
    let mut polity = Polity::new();
    polity.block(vec![]);
    let waiting = agree(polity.agreed(&polity.order(2, 3), &[0]));
    let id = polity.ledger.recovery(remaining()).id();
    let block = polity.ledger.recovery_block(&remaining()).unwrap();
    assert_eq!(block.header.recovery_id(), Some(id));
    (polity.ledger, _) = polity.ledger.apply_final(&block).unwrap();
    assert_eq!((polity.ledger.epoch(), polity.ledger.validators()), (1, &remaining()[..]));
    assert_eq!(polity.ledger.recoveries().collect::<Vec<_>>(), [id]);
    polity.block(vec![waiting]);
    assert_eq!(polity.ledger.apply_final(&block), Err(Error::Recovery(block.header.height)));
}

#[test]
fn a_recovery_changes_nothing_but_the_validators() {
    let polity = Polity::new();
    let block = polity.ledger.recovery_block(&remaining()).unwrap();
    let (mut later, mut longer) = (block.clone(), block);
    later.header.time = later.header.time.after_ms(86_400_000);
    longer.txs.push(agree(polity.agreed(&polity.order(2, 3), &[0])));
    for wrong in [later, longer] {
        assert_eq!(polity.ledger.apply_final(&wrong), Err(Error::Recovery(wrong.header.height)));
    }
    assert_eq!(polity.refusal(Tx::Recover(remaining())), Some(Refusal::RecoveryInOrdinaryBlock));
    for wrong in [vec![], vec![public(9)], vec![public(101); 2]] {
        assert!(polity.ledger.recovery_block(&wrong).is_err(), "{wrong:?}");
    }
}
