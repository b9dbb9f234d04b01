//! Attested requests, and the nodes that may write to the catalog.

use crate::fixture::{Polity, key, public};
use identity::Signed;
use ledger::Refusal;
use protocol::{
    RULES, Removal, Time, Tx,
    catalog::{Attestation, AttestationType},
};

fn request(issued: Time) -> Attestation {
    let (key, signature) = Default::default();
    Attestation {
        request_type: AttestationType::SnapshotCreate,
        payload: "{}".into(),
        key,
        signature,
        issued,
    }
}

fn attest(polity: &Polity, node: u8, attestation: Attestation) -> Tx {
    Tx::Attest(Box::new(Signed::new(attestation, polity.network(), &key(node))))
}

#[test]
fn a_request_of_an_owner_is_taken_once_and_only_near_its_time() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    let issued = polity.time();
    let tx = attest(&polity, 101, request(polity.time()));
    polity.block(vec![tx.clone()]);
    let id = request(issued).request_id(polity.network());
    let found = polity.ledger.attested(&public(1), &id).unwrap();
    assert_eq!((found.tx, found.height), (tx.digest(), polity.height()));
    let again = Attestation { signature: vec![1].into(), ..request(polity.time()) };
    assert_eq!(polity.refusal(attest(&polity, 101, again.clone())), Some(Refusal::NothingNew));
    assert_eq!(polity.refusal(attest(&polity, 102, again.clone())), None, "it is another owner's");
    assert_eq!(polity.refusal(attest(&polity, 9, again)), Some(Refusal::NotANode(public(9))));
    polity.block_at(issued.after_ms(Attestation::LIFETIME_MS + 1), Vec::new());
    assert_eq!(polity.ledger.attested(&public(1), &id), None);
    assert_eq!(polity.refusal(tx), Some(Refusal::AttestedAtAnotherTime(issued)));
    let older = Polity::with(|params| params.rules = 5);
    assert_eq!(
        older.refusal(attest(&older, 101, request(older.time()))),
        Some(Refusal::OlderRules(6))
    );
}

#[test]
fn a_removed_node_stays_the_writer_of_its_earlier_records() {
    let mut polity = Polity::with(|params| params.rules = RULES);
    assert_eq!(polity.ledger.catalog_writer(&public(105)), Some((public(5), Time(u64::MAX))));
    polity.block(vec![Tx::Remove(Signed::new(
        Removal { node: public(105) },
        polity.network(),
        &key(5),
    ))]);
    let removed = polity.ledger.tip().time;
    polity.block_at(removed.after_ms(1_000 * 86_400_000), Vec::new());
    assert_eq!(polity.ledger.catalog_writer(&public(105)), Some((public(5), removed)));
    assert_eq!(polity.ledger.catalog_writer(&public(9)), None);
}
