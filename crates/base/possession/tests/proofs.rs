//! Commitments and proofs through the public functions: genuine ones, forgeries, and what stays hidden.

#![allow(clippy::unwrap_used)]

use data_encoding::HEXLOWER;
use possession::{Commitment, Error, commit, prove, verify};
use proptest::{collection::vec, prelude::any, proptest, test_runner::Config};
use std::collections::BTreeSet;

const SECRET: [u8; 32] = [1; 32];
const CHALLENGE: [u8; 32] = [2; 32];
const CHUNK_BYTES: usize = 126_976;

fn commit_to(mut data: &[u8], secret: &[u8; 32]) -> Commitment {
    let size_bytes = data.len() as u64;
    commit(&mut data, size_bytes, secret).unwrap()
}

fn respond(commitment: &Commitment, mut data: &[u8]) -> Result<Vec<u8>, Error> {
    prove(commitment, &CHALLENGE, &mut data, &SECRET, &[3; 32])
}

fn is_refused(commitment: &Commitment, response: &[u8]) -> bool {
    matches!(verify(commitment, &CHALLENGE, response), Err(Error::InvalidProof))
}

/// These bytes were computed with libsodium, from the equations of decision 74.
#[test]
fn another_implementation_gives_the_same_commitment_and_a_valid_proof() {
    let data: Vec<u8> = (1..=40).collect();
    let commitment = commit_to(&data, &SECRET);
    let point = "58ca77ac208cf82a9a59330c498511074f5df73602a60de08187277c18d5a827";
    assert_eq!(HEXLOWER.encode(&commitment.points), point);
    let response = [
        "5c5d9b8d9abd04300b5e92d65c4baea82788a6b2539c8846282bf6bf2b19707e",
        "a1bb7b3658e100c185da272e69a9f61c565bb360cbf886a1caa6428073bcc60a",
        "04a79ad21a075e055116470a319ba3c4e84f5cddac12245395a4909fbea3630b",
        "3d30f77e3abfb2f02403850140d43df49c987aeee71518d0e324dfcefb463d0c",
    ];
    let response = HEXLOWER.decode(response.concat().as_bytes()).unwrap();
    verify(&commitment, &CHALLENGE, &response).unwrap();
}

#[test]
fn sizes_at_the_edges_of_scalars_and_chunks_are_proven() {
    for size in [0, 1, 31, 32, CHUNK_BYTES, CHUNK_BYTES + 1] {
        let data = vec![0xff; size];
        let commitment = commit_to(&data, &SECRET);
        verify(&commitment, &CHALLENGE, &respond(&commitment, &data).unwrap()).unwrap();
    }
}

#[test]
fn equal_chunks_stay_hidden_and_their_order_is_bound() {
    let mut data = vec![0; 3 * CHUNK_BYTES];
    data[0] = 1;
    let [one, other] = [SECRET, [9; 32]].map(|secret| commit_to(&data, &secret));
    let points: BTreeSet<_> = one.points.chunks(32).chain(other.points.chunks(32)).collect();
    assert_eq!(points.len(), 6);
    let response = respond(&one, &data).unwrap();
    let words: BTreeSet<_> = response.chunks(32).collect();
    assert_eq!(words.len(), 4_098, "the combination has 4,095 zeros, and each has its own mask");

    let mut swapped = one.clone();
    swapped.points.rotate_left(32);
    assert!(is_refused(&swapped, &response));
    data.rotate_left(CHUNK_BYTES);
    assert!(matches!(respond(&one, &data), Err(Error::OtherData)));
}

#[test]
fn repeated_entropy_does_not_repeat_a_mask() {
    let commitment = commit_to(b"no", &SECRET);
    let first_message = |challenge: u8, entropy: u8| {
        let mut data = b"no".as_slice();
        let response = prove(&commitment, &[challenge; 32], &mut data, &SECRET, &[entropy; 32]);
        response.unwrap()[..32].to_vec()
    };
    let all = BTreeSet::from([first_message(0, 0), first_message(1, 0), first_message(0, 1)]);
    assert_eq!(all.len(), 3);
}

#[test]
fn changed_cut_extended_and_replayed_responses_are_refused() {
    let data = [5; 40];
    let commitment = commit_to(&data, &SECRET);
    let response = respond(&commitment, &data).unwrap();
    for at in 0..response.len() {
        let mut changed = response.clone();
        changed[at] ^= 1 << (at % 8);
        assert!(is_refused(&commitment, &changed), "byte {at}");
        assert!(is_refused(&commitment, &response[..at]), "cut after {at} bytes");
    }
    assert!(is_refused(&commitment, &[response.clone(), vec![0; 32]].concat()));
    assert!(is_refused(&commitment, &[0; 128]));
    assert!(matches!(verify(&commitment, &[8; 32], &response), Err(Error::InvalidProof)));
    assert!(is_refused(&commit_to(&data, &[9; 32]), &response));
    assert!(is_refused(&Commitment { size_bytes: 41, ..commitment }, &response));
}

#[test]
fn invalid_commitments_wrong_secrets_and_short_data_are_errors() {
    let good = commit_to(b"data", &SECRET);
    for bad in [
        Commitment { points: Vec::new(), ..good.clone() },
        Commitment { points: good.points.repeat(2), ..good.clone() },
        Commitment { points: vec![0xff; 32], ..good.clone() },
        Commitment { size_bytes: u64::MAX, ..good.clone() },
    ] {
        assert!(matches!(verify(&bad, &CHALLENGE, &[0; 96]), Err(Error::InvalidCommitment)));
    }
    assert!(matches!(respond(&commit_to(b"data", &[9; 32]), b"data"), Err(Error::OtherData)));
    assert!(matches!(respond(&good, b"dat"), Err(Error::Read(_))));
    assert!(matches!(commit(&mut std::io::empty(), u64::MAX, &SECRET), Err(Error::TooLarge(_))));
}

proptest! {
    #![proptest_config(Config { cases: 32, failure_persistence: None, ..Config::default() })]

    #[test]
    fn any_data_is_proven_and_no_flipped_bit_is(
        data in vec(any::<u8>(), 1..600),
        bit in 0_usize..4_800,
    ) {
        let commitment = commit_to(&data, &SECRET);
        verify(&commitment, &CHALLENGE, &respond(&commitment, &data).unwrap()).unwrap();
        let mut changed = data.clone();
        changed[(bit / 8) % data.len()] ^= 1 << (bit % 8);
        assert!(matches!(respond(&commitment, &changed), Err(Error::OtherData)));
    }
}
