//! An owner endorses a sponsored owner, which becomes its own party.

use crate::{Effect, Ledger, Refusal};
use identity::Signed;
use protocol::{Endorsement, Height, Right};

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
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
    let useless = record.sponsor.is_none()
        || record.seconds.contains(&by)
        || roster.party(&by) == roster.party(&owner);
    if useless {
        return Err(Refusal::Endorsement { by, owner });
    }
    ledger.change_roster(height, |roster| {
        roster.endorse(&owner, by);
    });
    effects.push(Effect::RosterChanged { height });
    Ok(())
}
