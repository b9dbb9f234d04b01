//! An owner takes one of its nodes out of the network, forever.

use crate::{Effect, Ledger, Refusal, roster_history::RosterChange};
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
    ledger.check_does_not_vote(&node)?;
    ledger.remove_node(node, height, time);
    effects.push(Effect::RosterChanged { height });
    Ok(())
}

fn liability_key(node: &PublicKey) -> Digest {
    Digest::of("polity removed node", &[&node.0])
}

impl Ledger {
    /// Checks that a node is not a validator, and is not elected as one.
    pub(super) fn check_does_not_vote(&self, node: &PublicKey) -> Result<(), Refusal> {
        let is_elected = self.next_validators().is_some_and(|(_, next)| next.contains(node));
        if is_elected || self.validators.contains(node) {
            return Err(Refusal::StillVotes(*node));
        }
        Ok(())
    }

    pub(super) fn remove_node(&mut self, node: PublicKey, height: Height, time: Time) {
        self.change_roster(height, RosterChange::RemoveNode(node));
        self.spent.insert(liability_key(&node), time.after_ms(self.params.job_lifetime_ms));
        self.note_removal(&node, time);
    }

    /// When a node was removed. Known for as long as its owner answers for it.
    pub(crate) fn removed_at(&self, node: &PublicKey) -> Option<Time> {
        let until = self.spent.get(&liability_key(node))?;
        Some(Time(until.0.saturating_sub(self.params.job_lifetime_ms)))
    }

    /// The owner that answers for a fault of a node. It does so for a removed node until the jobs
    /// of that time have expired: no shorter, or a liar could escape; no longer, or a thief of the
    /// node's key could have the owner sanctioned forever.
    pub(crate) fn liable_owner(&self, node: &PublicKey) -> Result<PublicKey, Refusal> {
        if self.roster.removed_node(node).is_some()
            && self.spent.get(&liability_key(node)).is_none()
        {
            return Err(Refusal::Removed(*node));
        }
        self.owner_ever(node)
    }
}
