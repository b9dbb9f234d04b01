//! An owner withdraws an invitation that nobody has used.

use super::admit;
use crate::{Ledger, Quota, Refusal};
use identity::{Digest, PublicKey, Signed};
use protocol::{Time, Withdrawal};

/// The first rules under which invitations are withdrawn.
const WITHDRAWAL_RULES: u32 = 8;

pub(crate) fn apply(
    ledger: &mut Ledger,
    time: Time,
    withdrawal: &Signed<Withdrawal>,
) -> Result<(), Refusal> {
    if ledger.rules() < WITHDRAWAL_RULES {
        return Err(Refusal::OlderRules(WITHDRAWAL_RULES));
    }
    let Withdrawal { key, expires } = withdrawal.payload;
    let sponsor = ledger.owner_signing_with(&withdrawal.by)?;
    admit::check_expiry(ledger, expires, time)?;
    ledger.check_invitation_is_open(&sponsor, &key)?;
    ledger.charge(ledger.account(&sponsor), &[(Quota::Revocations, 1)], time)?;
    ledger.spent.insert(withdrawal_key(&sponsor, &key), expires);
    Ok(())
}

/// It names the sponsor, so that nobody can withdraw the invitation of another owner.
pub(super) fn withdrawal_key(sponsor: &PublicKey, key: &PublicKey) -> Digest {
    Digest::of("polity withdrawn invitation", &[&sponsor.0, &key.0])
}
