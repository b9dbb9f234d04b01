//! The labels of nodes, and edge devices.

use super::{COMPLETED, command, labels, polity};
use crate::fixture::{Polity, public};
use ledger::Refusal;
use protocol::{
    InvitationKind, KeyPurpose, RULES, Time,
    fleet::{DeviceInfo, EdgeVoucher, Hold},
};

const MONTH_MS: u64 = 30 * 86_400_000;

#[test]
fn a_node_numbers_its_labels_so_that_none_can_be_replayed() {
    let mut polity = polity();
    let first = polity.labels_tx(106, 1, &[("site", "lab1")]);
    polity.block(vec![first.clone(), polity.labels_tx(106, 2, &[("site", "lab2")])]);
    for outdated in [first, polity.labels_tx(106, 2, &[]), polity.labels_tx(106, u64::MAX, &[])] {
        assert_eq!(polity.refuse(outdated), Refusal::Outdated);
    }
    assert_eq!(polity.ledger.device(&public(106)).unwrap().labels, labels(&[("site", "lab2")]));
    assert!(polity.flaw(polity.labels_tx(106, 3, &[("a b", "c")])).contains("labels"));
}

#[test]
fn only_nodes_set_their_own_labels() {
    let mut polity = polity();
    polity.take(polity.edge(1, 41, Some(101), polity.time()));
    polity.remove(109);
    for other in [1, 41, 109] {
        let refusal = polity.refuse(polity.labels_tx(other, 1, &[("site", "lab1")]));
        assert_eq!(refusal, Refusal::NotANode(public(other)));
    }
}

#[test]
fn an_edge_device_runs_commands_until_its_owner_removes_it() {
    let mut polity = polity();
    let added = polity.edge(1, 41, Some(106), polity.time());
    polity.take(added.clone());
    let (device, owner, via) = (public(41), public(1), Some(public(106)));
    let info = DeviceInfo { device, owner, labels: labels(&[("role", "pump")]), via, online: None };
    assert_eq!(polity.ledger.devices().last(), Some(info));
    let [first, second] = [(); 2].map(|()| polity.give(command(&[41])));
    assert_eq!(polity.refuse(polity.start(first, 106)), Refusal::NotNamed(public(106)));
    polity.run(first, 41, COMPLETED);
    polity.take(polity.edge(1, 41, None, polity.time()));
    polity.assert_held(second, 41, Hold::NoMatch);
    assert_eq!((polity.ledger.device(&device), polity.ledger.devices().count()), (None, 9));
    assert_eq!(polity.refuse(added.clone()), Refusal::Outdated);
    polity.block_at(Time(MONTH_MS), vec![]);
    assert_eq!(polity.ledger.edge_voucher(&device), None);
    assert!(matches!(polity.refuse(added), Refusal::Expired { .. }));
}

#[test]
fn an_owner_vouches_only_for_a_free_key_at_its_own_node() {
    let mut polity = polity();
    polity.take(polity.edge(1, 41, Some(101), polity.time()));
    polity.remove(109);
    polity.new_key(1, KeyPurpose::Rotation, 11);
    let refuse = |by, device, node| polity.refuse(polity.edge(by, device, node, polity.time()));
    let not_of_2 = |node| Refusal::NotTheOwner { by: public(2), node: public(node) };
    assert_eq!(refuse(2, 41, Some(102)), not_of_2(41));
    assert_eq!(refuse(2, 41, None), not_of_2(41));
    assert_eq!(refuse(2, 42, Some(101)), not_of_2(101));
    assert_eq!(refuse(2, 106, Some(102)), Refusal::Admitted(public(106)));
    assert_eq!(refuse(2, 109, Some(102)), Refusal::Admitted(public(109)));
    assert_eq!(refuse(101, 42, Some(101)), Refusal::NotAnOwner(public(101)));
    assert_eq!(refuse(1, 42, Some(101)), Refusal::ReplacedKey(public(1)));
    assert_eq!(refuse(11, 42, Some(109)), Refusal::NotANode(public(109)));
    assert_eq!(refuse(11, 42, None), Refusal::NotADevice(public(42)));
    let ahead = polity.edge(11, 42, Some(101), polity.time().after_ms(EdgeVoucher::LIFETIME_MS));
    assert!(matches!(polity.refuse(ahead), Refusal::Early { .. }));
    polity.take(polity.edge(11, 41, None, polity.time()));
}

#[test]
fn a_voucher_for_the_key_of_a_later_node_gives_no_power_over_it() {
    let mut polity = polity();
    polity.take(polity.edge(1, 110, Some(101), polity.time()));
    let job = polity.give(command(&[110]));
    polity.take(polity.admission(InvitationKind::Machine, 2, 2, 110));
    polity.assert_held(job, 110, Hold::NoRight);
    let found = polity.ledger.devices().filter(|info| info.device == public(110));
    assert_eq!(found.map(|info| (info.owner, info.via)).collect::<Vec<_>>(), [(public(2), None)]);
}

#[test]
fn a_voucher_from_a_clock_that_was_ahead_cannot_be_replayed_after_the_removal() {
    let mut genesis = Polity::of_one_owner().genesis;
    genesis.params.rules = RULES;
    let mut polity = Polity { ledger: ledger::Ledger::genesis(&genesis), genesis };
    let added = polity.edge(1, 41, Some(101), Time(MONTH_MS));
    polity.block(vec![added.clone(), polity.edge(1, 41, None, Time(MONTH_MS + 1))]);
    polity.block_at(Time(MONTH_MS), vec![]);
    assert_eq!(polity.refuse(added), Refusal::Outdated);
}
