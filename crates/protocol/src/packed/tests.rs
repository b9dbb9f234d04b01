//! Files that are not the canonical one of their receipt are refused.

#[path = "../../tests/fixture/mod.rs"]
mod fixture;

use super::Packed;
use crate::{Receipt, ReceiptError, port::Sequential};
use fixture::{agreements, outcome, receipt};
use identity::{Digest, canonical};
use objects::Cid;

type Change = fn(&mut Packed);

fn pack(receipt: &Receipt) -> Vec<u8> {
    let mut bytes = Vec::new();
    super::pack(receipt, &mut bytes);
    bytes
}

fn packed() -> Packed {
    canonical::decode(&pack(&receipt()), usize::MAX).expect("packed bytes are canonical")
}

fn unpack(packed: &Packed) -> Result<Receipt, &'static str> {
    super::unpack(&canonical::encode(packed), &Sequential).map_err(|error| match error {
        ReceiptError::Damaged(reason) => reason,
        other => panic!("{other}"),
    })
}

/// The result of unpacking a good file after a change.
fn read(change: Change) -> Result<(), &'static str> {
    let mut packed = packed();
    change(&mut packed);
    unpack(&packed).map(drop)
}

#[test]
fn a_packed_receipt_is_unpacked_to_the_same_receipt() {
    let read = unpack(&packed()).expect("the packed receipt is complete");
    assert!(read == receipt());
    assert_eq!(pack(&read), canonical::encode(&packed()));
}

#[test]
fn stored_values_that_can_be_computed_are_refused() {
    let not_canonical = "it is not in canonical form";
    let changes: [(&str, Change); 13] = [
        ("the name of an input", |f| f.tasks[0].1[0].0 = Some("0.csv".into())),
        ("the path of an output", |f| f.outcomes[0].content.3[0].0 = Some("0.csv".into())),
        ("the job of an outcome", |f| f.outcomes[1].job = Some(outcome(1).job)),
        ("the engine of an outcome", |f| f.outcomes[1].fingerprint = Some(Digest([8; 32]))),
        ("the job of commitments", |f| f.commits[0].0 = Some(outcome(0).job)),
        ("their count", |f| f.commits[1].1 = Some(1)),
        ("their root", |f| f.commits[2].2 = Some(agreements().commits[2].statement.payload.root)),
        ("a commitment", |f| f.commits[3].5[0].2 = Some(agreements().commits[3].leaves[0].hidden)),
        ("the root of reveals", |f| {
            f.reveals[2].2 = Some(agreements().reveals[2].statement.payload.root);
        }),
        ("a revealed outcome", |f| f.reveals[0].5[0].3 = Some(outcome(0).digest())),
        ("a set", |f| f.reveals[1].5[0].4 = Some(agreements().reveals[1].leaves[0].set)),
        ("the order of a part", |f| f.parts[0].order = Some(agreements().order)),
        ("an agreed outcome", |f| f.parts[0].tasks[1].1 = Some(outcome(1).digest())),
    ];
    for (name, change) in changes {
        assert_eq!(read(change), Err(not_canonical), "{name}");
    }
}

#[test]
fn executors_chosen_by_score_are_stored_once_and_in_order() {
    let (not_canonical, missing_item) =
        ("it is not in canonical form", "it refers to something that it does not hold");
    let node = |n: u8| identity::PublicKey([n; 32]);
    for (firsts, expected) in [
        (vec![(node(1), vec![0]), (node(2), vec![1])], Ok(())),
        (vec![(node(1), vec![0, 1])], Ok(())),
        (vec![(node(2), vec![0]), (node(1), vec![1])], Err(not_canonical)),
        (vec![(node(1), vec![0]), (node(1), vec![1])], Err(not_canonical)),
        (vec![(node(1), vec![1, 0])], Err(not_canonical)),
        (vec![(node(1), vec![0]), (node(2), vec![0])], Err(not_canonical)),
        (vec![(node(1), vec![])], Err(not_canonical)),
        (vec![(node(1), vec![2])], Err(missing_item)),
    ] {
        let mut packed = packed();
        packed.parts[0].firsts = firsts.clone();
        let bytes = canonical::encode(&packed);
        let read = unpack(&packed);
        if let Ok(receipt) = &read {
            assert_eq!(pack(receipt), bytes, "one form");
        }
        assert_eq!(read.map(drop), expected, "{firsts:?}");
    }
}

#[test]
fn items_that_are_unused_repeated_or_out_of_order_are_refused() {
    let not_canonical = "it is not in canonical form";
    let changes: [(&str, Change); 9] = [
        ("names in another order", |f| {
            f.cids.swap(0, 1);
            let swap = |at: &mut u32| *at = [1, 0].get(*at as usize).copied().unwrap_or(*at);
            f.tasks.iter_mut().for_each(|task| swap(&mut task.1[0].1));
        }),
        ("a name that nobody uses", |f| f.cids.push(Cid::of_value(&outcome(7)))),
        ("a name twice", |f| {
            f.cids.push(f.cids[0]);
            let content = &mut f.outcomes.last_mut().expect("there are two").content;
            content.5 = f.cids.len() as u32 - 1;
        }),
        ("batches in another order", |f| {
            f.commits.swap(0, 1);
            f.parts[0].commits.swap(0, 1);
        }),
        ("a batch that nobody uses", |f| {
            f.parts[0].commits.pop();
        }),
        ("reveals that nobody uses", |f| {
            f.parts[0].reveals.pop();
        }),
        ("a batch before its turn", |f| f.parts[0].reveals.swap(1, 2)),
        ("a batch written twice", |f| {
            let super::PackedBatch(job, count, root, by, signature, leaves) = &f.commits[0];
            let again = super::PackedBatch(*job, *count, *root, *by, *signature, leaves.clone());
            f.parts[0].commits.push(f.commits.len() as u32);
            f.commits.push(again);
        }),
        ("reveals written twice", |f| {
            let super::PackedBatch(job, count, root, by, signature, leaves) = &f.reveals[0];
            let again = super::PackedBatch(*job, *count, *root, *by, *signature, leaves.clone());
            f.parts[0].reveals.push(f.reveals.len() as u32);
            f.reveals.push(again);
        }),
    ];
    for (name, change) in changes {
        assert_eq!(read(change), Err(not_canonical), "{name}");
    }
}

#[test]
fn references_to_missing_items_are_refused() {
    let missing_item = "it refers to something that it does not hold";
    let changes: [(&str, Change); 4] = [
        ("a name", |f| {
            f.cids.pop();
        }),
        ("a batch", |f| f.parts[0].commits.push(f.commits.len() as u32)),
        ("an outcome", |f| {
            f.outcomes.pop();
        }),
        ("a reveal that opens a commitment", |f| f.reveals[0].5[0].1.0 += 9),
    ];
    for (name, change) in changes {
        assert_eq!(read(change), Err(missing_item), "{name}");
    }
}
