//! A validator votes to expel an owner. The vote that completes a quorum takes effect at once.

use super::order;
use crate::{Effect, Ledger, Refusal, roster_history::RosterChange};
use identity::{Digest, PublicKey, Signed};
use protocol::{Certificate, ExpulsionVote, Height, Time};
use std::collections::BTreeSet;

/// The first rules under which owners are expelled.
const EXPULSION_RULES: u32 = 8;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    vote: &Signed<ExpulsionVote>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let (owner, expires) = (vote.payload.owner, vote.payload.expires());
    let owners = ledger.check_expulsion(&vote.by, &owner)?;
    order::check_issued(ledger, vote.payload.issued, time)?;
    if expires < time {
        return Err(Refusal::Expired { expires, time });
    }
    if ledger.has_counted(vote) {
        return Err(Refusal::NothingNew);
    }
    ledger.spent.insert(vote_key(&vote.by, &owner), expires);
    if ledger.votes_to_expel(&owner).len() < Certificate::quorum(ledger.validators.len()) {
        return Ok(());
    }
    for node in ledger.nodes_of(&owners) {
        ledger.remove_node(node, height, time);
    }
    for owner in owners {
        ledger.kv.remove_owner(&owner);
        ledger.change_roster(height, RosterChange::Expel(owner));
    }
    effects.push(Effect::RosterChanged { height });
    Ok(())
}

fn vote_key(validator: &PublicKey, owner: &PublicKey) -> Digest {
    Digest::of("polity expulsion vote", &[&validator.0, &owner.0])
}

impl Ledger {
    /// Checks that a node can vote to expel an owner. Returns all owners that would be expelled.
    ///
    /// # Errors
    /// Why the ledger would refuse the vote.
    pub fn check_expulsion(
        &self,
        voter: &PublicKey,
        owner: &PublicKey,
    ) -> Result<BTreeSet<PublicKey>, Refusal> {
        if self.rules() < EXPULSION_RULES {
            return Err(Refusal::OlderRules(EXPULSION_RULES));
        }
        if !self.validators.contains(voter) {
            return Err(Refusal::NotAValidator(*voter));
        }
        self.roster.owner(owner).ok_or(Refusal::NotAnOwner(*owner))?;
        self.check_not_expelled(owner)?;
        let owners = self.roster.with_dependants(owner);
        self.nodes_of(&owners).iter().try_for_each(|node| self.check_does_not_vote(node))?;
        Ok(owners)
    }

    /// The present validators that vote to expel an owner.
    pub fn votes_to_expel(&self, owner: &PublicKey) -> Vec<PublicKey> {
        let has_voted = |by: &PublicKey| self.spent.get(&vote_key(by, owner)).is_some();
        self.validators.iter().copied().filter(has_voted).collect()
    }

    /// Whether the ledger has this vote, or a later one of the same validator.
    pub fn has_counted(&self, vote: &Signed<ExpulsionVote>) -> bool {
        let counted = self.spent.get(&vote_key(&vote.by, &vote.payload.owner));
        counted.is_some_and(|expires| *expires >= vote.payload.expires())
    }

    pub(crate) fn check_not_expelled(&self, owner: &PublicKey) -> Result<(), Refusal> {
        if self.roster.is_expelled(owner) { Err(Refusal::Expelled(*owner)) } else { Ok(()) }
    }

    fn nodes_of(&self, owners: &BTreeSet<PublicKey>) -> Vec<PublicKey> {
        let theirs = self.roster.nodes().filter(|(_, record)| owners.contains(&record.owner));
        theirs.map(|(node, _)| *node).collect()
    }
}
