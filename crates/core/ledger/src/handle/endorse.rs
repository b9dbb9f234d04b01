//! An owner endorses a sponsored owner, which becomes its own party.

use crate::{Effect, Ledger, Quota, Refusal, roster_history::RosterChange};
use identity::Signed;
use protocol::{Endorsement, Height, Right, Time};

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    endorsement: &Signed<Endorsement>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let (by, owner) = (ledger.owner_signing_with(&endorsement.by)?, endorsement.payload.owner);
    let roster = &ledger.roster;
    // Otherwise a sanctioned owner could create further parties for itself.
    if roster.barred_parties().contains(&roster.party(&by)) {
        let until = ledger.standing.active(&by, Right::Execute).map(|s| s.until);
        return Err(Refusal::Barred { owner: by, until: until.unwrap_or_default() });
    }
    let record = roster.owner(&owner).ok_or(Refusal::NotAnOwner(owner))?;
    ledger.check_not_expelled(&owner)?;
    let refuse = |reason| Err(Refusal::Endorsement { owner, reason });
    if record.sponsor.is_none() {
        return refuse("a founder is independent already");
    }
    if record.seconds.contains(&by) {
        return refuse("it has done so already");
    }
    if roster.party(&by) == roster.party(&owner) {
        return refuse("the two count as one, so another owner must vouch");
    }
    ledger.charge(ledger.account(&by), &[(Quota::Owners, 1)], time)?;
    ledger.change_roster(height, RosterChange::Endorse { owner, by });
    effects.push(Effect::RosterChanged { height });
    Ok(())
}
