//! An owner takes one of its nodes out of the network, for ever.

use crate::{Effect, Ledger, Refusal};
use identity::{Digest, PublicKey, Signed};
use protocol::{Height, Removal, Time};

/// The first rules under which nodes are removed.
const REMOVAL_RULES: u32 = 4;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    removal: &Signed<Removal>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let (node, by) = (removal.payload.node, ledger.owner_signing_with(&removal.by)?);
    if ledger.rules.current < REMOVAL_RULES {
        return Err(Refusal::OlderRules(REMOVAL_RULES));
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
    ledger.spent.insert(liability_key(&node), time.after_ms(ledger.params.job_lifetime_ms));
    ledger.note_removal(&node, time);
    effects.push(Effect::RosterChanged { height });
    Ok(())
}

fn liability_key(node: &PublicKey) -> Digest {
    Digest::of("polity removed node", &[&node.0])
}

impl Ledger {
    /// The owner that answers for a fault of a node. It does so for a removed node until the jobs of
    /// that time have expired: no shorter, or a liar could escape; no longer, or a thief of the node's
    /// key could have the owner sanctioned for ever.
    pub(crate) fn liable_owner(&self, node: &PublicKey) -> Result<PublicKey, Refusal> {
        if self.roster.removed_node(node).is_some()
            && self.spent.get(&liability_key(node)).is_none()
        {
            return Err(Refusal::Removed(*node));
        }
        self.owner_ever(node)
    }
}
