//! The admission of an owner or a node.

use super::withdraw::withdrawal_key;
use crate::{
    Effect, Ledger, Quota, Refusal, owner_names::skeleton, quota::PARTY_RULES,
    roster_history::RosterChange,
};
use identity::{Digest, PublicKey, Signed};
use protocol::{Admission, Distinct, Height, Invitation, InvitationKind, Right, Time, Voucher};

/// Maximum number of owners in a row that invited each other within one party. Every draw follows
/// this chain for every node.
const MAX_SPONSOR_CHAIN: usize = 16;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    admission: &Signed<Admission>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let invitation = &admission.payload.invitation;
    let voucher = &admission.payload.voucher.payload;
    let expires = invitation.payload.expires;
    let sponsor = Invitation::sponsor(invitation);
    let roster = &ledger.roster;
    let is_temporary = invitation.payload.kind == InvitationKind::Temporary;
    if is_temporary && ledger.rules() < InvitationKind::TEMPORARY_NODE_RULES {
        return Err(Refusal::OlderRules(InvitationKind::TEMPORARY_NODE_RULES));
    }
    ledger.check_invitation_key(invitation)?;
    check_expiry(ledger, expires, time)?;
    ledger.check_invitation_is_open(&sponsor, &invitation.payload.key)?;
    if roster.removed_node(&voucher.node).is_some() {
        return Err(Refusal::Removed(voucher.node));
    }
    if roster.node(&voucher.node).is_some() {
        return Err(Refusal::Admitted(voucher.node));
    }
    let is_new_owner = invitation.payload.kind == InvitationKind::Owner;
    if is_new_owner {
        check_new_owner(ledger, &sponsor, voucher)?;
    }
    let costs = [(Quota::Nodes, 1), (Quota::Owners, is_new_owner.into())];
    ledger.charge(ledger.account(&sponsor), &costs, time)?;
    ledger.spent.insert(use_key(&invitation.payload.key), expires);
    let Voucher { owner, node, name } = voucher.clone();
    if is_new_owner {
        ledger.change_roster(height, RosterChange::AddOwner { owner, name, sponsor });
    }
    ledger.change_roster(height, RosterChange::AddNode { node, owner });
    if is_temporary {
        ledger.change_roster(height, RosterChange::MarkTemporary(node));
    }
    effects.push(Effect::NodeAdmitted { node, owner });
    effects.push(Effect::RosterChanged { height });
    Ok(())
}

pub(super) fn check_expiry(ledger: &Ledger, expires: Time, time: Time) -> Result<(), Refusal> {
    if expires < time {
        return Err(Refusal::Expired { expires, time });
    }
    if expires.since_ms(time) > ledger.params.invitation_lifetime_ms {
        return Err(Refusal::Lifetime { expires });
    }
    Ok(())
}

fn check_new_owner(ledger: &Ledger, sponsor: &PublicKey, voucher: &Voucher) -> Result<(), Refusal> {
    ledger.check_may_invite_owners(sponsor)?;
    if let Some(owner) = ledger.owner_of_key(&voucher.owner) {
        ledger.check_not_expelled(&owner)?;
        return Err(Refusal::Admitted(voucher.owner));
    }
    let name = skeleton(&voucher.name);
    if ledger.rules() >= PARTY_RULES
        && ledger.roster.owners().any(|(_, it)| skeleton(&it.name) == name)
    {
        return Err(Refusal::NameTaken(voucher.name.clone()));
    }
    Ok(())
}

fn use_key(key: &PublicKey) -> Digest {
    Digest::of("polity invitation", &[&key.0])
}

impl Ledger {
    /// The owner in whose name a node may act.
    pub(crate) fn represented_owner(&self, node: &PublicKey) -> Result<PublicKey, Refusal> {
        if self.roster.is_temporary(node) {
            return Err(Refusal::TemporaryNode(*node));
        }
        self.owner_of(node)
    }

    /// Checks that an owner may bring in new owners. Machines of its own do not depend on this.
    ///
    /// # Errors
    /// Why it may not.
    pub fn check_may_invite_owners(&self, sponsor: &PublicKey) -> Result<(), Refusal> {
        if self.params.distinct == Distinct::Nodes {
            return Err(Refusal::OneOwner);
        }
        if self.rules() < PARTY_RULES {
            return Ok(());
        }
        if self.roster.sponsor_chain(sponsor).count() >= MAX_SPONSOR_CHAIN {
            return Err(Refusal::LongSponsorChain(*sponsor));
        }
        self.check_party_has(sponsor, Right::Execute)?;
        self.check_party_has(sponsor, Right::Dispute)
    }

    /// Checks that the invitation with this one-time key is neither used nor withdrawn. The ledger
    /// knows that until the invitation expires.
    ///
    /// # Errors
    /// [`Refusal::Spent`] or [`Refusal::Withdrawn`].
    pub fn check_invitation_is_open(
        &self,
        sponsor: &PublicKey,
        key: &PublicKey,
    ) -> Result<(), Refusal> {
        if self.spent.get(&withdrawal_key(sponsor, key)).is_some() {
            return Err(Refusal::Withdrawn);
        }
        if self.spent.get(&use_key(key)).is_some() { Err(Refusal::Spent) } else { Ok(()) }
    }
}
