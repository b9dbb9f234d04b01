//! What receipts rely on: the home's signature on agreements, and rules and members in headers.

use crate::fixture::{Polity, agree, key, public};
use identity::{Digest, Signed};
use ledger::{CheckedTx, Refusal};
use protocol::{Agreements, Header, InvitationKind, MembershipProof, PROOF_RULES, Removal, Tx};

fn under(rules: u32) -> Polity {
    Polity::with(|params| params.rules = rules)
}

fn signed_by(node: u8, agreements: &Agreements) -> Tx {
    let mut agreements = agreements.clone();
    agreements.sign(&key(node));
    agree(agreements)
}

fn remove_106(polity: &mut Polity) {
    let removal = Signed::new(Removal { node: public(106) }, polity.network(), &key(1));
    polity.block(vec![Tx::Remove(removal)]);
}

/// Node 105 has chosen itself for a task of owner 1.
fn usurped(polity: &Polity) -> Agreements {
    let mut agreements = polity.agreed_by(&polity.order(1, 1), &[0], |_| vec![public(105)]);
    agreements.tasks[0].first = Some(public(105));
    Agreements { home: None, ..agreements }
}

#[test]
fn only_present_nodes_of_the_homes_owner_settle_its_tasks() {
    let mut polity = under(PROOF_RULES);
    polity.block(vec![polity.admission(InvitationKind::Machine, 1, 1, 106)]);
    let agreements = usurped(&polity);
    assert_eq!(polity.refusal(agree(agreements.clone())), Some(Refusal::NotSignedByHome));
    for other in [105, 150] {
        assert_eq!(
            polity.refusal(signed_by(other, &agreements)),
            Some(Refusal::NotTheHome(public(other)))
        );
    }
    for own in [101, 106] {
        assert_eq!(polity.refusal(signed_by(own, &agreements)), None);
    }
    remove_106(&mut polity);
    assert_eq!(polity.refusal(signed_by(106, &agreements)), Some(Refusal::Removed(public(106))));
    let home = polity.agreed(&agreements.order, &[0]).home;
    let copied = Tx::Agree(Box::new(Agreements { home, ..agreements }));
    assert!(CheckedTx::new(copied, polity.network()).is_err());
}

#[test]
fn blocks_under_earlier_rules_have_nothing_that_older_versions_cannot_read() {
    let mut polity = under(PROOF_RULES - 1);
    let agreements = usurped(&polity);
    assert_eq!(polity.refusal(signed_by(101, &agreements)), Some(Refusal::OlderRules(PROOF_RULES)));
    polity.block(vec![agree(agreements)]);
    assert_eq!((polity.ledger.tip().rules, polity.ledger.tip().members_root), (None, None));
}

#[test]
fn a_proposer_cannot_choose_the_rules_or_members_of_its_header() {
    let changes: [fn(&mut Header); 3] = [
        |header| header.rules = header.rules.xor(Some(PROOF_RULES)),
        |header| header.members_root = header.members_root.xor(Some(Digest([1; 32]))),
        |header| header.members_root = Some(Digest([1; 32])),
    ];
    for polity in [under(PROOF_RULES - 1), under(PROOF_RULES)] {
        for change in changes {
            let (mut block, _) = polity.ledger.propose(&key(101), polity.time(), []);
            assert!(polity.ledger.apply_final(&block).is_ok());
            change(&mut block.header);
            assert!(polity.ledger.apply_final(&block).is_err());
        }
    }
}

#[test]
fn the_present_roster_proves_the_members_of_every_earlier_block() {
    let mut polity = under(PROOF_RULES);
    polity.block(vec![polity.admission(InvitationKind::Machine, 1, 1, 106)]);
    let earlier = polity.ledger.tip().clone();
    polity.block(vec![polity.admission(InvitationKind::Owner, 2, 7, 107)]);
    remove_106(&mut polity);
    polity.block(Vec::new());
    let proves = |header: &Header| {
        [106, 107, 108].map(|node| {
            MembershipProof::prove(polity.ledger.roster(), header, &[public(node)].into()).is_some()
        })
    };
    assert_eq!(proves(&earlier), [true, false, false]);
    assert_eq!(proves(polity.ledger.tip()), [true, true, false]);
}

#[test]
fn agreements_of_others_do_not_use_the_submitters_share_of_the_pool() {
    let polity = under(PROOF_RULES);
    let early = Agreements { drawn: protocol::Height(1_000), ..usurped(&polity) };
    let party = |tx: Tx| {
        let tx = CheckedTx::new(tx, polity.network()).unwrap();
        polity.ledger.ticket(&tx, polity.time()).unwrap().party
    };
    assert_eq!(party(signed_by(101, &early)), Some(public(1)));
    assert_eq!(party(signed_by(105, &early)), Some(public(5)));
    assert_eq!(party(agree(early)), None);
}
