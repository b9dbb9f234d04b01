//! Nodes that their owners take out of the network.

use crate::{
    fixture::{Polity, key, public},
    rules::updated,
};
use identity::Signed;
use ledger::{Effect, Refusal};
use protocol::{Removal, Right, Tx};

fn removal(polity: &Polity, by: u8, node: u8) -> Tx {
    Tx::Remove(Signed::new(Removal { node: public(node) }, polity.network(), &key(by)))
}

#[test]
fn an_owner_removes_its_node_for_ever_unless_it_votes() {
    let mut polity = updated();
    let stranger = removal(&polity, 4, 105);
    let expected = Refusal::NotTheOwner { by: public(4), node: public(105) };
    assert_eq!(polity.refusal(stranger), Some(expected));
    let validator = removal(&polity, 1, 101);
    assert_eq!(polity.refusal(validator), Some(Refusal::StillVotes(public(101))));
    let own = removal(&polity, 5, 105);
    let effects = polity.block(vec![own.clone()]);
    assert_eq!(effects, [Effect::RosterChanged { height: polity.height() }]);
    let roster = polity.ledger.roster();
    assert_eq!(roster.node(&public(105)), None);
    assert!(roster.removed_node(&public(105)).is_some());
    assert_eq!(roster.parties(), 4, "it gets no more tasks");
    assert_eq!(polity.refusal(own), Some(Refusal::NothingNew));
    let old = Polity::new();
    assert_eq!(old.refusal(removal(&old, 5, 105)), Some(Refusal::OlderRules(4)));
}

#[test]
fn an_owner_pays_for_a_lie_of_a_removed_node_for_as_long_as_a_job_lasts() {
    let mut polity = updated();
    let order = polity.order(2, 3);
    let removal = removal(&polity, 5, 105);
    polity.block(vec![removal]);
    let accusation = polity.accuse_in(&order, 102, 105, polity.commits(105, &order, 0));
    let effects = polity.block(vec![accusation]);
    let found = effects.iter().find_map(|effect| match effect {
        Effect::Sanctioned(sanction) => Some((sanction.owner, sanction.right)),
        _ => None,
    });
    assert_eq!(found, Some((public(5), Right::Execute)));
    polity.block_at(polity.time().after_ms(polity.genesis.params.job_lifetime_ms), vec![]);
    let late = polity.accuse_in(&order, 102, 105, polity.commits(105, &order, 1));
    assert_eq!(polity.refusal(late), Some(Refusal::Removed(public(105))));
}
