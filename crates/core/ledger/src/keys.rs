//! The keys of owners that have more than their first one.

use crate::{Ledger, Refusal, hashed::Rooted};
use identity::{Digest, PublicKey, Signed, canonical};
use protocol::{Height, Invitation, Job, KeyChange, KeyPurpose, Time, pairs};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The first rules under which keys change.
pub(crate) const KEY_CHANGE_RULES: u32 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Keys(#[serde(with = "pairs")] pub(crate) BTreeMap<PublicKey, OwnerKeys>);

/// The keys of one owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OwnerKeys {
    /// The key with which the owner signs now.
    pub(crate) present: PublicKey,
    /// Earlier keys that are not revoked, each with the block time at which it was replaced.
    pub(crate) retired: Vec<(PublicKey, Time)>,
    /// The keys that a schedule has replaced since the last manual rotation or revocation, each
    /// with the block that replaced it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) retired_on_schedule: Vec<(PublicKey, Height)>,
    /// Each overrules those after it.
    pub(crate) recovery_keys: Vec<PublicKey>,
    /// All changes, in order. Receipts need them when their blocks are long gone.
    pub(crate) changes: Vec<Signed<KeyChange>>,
}

impl OwnerKeys {
    pub(crate) fn new(owner: PublicKey) -> Self {
        Self {
            present: owner,
            retired: Vec::new(),
            retired_on_schedule: Vec::new(),
            recovery_keys: Vec::new(),
            changes: Vec::new(),
        }
    }

    fn keeps(&self, invitation: &Signed<Invitation>) -> bool {
        let last = self.changes.iter().rfind(|change| change.payload.key() == self.present);
        let kept = last.and_then(|change| change.payload.kept_invitations.as_ref());
        self.retired_on_schedule.iter().any(|(key, _)| *key == invitation.by)
            && kept.is_some_and(|kept| kept.contains(&Invitation::digest(invitation)))
    }

    fn has_added(&self, key: &PublicKey) -> bool {
        self.changes.iter().any(|change| change.payload.key() == *key)
    }
}

impl Keys {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Rooted for Keys {
    fn root(&self) -> Digest {
        Digest::of("polity keys of owners", &[&canonical::encode(self)])
    }
}

impl Ledger {
    /// Whether the network follows rules under which keys change.
    pub fn allows_key_changes(&self) -> bool {
        self.rules.current >= KEY_CHANGE_RULES
    }

    /// The key with which an owner signs now.
    pub fn present_key(&self, owner: &PublicKey) -> PublicKey {
        self.keys.0.get(owner).map_or(*owner, |keys| keys.present)
    }

    /// The recovery keys of an owner. Each overrules those after it.
    pub fn recovery_keys(&self, owner: &PublicKey) -> &[PublicKey] {
        self.keys.0.get(owner).map_or(&[], |keys| &keys.recovery_keys)
    }

    /// Whether only scheduled rotations lead from `key` to the present key of this node's owner,
    /// and the node was admitted before the first of them.
    pub fn may_follow_rotations(&self, node: &PublicKey, key: &PublicKey) -> bool {
        let Some(node) = self.roster.node(node) else { return false };
        self.keys.0.get(&node.owner).is_some_and(|keys| {
            keys.retired_on_schedule.iter().any(|(it, height)| it == key && node.since < *height)
        })
    }

    /// Checks that the sponsor's present key signed an invitation, or that its last rotation kept
    /// it.
    ///
    /// # Errors
    /// If neither is the case.
    pub fn check_invitation_key(&self, invitation: &Signed<Invitation>) -> Result<(), Refusal> {
        let sponsor = Invitation::sponsor(invitation);
        if self.keys.0.get(&sponsor).is_some_and(|keys| keys.keeps(invitation)) {
            return self.check_not_expelled(&sponsor);
        }
        self.check_present_key(&sponsor, &invitation.by)
    }

    /// How often an owner has revoked its earlier keys.
    pub fn key_revocations(&self, owner: &PublicKey) -> usize {
        let changes = self.keys.0.get(owner).into_iter().flat_map(|keys| &keys.changes);
        changes.filter(|change| change.payload.purpose() == KeyPurpose::Revocation).count()
    }

    /// The owner that has this key, or had it, for any purpose.
    pub fn owner_of_key(&self, key: &PublicKey) -> Option<PublicKey> {
        if self.roster.owner(key).is_some() {
            return Some(*key);
        }
        self.keys.0.iter().find(|(_, keys)| keys.has_added(key)).map(|(owner, _)| *owner)
    }

    /// The owner that signs with this key now.
    ///
    /// # Errors
    /// If no owner does.
    pub fn owner_signing_with(&self, key: &PublicKey) -> Result<PublicKey, Refusal> {
        let owner = self.owner_of_key(key).ok_or(Refusal::NotAnOwner(*key))?;
        self.check_present_key(&owner, key).map(|()| owner)
    }

    /// Checks that an admitted owner signs with this key now.
    ///
    /// # Errors
    /// If it does not.
    pub fn check_present_key(&self, owner: &PublicKey, key: &PublicKey) -> Result<(), Refusal> {
        self.check_any_key(owner, key)?;
        self.check_not_expelled(owner)?;
        if self.present_key(owner) == *key { Ok(()) } else { Err(Refusal::ReplacedKey(*key)) }
    }

    /// Checks that an admitted owner has this key, or had it.
    pub(crate) fn check_any_key(&self, owner: &PublicKey, key: &PublicKey) -> Result<(), Refusal> {
        let is_first = key == owner && self.roster.owner(owner).is_some();
        if is_first || self.keys.0.get(owner).is_some_and(|keys| keys.has_added(key)) {
            return Ok(());
        }
        Err(Refusal::NotAnOwner(*key))
    }

    /// Checks that an order may get results: its home is not removed, and its owner signed it with
    /// the present key, or with an earlier one before that was replaced and has not revoked it
    /// since. Disputes do not ask for this, or a submitter could protect wrong results by revoking.
    ///
    /// # Errors
    /// If the order may not.
    pub fn check_order_is_live(&self, order: &Signed<Job>) -> Result<(), Refusal> {
        if self.roster.removed_node(&order.payload.home).is_some() {
            return Err(Refusal::Removed(order.payload.home));
        }
        self.check_payer_of_segments(order)?;
        self.check_key_at(&Job::submitter(order), &order.by, order.payload.issued)
    }

    /// Only a receipt shows where the state of a segment came from, and workers are paid without
    /// one. So a home that invents states must do that at its own owner's cost.
    ///
    /// # Errors
    /// If a job in segments has a price, and the home of another owner.
    pub fn check_payer_of_segments(&self, order: &Signed<Job>) -> Result<(), Refusal> {
        let job = &order.payload;
        let has_paid_segments = job.has_checkpoints() && job.terms.price.is_some();
        if has_paid_segments && self.owner_ever(&job.home)? != Job::submitter(order) {
            return Err(Refusal::ForeignHome);
        }
        Ok(())
    }

    /// Checks that `key` is the owner's present key, or was that at `issued` and is not revoked.
    pub(crate) fn check_key_at(
        &self,
        owner: &PublicKey,
        key: &PublicKey,
        issued: Time,
    ) -> Result<(), Refusal> {
        let was_present = |(retired, until): &(PublicKey, Time)| {
            retired == key && issued <= until.after_ms(self.params.clock_drift_ms)
        };
        if self.keys.0.get(owner).is_some_and(|keys| keys.retired.iter().any(was_present)) {
            return self.check_not_expelled(owner);
        }
        self.check_present_key(owner, key)
    }

    /// The changes that lead from the first keys of their owners to these keys, in the order in
    /// which a reader follows them.
    pub fn key_proofs(&self, keys: impl IntoIterator<Item = PublicKey>) -> Vec<Signed<KeyChange>> {
        let mut needed: BTreeSet<_> = keys.into_iter().collect();
        let mut proofs = Vec::new();
        for change in self.keys.0.values().flat_map(|keys| &keys.changes).rev() {
            if needed.contains(&change.payload.key()) {
                needed.insert(change.by);
                proofs.push(change.clone());
            }
        }
        proofs.reverse();
        proofs
    }
}
