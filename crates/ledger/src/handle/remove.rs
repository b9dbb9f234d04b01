//! An owner takes one of its nodes out of the network, for ever.

use crate::{Effect, Ledger, Refusal};
use identity::Signed;
use protocol::{Height, Removal};

/// The first rules under which nodes are removed.
const RULES: u32 = 4;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    removal: &Signed<Removal>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let (node, by) = (removal.payload.node, ledger.owner_signing_with(&removal.by)?);
    if ledger.rules.current < RULES {
        return Err(Refusal::OlderRules(RULES));
    }
    if ledger.roster.removed_node(&node).is_some() {
        return Err(Refusal::NothingNew);
    }
    if ledger.owner_of(&node)? != by {
        return Err(Refusal::NotTheOwner { by, node });
    }
    let next = ledger.election.next.as_ref().map(|(_, next)| next.as_slice());
    if ledger.validators.contains(&node) || next.is_some_and(|next| next.contains(&node)) {
        return Err(Refusal::StillVotes(node));
    }
    ledger.change_roster(height, |roster| {
        roster.remove_node(&node);
    });
    effects.push(Effect::RosterChanged { height });
    Ok(())
}
