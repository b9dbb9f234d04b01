//! How much grants, orders, edge devices and revocations can make every node store.

use super::{Polity, grant, polity, public};
use crate::fixture::numbered_key;
use identity::Digest;
use ledger::{Quota, Refusal};
use protocol::{
    Job, Time,
    fleet::{EdgeVoucher, FleetTx, Grant, GrantChain, Labels, Permission},
    limits,
};

/// A grant of owner 1 with this many rights, as a version without the limit signs it.
fn wide_grant(polity: &Polity, rights: usize) -> GrantChain {
    let mut grant = grant(31);
    grant
        .may
        .extend((1..rights).map(|n| format!("write:{n:0>200}").parse::<Permission>().unwrap()));
    vec![polity.sign(1, grant)].try_into().unwrap()
}

#[test]
fn a_grant_has_a_limited_number_of_rights() {
    let refusals = |polity: Polity, rights| {
        let chain = wide_grant(&polity, rights);
        let order = polity.order_tx(31, polity.granted_job(&chain, &[101]));
        [order, polity.revocation(1, &chain)].map(|tx| polity.refusal(tx))
    };
    assert_eq!(refusals(polity(), limits::GRANT_RIGHTS), [None, None]);
    for refusal in refusals(polity(), limits::GRANT_RIGHTS + 1) {
        assert!(refusal.unwrap().to_string().contains("more than 256 rights"));
    }
    let older = Polity::with(|params| params.rules = 7);
    assert_eq!(refusals(older, 3_000), [None, None], "blocks of older rules still apply");
}

#[test]
fn large_orders_count_by_their_bytes() {
    let mut polity = polity();
    let chain = wide_grant(&polity, limits::GRANT_RIGHTS);
    let order = |polity: &Polity, n: u64| {
        let nonce = Digest::of("nonce", &[&n.to_be_bytes()]);
        polity.order_tx(31, Job { nonce, ..polity.granted_job(&chain, &[101]) })
    };
    let (taken, refusal) = polity.flood(10, order);
    assert_eq!(refusal, Refusal::TooManyDevices(100_000));
    assert!(taken as usize * order(&polity, 0).encode().len() < 4 << 20);
}

#[test]
fn edge_devices_count_with_their_labels_and_can_always_be_removed() {
    let labels: Labels =
        (0..limits::LABELS).map(|n| (format!("l{n:0>62}"), "v".repeat(63))).collect();
    let voucher = |polity: &Polity, n, node| {
        let (device, labels) = (numbered_key("edge", n).public(), labels.clone());
        let voucher = EdgeVoucher { device, node, labels, issued: polity.time() };
        FleetTx::Edge(polity.sign(1, voucher)).into()
    };
    let mut polity = polity();
    let (_, refusal) = polity.flood(500, |polity, n| voucher(polity, n, Some(public(101))));
    assert!(matches!(refusal, Refusal::OverQuota { quota: Quota::DeviceBytes, .. }), "{refusal}");
    polity.take(voucher(&polity, 0, None));
}

#[test]
fn holders_cannot_use_up_the_revocations_of_the_owner() {
    let mut polity = polity();
    let parent = polity.chain(None, 1, grant(31));
    let left =
        |polity: &Polity, by| polity.ledger.quota_left(&public(by), &public(1), Quota::Revocations);
    let revoke = |n| {
        let derived = Grant { issued: Time(n), ..grant(32) };
        polity.revocation(31, &polity.chain(Some(&parent), 31, derived))
    };
    polity.block((0..3).map(revoke).collect());
    assert_eq!([1, 31, 33].map(|by| left(&polity, by)), [100_000, 99_997, 99_997]);
}
