//! Only the owners of most validators can witness a result.

use crate::fixture;
use fixture::{
    genesis, header, key, network, proven,
    witnessed::{TRUE_FUEL, computed, confirmed_by, hand_over_to},
};
use identity::Digest;
use protocol::{Body, Doubt, Job, Kind, Receipt, ReceiptError, Witnesses, Witnessing};

/// About a result of the author's node 101.
fn assess(file: &Witnesses) -> Result<Witnessing, ReceiptError> {
    let receipt = computed(101, TRUE_FUEL, |_| {});
    let checked = Witnesses::decode(&file.encode())?.verify(network())?;
    Witnessing::of(&receipt, &receipt.verify(None)?, &checked, |_| true)
}

#[test]
fn each_owner_of_a_validator_counts_once_and_half_is_too_few() {
    assert!(assess(&confirmed_by(&[102, 103])).unwrap().is_witnessed());
    // Node 105 has an owner without a validator, and 106 is the author's.
    let short = assess(&confirmed_by(&[102, 102, 105, 106])).unwrap();
    assert!(!short.has_majority());
    assert_eq!([1, 2, 3, 4].map(|owner| short.missing_from(&key(owner).public())), [0, 0, 1, 1]);
}

#[test]
fn only_the_same_deterministic_task_confirms_a_result() {
    let with = |change: fn(&mut Job)| {
        let mut file = confirmed_by(&[102]);
        file.receipts.push(computed(103, TRUE_FUEL, change));
        assess(&file).map(|found| found.has_majority())
    };
    assert_eq!(with(|job| job.limits.wall_ms += 1), Ok(true));
    assert_eq!(with(|job| job.limits.memory_bytes += 1), Ok(false));
    assert_eq!(with(|job| job.seed = Digest([9; 32])), Ok(false));
    assert_eq!(with(|job| job.engine = Digest([9; 32])), Ok(false));
    assert_eq!(with(|job| job.program = job.table), Ok(false));
    assert!(with(|job| job.kind = Kind::Box).is_err());
}

#[test]
fn one_dissenter_neither_blocks_a_result_nor_causes_a_dispute() {
    let with_dissent = |confirming: &[u8], dissenting: &[u8]| {
        let mut file = confirmed_by(confirming);
        file.receipts.extend(dissenting.iter().map(|node| computed(*node, 7, |_| {})));
        let found = assess(&file).unwrap();
        (found.is_witnessed(), found.is_refuted(), found.corrections().count())
    };
    assert_eq!(with_dissent(&[102, 103], &[104]), (true, false, 0));
    assert_eq!(with_dissent(&[102], &[104]), (false, false, 0));
    assert_eq!(with_dissent(&[102], &[103, 104]), (false, true, 1));
}

#[test]
fn the_latest_validators_count_if_the_ledger_proves_their_owners() {
    let mut file = confirmed_by(&[102, 104, 105]);
    file.members.hand_overs = vec![hand_over_to(&[101, 102, 103, 105])];
    let vouched = assess(&file).unwrap();
    assert_eq!((vouched.has_majority(), vouched.doubt), (false, Some(Doubt::UnknownOwners)));
    file.members.membership = Some(proven::membership());
    assert!(assess(&file).unwrap().is_witnessed());
    file.members.hand_overs = vec![hand_over_to(&[101, 102, 106])];
    assert_eq!(assess(&file).unwrap().doubt, Some(Doubt::OneOwner(key(1).public())));
}

#[test]
fn unknown_owners_of_validators_refute_nothing() {
    let mut file = confirmed_by(&[]);
    file.members.hand_overs = vec![hand_over_to(&[101, 105, 106])];
    assert!(!assess(&file).unwrap().is_refuted());
}

#[test]
fn a_full_file_loses_its_largest_receipt() {
    let honest = confirmed_by(&[102]).encode();
    let mut file = confirmed_by(&[106, 102]);
    assert_eq!(file.encode_within(honest.len()), honest);
}

#[test]
fn a_recovery_cannot_hide_in_the_receipt_of_a_witness() {
    let mut file = confirmed_by(&[102, 103]);
    let recovery = proven::recovery_with(header(10, Digest([6; 32]), &[]), &genesis().validators);
    let body = Body { hand_overs: vec![recovery], ..file.receipts[0].body.clone() };
    file.receipts[0] = Receipt::seal(body, network(), &key(101));
    let found = assess(&file).unwrap();
    assert_eq!((found.is_witnessed(), found.doubt), (false, Some(Doubt::Recovered)));
    file.members.hand_overs = vec![hand_over_to(&[101, 102, 103])];
    assert!(assess(&file).unwrap_err().to_string().contains("different ledgers"));
}

#[test]
fn no_flipped_bit_of_the_file_verifies() {
    let good = confirmed_by(&[102]).encode();
    let verifies =
        |bytes: &[u8]| Witnesses::decode(bytes).is_ok_and(|file| file.verify(network()).is_ok());
    assert!(verifies(&good));
    let end = good.len() - 32;
    for bit in 0..good.len() * 8 {
        let mut bytes = good.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(!verifies(&bytes), "bit {bit}");
        // With a matching checksum, all bits would take minutes.
        if bit.is_multiple_of(57) && bit / 8 < end {
            let checksum = Digest::plain(&bytes[..end]);
            bytes[end..].copy_from_slice(checksum.as_bytes());
            assert!(!verifies(&bytes), "bit {bit}, with its checksum");
        }
    }
}
