//! Receipts and proofs across changes of the validators and of keys.

use crate::fixture;
use fixture::{
    agreements, body, certificate, certificate_of, genesis, header, key, network, part_with,
};
use identity::{Digest, NetworkId, PublicKey, Signed};
use protocol::{
    Body, Genesis, HandOver, Invitation, KeyChange, KeyPurpose, ProvenValidators, Receipt,
    ReceiptError, Recovery, ValidatorChange, Warning, validators_digest,
};

/// The validators of epoch 1: 105 replaced 104.
fn second() -> Vec<PublicKey> {
    let change = ValidatorChange { add: vec![key(105).public()], remove: vec![key(104).public()] };
    change.apply(&genesis().validators).unwrap()
}

/// The end of an epoch at this height.
fn hand_over(height: u64, epoch: u64, before: &[PublicKey], after: &[PublicKey]) -> HandOver {
    let mut header = header(height, Digest([6; 32]), &[]);
    header.validators = validators_digest(before);
    header.next_validators = Some(validators_digest(after));
    let certificate = certificate_of(epoch, before, &header, &[0, 1, 2]);
    HandOver { header, certificate, validators: after.to_vec() }
}

fn first() -> HandOver {
    hand_over(3, 0, &genesis().validators, &second())
}

/// A receipt whose only part was certified in epoch 1.
fn later_body() -> Body {
    let mut part = part_with(agreements());
    part.header.validators = validators_digest(&second());
    part.finality.above = Vec::new();
    part.finality.certificate = certificate_of(1, &second(), &part.header, &[1, 2, 3]);
    Body { parts: vec![part], hand_overs: vec![first()], ..body() }
}

fn verify(body: Body) -> Result<(), ReceiptError> {
    let receipt = Receipt::seal(body, network(), &key(101));
    assert!(Receipt::decode(&receipt.encode()).unwrap() == receipt);
    receipt.verify(Some(network())).map(drop)
}

#[test]
fn a_receipt_of_later_validators_verifies_with_the_genesis_alone() {
    verify(later_body()).unwrap();
    let without = Body { hand_overs: Vec::new(), ..later_body() };
    assert!(verify(without).unwrap_err().to_string().contains("another set of validators"));
    // Those who handed over cannot certify anything later.
    let mut old = later_body();
    old.parts[0].finality.certificate = certificate(&old.parts[0].header, &[0, 1, 2]);
    assert!(verify(old).is_err());
}

#[test]
fn forged_and_replayed_hand_overs_are_refused() {
    let genesis = genesis();
    let refusal = |hand_overs: &[HandOver]| {
        ProvenValidators::new(&genesis, hand_overs).unwrap_err().to_string()
    };
    let (third, good) = (vec![key(105).public()], first());
    let proven = ProvenValidators::new(&genesis, std::slice::from_ref(&good)).unwrap();
    assert_eq!(proven.epochs()[1], second());
    assert!(refusal(&[good.clone(), good.clone()]).contains("not later"));
    let forged = HandOver { validators: third.clone(), ..good.clone() };
    assert!(refusal(&[forged]).contains("other validators"));
    // The first validators try to end an epoch that is not theirs.
    let again = hand_over(9, 0, &genesis.validators, &third);
    assert!(refusal(&[good.clone(), again]).contains("another epoch"));
    let few = HandOver { certificate: certificate(&good.header, &[0, 1]), ..good.clone() };
    assert!(refusal(&[few]).contains("2 validators signed, 3 are needed"));
    let back = hand_over(9, 1, &second(), &genesis.validators);
    let proven = ProvenValidators::new(&genesis, &[good.clone(), back]).unwrap();
    assert_eq!(proven.epochs()[2], genesis.validators);
    let mut foreign = good;
    foreign.header.network = NetworkId(Digest([9; 32]));
    foreign.certificate = certificate(&foreign.header, &[0, 1, 2]);
    assert!(refusal(&[foreign]).contains("network"));
}

#[test]
fn a_change_says_what_is_wrong_with_it() {
    let Genesis { validators, .. } = genesis();
    let refusal = |add: &[u8], remove: &[u8]| {
        let keys = |nodes: &[u8]| nodes.iter().map(|n| key(*n).public()).collect();
        let change = ValidatorChange { add: keys(add), remove: keys(remove) };
        change.apply(&validators).unwrap_err().to_string()
    };
    assert!(refusal(&[], &[]).contains("changes nothing"));
    assert!(refusal(&[101], &[]).contains("is a validator already"));
    assert!(refusal(&[101], &[101]).contains("is a validator already"));
    assert!(refusal(&[], &[105]).contains("is not a validator"));
    assert!(refusal(&[], &[101, 102, 103, 104]).contains("0 validators would be left"));
}

/// The end of the first epoch by a recovery that these nodes signed.
fn recovery(signers: &[u8]) -> HandOver {
    let HandOver { mut header, validators, .. } = first();
    header.proposer = None;
    let sign = |n: &u8| (key(*n).public(), Recovery::sign(&header, &key(*n)));
    let signatures = signers.iter().map(sign).collect();
    let certificate = Recovery::certificate(&header, (0, &genesis().validators), &signatures);
    HandOver { header, certificate, validators }
}

#[test]
fn a_receipt_names_a_recovery_and_needs_two_of_four_validators_for_it() {
    let warnings = |hand_over: HandOver| {
        let body = Body { hand_overs: vec![hand_over], ..later_body() };
        let report = Receipt::seal(body, network(), &key(101)).verify(Some(network()));
        report.map(|report| report.warnings).map_err(|error| error.to_string())
    };
    assert_eq!(warnings(first()), Ok(vec![]));
    assert_eq!(warnings(recovery(&[101, 102])), Ok(vec![Warning::Recovered]));
    assert!(warnings(recovery(&[101, 105])).unwrap_err().contains("1 of the validators signed"));
    let mut twice = recovery(&[101]);
    twice.certificate.signatures.push(twice.certificate.signatures[0]);
    assert!(warnings(twice).unwrap_err().contains("repeat"));
    let mut votes = recovery(&[101, 102]);
    votes.certificate.signatures = certificate(&votes.header, &[0, 1]).signatures;
    assert!(warnings(votes).unwrap_err().contains("is invalid"));
    // Two validators cannot hide the break by naming a proposer.
    let mut hidden = first();
    let sign = |n: u8| (key(n).public(), Recovery::sign(&hidden.header, &key(n)));
    let signatures = [101, 102].map(sign).into();
    hidden.certificate =
        Recovery::certificate(&hidden.header, (0, &genesis().validators), &signatures);
    assert!(warnings(hidden).is_err());
}

#[test]
fn a_later_key_speaks_for_an_owner_only_with_the_changes_that_lead_to_it() {
    let owner = key(1).public();
    let mut admission = fixture::admission().payload;
    let invitation = Invitation { owner: Some(owner), ..admission.invitation.payload };
    admission.invitation = Signed::new(invitation, network(), &key(12));
    let vouchers = vec![Signed::new(admission, network(), &key(200))];
    let with = |links: &[(u8, u8)]| {
        let sign = |&(by, new): &(u8, u8)| {
            KeyChange::sign(owner, KeyPurpose::Rotation, &key(new), network(), &key(by))
        };
        let key_changes = links.iter().map(sign).collect();
        verify(Body { vouchers: vouchers.clone(), key_changes, ..body() })
    };
    with(&[(1, 11), (11, 12)]).unwrap();
    for broken in [&[][..], &[(1, 11)], &[(11, 12)], &[(2, 12)], &[(12, 12)], &[(11, 12), (1, 11)]]
    {
        let refusal = with(broken).unwrap_err().to_string();
        assert!(refusal.contains("nothing in the file shows"), "{broken:?}: {refusal}");
    }
}
