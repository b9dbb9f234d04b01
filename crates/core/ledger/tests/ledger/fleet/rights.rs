//! Grants, their revocation, and the keys of owners.

use super::{COMPLETED, command, grant, labels, polity};
use crate::fixture::{Polity, key, public};
use identity::{Digest, NetworkId, Signed};
use ledger::Refusal;
use protocol::{
    Job, KeyPurpose, Time,
    fleet::{Command, Grant, GrantChain, Hold, Permission},
};

impl Polity {
    /// Why a key cannot command node 106 with a chain.
    #[track_caller]
    fn refuse_holder(&self, by: u8, chain: &GrantChain) -> Refusal {
        self.refuse(self.order_tx(by, self.granted_job(chain, &[106])))
    }

    /// Extends a chain without the checks of [`GrantChain::sign`].
    fn extend(&self, parent: &GrantChain, by: u8, grant: Grant) -> GrantChain {
        let last = self.sign(by, Grant { parent: Some(parent.id()), ..grant });
        [parent.grants(), &[last]].concat().try_into().unwrap()
    }

    /// Checks that neither an order nor a revocation can carry a chain.
    #[track_caller]
    fn assert_malformed(&self, chain: &GrantChain, expected: &str) {
        for tx in [self.order_tx(32, self.granted_job(chain, &[106])), self.revocation(1, chain)] {
            let flaw = self.flaw(tx);
            assert!(flaw.contains(expected), "{flaw}");
        }
    }
}

#[test]
fn a_grant_that_was_passed_on_covers_only_its_labels() {
    let mut polity = polity();
    polity.take(polity.labels_tx(106, 1, &[("site", "lab1")]));
    polity.take(polity.labels_tx(102, 1, &[("site", "lab1")]));
    let wide = polity.chain(None, 1, grant(31));
    let narrow = Grant { labels: labels(&[("site", "lab1")]), ..grant(32) };
    let narrow = polity.chain(Some(&wide), 31, narrow);
    for other in [107, 102] {
        let order = polity.order_tx(32, polity.granted_job(&narrow, &[106, other]));
        assert_eq!(polity.refuse(order), Refusal::NoRight(public(other)));
    }
    polity.place(31, polity.granted_job(&wide, &[106, 107]));
    let job = polity.place(32, polity.granted_job(&narrow, &[106]));
    polity.take(polity.labels_tx(106, 2, &[("site", "lab2")]));
    polity.assert_held(job, 106, Hold::NoRight);
    polity.take(polity.labels_tx(106, 3, &[("site", "lab1")]));
    polity.run(job, 106, COMPLETED);
}

#[test]
fn one_order_joins_the_grants_of_several_owners() {
    let mut polity = polity();
    let grants = vec![polity.chain(None, 2, grant(1)), polity.chain(None, 3, grant(1))];
    let job = polity.give(Command { grants: grants.clone(), ..command(&[101, 102, 103]) });
    polity.take(polity.revocation(2, &grants[0]));
    assert_eq!([101, 102, 103].map(|it| polity.hold(job, it)), [None, Some(Hold::NoRight), None]);
}

#[test]
fn only_its_holder_uses_a_grant_or_passes_it_on() {
    let polity = polity();
    let first = polity.chain(None, 1, grant(31));
    assert_eq!(polity.refuse_holder(32, &first), Refusal::NotTheHolder(public(32)));
    let stolen = polity.chain(Some(&first), 32, grant(32));
    assert_eq!(polity.refuse_holder(32, &stolen), Refusal::NotTheHolder(public(32)));
    for stranger in [33, 101] {
        let chain = polity.chain(None, stranger, grant(31));
        assert_eq!(polity.refuse_holder(31, &chain), Refusal::GrantOfStranger(public(stranger)));
    }
    let of_other = polity.chain(None, 2, grant(31));
    assert_eq!(polity.refuse_holder(31, &of_other), Refusal::NoRight(public(106)));
    let read = polity.chain(None, 1, Grant { may: [Permission::Read].into(), ..grant(31) });
    let expected = Refusal::GrantDoesNotAllow(read.id(), Permission::Run);
    assert_eq!(polity.refuse_holder(31, &read), expected);
}

#[test]
fn a_grant_cannot_be_widened() {
    let polity = polity();
    let narrow = |holder| Grant {
        may: [Permission::Read].into(),
        labels: labels(&[("site", "lab1")]),
        ..grant(holder)
    };
    let parent = polity.chain(None, 1, narrow(31));
    assert_eq!(polity.extend(&parent, 31, narrow(32)).check(polity.network()), Ok(()));
    for wider in [
        Grant { may: [Permission::Run].into(), ..narrow(32) },
        Grant { labels: labels(&[]), ..narrow(32) },
        Grant { labels: labels(&[("site", "lab2")]), ..narrow(32) },
        Grant { until: narrow(32).until.after_ms(1), ..narrow(32) },
    ] {
        polity.assert_malformed(&polity.extend(&parent, 31, wider.clone()), "wider");
        assert!(GrantChain::sign(Some(&parent), wider, polity.network(), &key(31)).is_err());
    }
    let mut changed = parent.grants().to_vec();
    changed[0].payload.labels.clear();
    polity.assert_malformed(&changed.try_into().unwrap(), "changed afterwards");
}

#[test]
fn a_grant_holds_neither_in_another_network_nor_under_another_parent() {
    let polity = polity();
    let foreign = Signed::new(grant(32), NetworkId(Digest([9; 32])), &key(1));
    polity.assert_malformed(&vec![foreign].try_into().unwrap(), "another network");
    let parent = polity.chain(None, 1, grant(31));
    let child = polity.chain(Some(&parent), 31, grant(32)).last().clone();
    let later = polity.chain(None, 1, Grant { issued: Time(1_001), ..grant(31) });
    for other in [later, polity.chain(None, 2, grant(31))] {
        let moved = vec![other.last().clone(), child.clone()];
        polity.assert_malformed(&moved.try_into().unwrap(), "another chain");
    }
    polity.assert_malformed(&vec![child].try_into().unwrap(), "another chain");
}

#[test]
fn a_chain_has_one_to_eight_grants() {
    let mut polity = polity();
    let first = polity.chain(None, 1, grant(31));
    let longest = (31..38).fold(first, |chain, by| polity.chain(Some(&chain), by, grant(by + 1)));
    polity.place(38, polity.granted_job(&longest, &[106]));
    assert!(GrantChain::sign(Some(&longest), grant(39), polity.network(), &key(38)).is_err());
    assert!(GrantChain::try_from(Vec::new()).is_err());
}

#[test]
fn an_expired_grant_stops_new_orders_and_devices_that_have_not_begun() {
    let mut polity = polity();
    let until = Time(20_000);
    let chain = polity.chain(None, 1, Grant { until, ..grant(31) });
    let job = polity.place(31, polity.granted_job(&chain, &[106, 107]));
    polity.block_at(until, vec![polity.start(job, 106)]);
    polity.take(polity.record(job, 106, COMPLETED));
    polity.assert_held(job, 107, Hold::NoRight);
    assert_eq!(
        polity.refuse_holder(31, &chain),
        Refusal::GrantExpired { grant: chain.id(), until }
    );
}

#[test]
fn a_revocation_stops_all_derived_grants_within_its_block() {
    let mut polity = polity();
    let parent = polity.chain(None, 1, grant(31));
    let child = polity.chain(Some(&parent), 31, grant(32));
    let job = polity.place(32, polity.granted_job(&child, &[106, 107]));
    polity.take(polity.start(job, 106));
    let txs = [polity.revocation(1, &parent), polity.start(job, 107)].map(|tx| polity.checked(tx));
    assert_eq!(polity.ledger.propose(&key(101), polity.time(), &txs).0.txs.len(), 1);
    polity.take(polity.revocation(1, &parent));
    polity.assert_held(job, 107, Hold::NoRight);
    let revoked = Refusal::GrantRevoked(parent.id());
    assert_eq!(polity.refuse_holder(31, &parent), revoked);
    assert_eq!(polity.refuse_holder(32, &child), revoked);
    assert_eq!(polity.refuse(polity.revocation(1, &parent)), revoked);
    polity.take(polity.record(job, 106, COMPLETED));
}

#[test]
fn only_the_signers_of_a_chain_revoke_it_and_its_parent_stays() {
    let mut polity = polity();
    let parent = polity.chain(None, 1, grant(31));
    let child = polity.chain(Some(&parent), 31, grant(32));
    for (by, chain) in [(2, &child), (32, &child), (101, &child), (31, &parent)] {
        assert_eq!(polity.refuse(polity.revocation(by, chain)), Refusal::NotTheIssuer(public(by)));
    }
    assert_eq!(polity.refusal(polity.revocation(1, &child)), None);
    polity.take(polity.revocation(31, &child));
    assert_eq!(polity.refuse_holder(32, &child), Refusal::GrantRevoked(child.id()));
    polity.place(31, polity.granted_job(&parent, &[106]));
}

#[test]
fn a_rotation_keeps_earlier_grants_and_orders() {
    let mut polity = polity();
    let earlier = polity.chain(None, 1, grant(31));
    let running = polity.give(command(&[106]));
    polity.new_key(1, KeyPurpose::Rotation, 11);
    let issued = Time(20_000);
    polity.block_at(issued, vec![polity.start(running, 106)]);
    polity.place(31, polity.granted_job(&earlier, &[106]));
    let replaced = Refusal::ReplacedKey(public(1));
    let late = |by| polity.chain(None, by, Grant { issued, ..grant(31) });
    let (of_old, of_new) = (late(1), late(11));
    assert_eq!(polity.refuse_holder(31, &of_old), replaced);
    polity.place(31, polity.granted_job(&of_new, &[106]));
    let job = Job { issued, ..polity.fleet_job(command(&[106])) };
    assert_eq!(polity.refuse(polity.order_tx(1, job.clone())), replaced);
    assert_eq!(polity.refuse(polity.order_tx(11, job.clone())), Refusal::NotAnOwner(public(11)));
    polity.place(11, Job { owner: Some(public(1)), ..job });
    assert_eq!(polity.refuse(polity.revocation(1, &earlier)), replaced);
    polity.take(polity.revocation(11, &earlier));
}

#[test]
fn a_revoked_key_loses_its_grants_and_orders() {
    let mut polity = polity();
    let chain = polity.chain(None, 1, grant(31));
    let jobs = [polity.give(command(&[106])), polity.place(31, polity.granted_job(&chain, &[106]))];
    polity.new_key(1, KeyPurpose::Recovery, 21);
    let of_recovery_key = polity.chain(None, 21, grant(31));
    assert_eq!(polity.refuse_holder(31, &of_recovery_key), Refusal::ReplacedKey(public(21)));
    polity.new_key(21, KeyPurpose::Revocation, 11);
    jobs.into_iter().for_each(|job| polity.assert_held(job, 106, Hold::NoRight));
    let replaced = Refusal::ReplacedKey(public(1));
    assert_eq!(polity.refuse_holder(31, &chain), replaced);
    assert_eq!(polity.refuse(polity.order_tx(1, polity.fleet_job(command(&[106])))), replaced);
}

#[test]
fn a_grant_to_an_owner_follows_its_keys() {
    let mut polity = polity();
    let chain = polity.chain(None, 2, grant(1));
    polity.new_key(1, KeyPurpose::Revocation, 11);
    let job = polity.granted_job(&chain, &[102]);
    assert_eq!(polity.refuse(polity.order_tx(1, job.clone())), Refusal::ReplacedKey(public(1)));
    polity.place(11, Job { owner: Some(public(1)), ..job });
    let of_thief = polity.chain(Some(&chain), 1, grant(31));
    assert_eq!(polity.refuse_holder(31, &of_thief), Refusal::ReplacedKey(public(1)));
}

#[test]
fn a_grant_to_write_narrows_by_name_and_reaches_the_ledger_only_under_its_rules() {
    let write = |holder, name: &str| Grant {
        may: [format!("write:{name}").parse().unwrap()].into(),
        ..grant(holder)
    };
    let mut polity = polity();
    let wide = polity.chain(None, 1, write(31, "results"));
    let narrow = polity.chain(Some(&wide), 31, write(32, "results/ben"));
    assert_eq!(
        polity.refuse_holder(32, &narrow),
        Refusal::GrantDoesNotAllow(narrow.id(), Permission::Run)
    );
    polity.assert_malformed(&polity.extend(&wide, 31, write(32, "results2")), "wider");
    polity.take(polity.revocation(1, &narrow));
    let older = Polity::with(|params| params.rules = 5);
    let chain = older.chain(None, 1, write(31, "results"));
    assert_eq!(older.refuse(older.revocation(1, &chain)), Refusal::OlderRules(6));
}

#[test]
fn a_licence_is_revoked_only_under_its_rules_and_never_if_it_is_offline() {
    let revocation = |polity: &Polity, offline| {
        let mut licence = Grant { may: [Permission::Call("a".into())].into(), ..grant(31) };
        (licence.limits.paths, licence.limits.offline) = (["/v1".into()].into(), offline);
        polity.revocation(1, &polity.chain(None, 1, licence))
    };
    let mut polity = Polity::with(|params| params.rules = 8);
    polity.take(revocation(&polity, false));
    assert!(polity.refuse(revocation(&polity, true)).to_string().contains("cannot be revoked"));
    let older = Polity::with(|params| params.rules = 7);
    assert_eq!(older.refuse(revocation(&older, false)), Refusal::OlderRules(8));
}
