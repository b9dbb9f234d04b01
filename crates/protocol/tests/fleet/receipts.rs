//! The receipt of a command, and the proofs of inclusion that it needs.

use super::fixture::{
    block, completion, control, edge_voucher, files, job, key, network, node_labels, order,
    receipt, record, sign, start,
};
use identity::{Digest, NetworkId, canonical};
use protocol::{
    Height, Job, Kind, ReceiptError, Time, Tx,
    fleet::{Action, CommandReceipt, DeviceEnd, DeviceRecord},
    limits,
    merkle::Inclusion,
};

#[track_caller]
fn assert_refused(expected: &str, change: impl FnOnce(&mut CommandReceipt)) {
    let mut receipt = receipt();
    change(&mut receipt);
    let error = receipt.verify(None).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn the_proofs_of_all_leaves_are_those_of_each() {
    for size in 0..=33_u8 {
        let leaves: Vec<_> = (0..size).map(|leaf| [leaf]).collect();
        let each: Vec<_> =
            (0..leaves.len()).map(|at| Inclusion::of(&leaves, at).unwrap()).collect();
        assert_eq!(Inclusion::of_all(&leaves), each);
    }
}

#[test]
fn a_receipt_shows_who_did_what() {
    let bytes = receipt().encode();
    assert!(CommandReceipt::has_magic(&bytes));
    let report = CommandReceipt::decode(&bytes).unwrap().verify(Some(network())).unwrap();
    assert_eq!((report.job, report.ordered, &report.order), (job(), Height(3), &order()));
    assert_eq!(report.actions, [(Time(5_000), Action::OpenNextWave)]);
    assert!(report.devices.iter().all(|device| device.owner == Some(key(1).public())));
    let shown = report.devices.into_iter().map(|it| (it.wave, it.started, it.record, it.files));
    let expected = [
        (1, Some(Time(3_000)), Some((Time(5_000), completion())), files()),
        (1, Some(Time(5_000)), None, Vec::new()),
        (2, None, None, Vec::new()),
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    let other = receipt().verify(Some(NetworkId(Digest([9; 32]))));
    assert!(matches!(other, Err(ReceiptError::OtherNetwork { .. })));
}

#[test]
fn every_changed_byte_of_the_file_is_refused() {
    let mut bytes = receipt().encode();
    for at in 0..bytes.len() {
        bytes[at] ^= 1;
        assert!(CommandReceipt::decode(&bytes).is_err(), "byte {at}");
        bytes[at] ^= 1;
    }
}

#[test]
fn no_changed_byte_under_a_right_checksum_changes_the_report() {
    let (mut bytes, good) = (canonical::encode(&receipt()), receipt().verify(None).unwrap());
    // One bit in eleven bytes, each bit in turn: all of them would take minutes.
    for at in (0..bytes.len()).step_by(11) {
        bytes[at] ^= 1 << (at % 8);
        let changed = canonical::decode::<CommandReceipt>(&bytes, limits::RECEIPT_BYTES).ok();
        // The root of a tree does not fix the size in a proof, so some changes mean nothing.
        let report = changed.and_then(|changed| changed.verify(None).ok());
        assert!(report.is_none_or(|report| report == good), "byte {at}");
        bytes[at] ^= 1 << (at % 8);
    }
}

#[test]
fn parts_cannot_be_swapped_or_repeated() {
    assert_refused("out of order", |it| it.blocks.swap(0, 1));
    assert_refused("repeat", |it| it.blocks.push(it.blocks[1].clone()));
    assert_refused("out of order", |it| it.blocks[1].txs.swap(0, 2));
    assert_refused("repeat", |it| {
        let control = it.blocks[1].txs[2].clone();
        it.blocks[1].txs.push(control);
    });
    assert_refused("begin with an order", |it| drop(it.blocks.remove(0)));
    assert_refused("begin with an order", |it| it.blocks.clear());
    assert_refused("task table", |it| it.table.args.push("x".into()));
    assert_refused("lists of files", |it| it.files[0][0].size_bytes += 1);
    assert_refused("has an owner", |it| it.vouchers.push(it.vouchers[0].clone()));
}

#[test]
fn only_final_transactions_count() {
    let changes: [fn(&mut CommandReceipt); 5] = [
        |it| it.blocks[1].finality = it.blocks[0].finality.clone(),
        |it| it.blocks[1].finality.certificate.signatures.clear(),
        |it| it.blocks[1].header.time = Time(1),
        |it| it.blocks[1].txs[0].0 = start(41),
        |it| it.blocks[1].txs[2].0 = control(Action::Cancel),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut receipt = receipt();
        change(&mut receipt);
        assert!(receipt.verify(None).is_err(), "change {number}");
    }
}

#[test]
fn validators_that_lie_cannot_add_records_or_other_transactions() {
    let with = |tx: Tx| move |it: &mut CommandReceipt| it.blocks.push(block(6, &[tx]));
    let failure = DeviceRecord::new(job(), DeviceEnd::Failed, "");
    assert_refused("two records", with(record(101, failure.clone())));
    assert_refused("does not name", with(record(106, failure.clone())));
    let mut forged = sign(106, failure.clone());
    forged.by = key(105).public();
    assert_refused("signature", with(protocol::fleet::FleetTx::Record(forged).into()));
    let sweep = Job { kind: Kind::Sweep, command: None, ..order().payload };
    assert_refused(
        "something else",
        with(record(105, DeviceRecord { job: sweep.id(), ..failure })),
    );
    assert_refused("something else", with(node_labels()));
    let sweep = Tx::Order(sign(1, sweep).into());
    assert_refused("order is not a command", |it| it.blocks = vec![block(3, &[sweep])]);
}

#[test]
fn the_voucher_of_a_stranger_names_no_owner() {
    let receipt = CommandReceipt { edge_vouchers: vec![edge_voucher(2)], ..receipt() };
    assert_eq!(receipt.verify(None).unwrap().devices[2].owner, None);
}
