//! Explains why owners do not check each other's results, and what to do about it.

use api::NodeInfo;
use client::{exit::Exit, failure::Failure, text};
use protocol::{Distinct, Genesis};
use std::collections::BTreeSet;

pub(crate) const ONE_FOUNDER: &str = "this network has one founder, so its owners always count as \
                                      one, and never check each other's results";

/// The port is not the default one, which the node of the present network may use.
pub(crate) const FOUND_TOGETHER: &str = "\
To check each other, found a new network together, in new directories:
  each owner:  polity --data DIR key show --name NAME --listen 4871 > NAME.txt
  one owner:   polity found A.txt B.txt -o together.polity
  each owner:  polity --data DIR up --genesis together.polity";

/// Whether all owners of a network are one party for good. An invited owner joins the party of its
/// sponsor, and only an owner of another party can vouch for it.
pub(crate) fn has_one_founder(genesis: &Genesis) -> bool {
    genesis.founders.len() == 1 && genesis.params.distinct == Distinct::Owners
}

/// For commands after which the user may expect owners to check each other.
pub(crate) fn one_founder_note() -> String {
    format!("{}{FOUND_TOGETHER}", text::wrap_sentences(&format!("Note: {ONE_FOUNDER}.")))
}

/// The refusal of something that needs a second party, such as "--verify 2of2".
pub(crate) fn needs_second_founder(subject: &str) -> Failure {
    Failure::new(Exit::Refused, format!("{subject} is not possible: {ONE_FOUNDER}"))
        .next(FOUND_TOGETHER)
}

/// Adds to a refusal for too few owners that some of the connected ones count as one, if they do.
pub(crate) fn explain_shortage(refusal: Failure, nodes: &[NodeInfo]) -> Failure {
    let connected = || nodes.iter().filter(|info| info.connected);
    let owners: BTreeSet<_> = connected().map(|info| info.owner).collect();
    let parties: BTreeSet<_> = connected().map(|info| info.party).collect();
    if owners.len() <= parties.len() {
        return refusal;
    }
    let message = format!(
        "{}, not counting {}",
        refusal.message,
        text::plural(owners.len() - parties.len(), "invited owner")
    );
    Failure { message, ..refusal }.next(
        "an invited owner counts as its inviter until an independent owner vouches for it; see \
         COUNTS AS and CONNECTED in: polity node list",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::world::World;
    use api::NodeApi;
    use futures::FutureExt;

    #[test]
    fn only_a_sole_founder_rules_out_a_second_party() {
        let mut genesis = World::new().polity.genesis.clone();
        genesis.founders.truncate(2);
        assert!(!has_one_founder(&genesis));
        genesis.founders.truncate(1);
        assert!(has_one_founder(&genesis));
        genesis.params.distinct = Distinct::Nodes;
        assert!(!has_one_founder(&genesis), "its nodes check each other");
    }

    #[test]
    fn a_refusal_names_connected_owners_that_do_not_count() {
        let world = World::new();
        let mut nodes = world.polity.nodes().now_or_never().unwrap().unwrap();
        nodes.iter_mut().for_each(|info| info.connected = true);
        let refusal = Failure::new(Exit::Refused, "3 owners are connected");
        assert_eq!(explain_shortage(refusal.clone(), &nodes), refusal);
        nodes[1].party = nodes[0].party;
        let explained = explain_shortage(refusal.clone(), &nodes);
        assert_eq!(explained.message, "3 owners are connected, not counting 1 invited owner");
        assert!(explained.next.unwrap().contains("vouches"));
        nodes[1].connected = false;
        assert_eq!(explain_shortage(refusal.clone(), &nodes), refusal);
    }

    #[test]
    fn vouching_is_refused_in_a_network_with_one_founder() {
        let world = World::new();
        let line = format!("vouch {}", identity::SecretKey::from_seed([9; 32]).public());
        assert_eq!(world.run_polity(&line), Exit::Success);
        let genesis = &world.polity.genesis;
        let founder = genesis.founders[..1].to_vec();
        let alone = Genesis::found("a".into(), genesis.founded, founder, 1, Default::default());
        std::fs::write(world.data.root().join("genesis.polity"), alone.unwrap().encode()).unwrap();
        assert_eq!(world.run_polity(&line), Exit::Refused);
    }
}
