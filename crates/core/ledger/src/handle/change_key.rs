//! An owner gets a new key.
//!
//! The keys of an owner have ranks: first the recovery keys, the oldest first, then the present
//! key. A key can only remove itself and keys after it. So a thief of the present key cannot take
//! away a recovery key that the owner made before, and that key undoes all changes of the thief.

use crate::{
    Ledger, Quota, Refusal,
    keys::{KEY_CHANGE_RULES, OwnerKeys},
};
use identity::{PublicKey, Signed};
use protocol::{Height, KeyChange, KeyPurpose, ROTATION_RULES, Time, limits::RECOVERY_KEYS};

/// Changes of one owner after which its present key can make no more.
const CHANGES: usize = 512;
/// Further changes for each higher rank, so that a thief cannot use up those of the owner.
const CHANGES_PER_RANK: usize = 32;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    change: &Signed<KeyChange>,
) -> Result<(), Refusal> {
    let (owner, key) = (change.payload.owner(), change.payload.key());
    if !ledger.allows_key_changes() {
        return Err(Refusal::OlderRules(KEY_CHANGE_RULES));
    }
    if change.payload.is_scheduled() && ledger.rules() < ROTATION_RULES {
        return Err(Refusal::OlderRules(ROTATION_RULES));
    }
    ledger.check_not_expelled(&owner)?;
    // No key is used twice, so no change can be replayed.
    if ledger.owner_of_key(&key).is_some() {
        return Err(Refusal::UsedKey(key));
    }
    let rank = ledger.recovery_keys(&owner).iter().position(|key| *key == change.by);
    if rank.is_none() {
        ledger.check_present_key(&owner, &change.by)?;
    }
    let mut keys = ledger.keys.0.get(&owner).cloned().unwrap_or_else(|| OwnerKeys::new(owner));
    let most = CHANGES + rank.map_or(0, |rank| (RECOVERY_KEYS - rank) * CHANGES_PER_RANK);
    if keys.changes.len() >= most {
        return Err(Refusal::TooManyKeyChanges(most));
    }
    if let Some(rank) = rank {
        keys.recovery_keys.truncate(rank + 1);
    }
    if change.payload.is_scheduled() {
        keys.retired_on_schedule.push((keys.present, height));
    } else if change.payload.purpose() != KeyPurpose::Recovery {
        keys.retired_on_schedule.clear();
    }
    match (change.payload.purpose(), rank) {
        (KeyPurpose::Rotation, _) => {
            keys.retired.push((keys.present, time));
            keys.present = key;
        }
        (KeyPurpose::Revocation, _) => {
            keys.retired.clear();
            keys.present = key;
        }
        (KeyPurpose::Recovery, Some(rank)) => keys.recovery_keys[rank] = key,
        (KeyPurpose::Recovery, None) if keys.recovery_keys.len() < RECOVERY_KEYS => {
            keys.recovery_keys.push(key);
        }
        (KeyPurpose::Recovery, None) => return Err(Refusal::TooManyRecoveryKeys(RECOVERY_KEYS)),
    }
    // A recovery key's first use is free, so that nobody can prevent it by exhausting the quota.
    let is_free = rank.is_some()
        && change.payload.purpose() != KeyPurpose::Recovery
        && keys.changes.iter().all(|earlier| earlier.by != change.by);
    ledger.charge(ledger.account(&owner), &[(Quota::KeyChanges, (!is_free).into())], time)?;
    keys.changes.push(change.clone());
    ledger.keys.0.insert(owner, keys);
    Ok(())
}

impl Ledger {
    /// How many more changes the present key of an owner and its successors can sign.
    pub fn key_changes_left(&self, owner: &PublicKey) -> usize {
        CHANGES.saturating_sub(self.keys.0.get(owner).map_or(0, |keys| keys.changes.len()))
    }
}
