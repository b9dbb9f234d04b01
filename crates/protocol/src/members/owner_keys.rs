//! The keys of an owner over time.
//!
//! An owner keeps its first public key as its id forever. Each later key is signed by an earlier
//! one, so the signed changes alone lead a reader from the id to any key of the owner.

use crate::{Error, limits::KEPT_INVITATIONS};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What an owner uses a new key for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeyPurpose {
    /// The key replaces the owner's key. Jobs that earlier keys ordered run to their end.
    Rotation,
    /// The key replaces the owner's key, and jobs that earlier keys ordered get no further results.
    Revocation,
    /// The key can replace the owner's key later. If a recovery key signs this change, the new key
    /// takes its place.
    Recovery,
}

/// The statement that a key belongs to an owner. Signed by that key, so that no owner can claim the
/// key of somebody else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    pub owner: PublicKey,
    pub purpose: KeyPurpose,
    /// The key that signs the change.
    pub authorizer: PublicKey,
}

impl Sign for NewKey {
    const DOMAIN: &'static str = "new key";
}

/// An owner gets a new key. Signed by the owner's present key, or by one of its recovery keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyChange {
    pub new: Signed<NewKey>,
    /// Only in a scheduled rotation: the digests of the unused invitations that stay valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_invitations: Option<Vec<Digest>>,
}

impl Sign for KeyChange {
    const DOMAIN: &'static str = "key change";
}

impl KeyChange {
    /// Signs a change with both keys.
    pub fn sign(
        owner: PublicKey,
        purpose: KeyPurpose,
        new: &SecretKey,
        network: NetworkId,
        authorizer: &SecretKey,
    ) -> Signed<Self> {
        let statement = NewKey { owner, purpose, authorizer: authorizer.public() };
        let new = Signed::new(statement, network, new);
        Signed::new(Self { new, kept_invitations: None }, network, authorizer)
    }

    /// Signs a scheduled rotation, which keeps these invitations valid.
    pub fn sign_scheduled(
        owner: PublicKey,
        invitations: Vec<Digest>,
        new: &SecretKey,
        network: NetworkId,
        authorizer: &SecretKey,
    ) -> Signed<Self> {
        let new = Self::sign(owner, KeyPurpose::Rotation, new, network, authorizer).payload.new;
        Signed::new(Self { new, kept_invitations: Some(invitations) }, network, authorizer)
    }

    pub fn is_scheduled(&self) -> bool {
        self.kept_invitations.is_some()
    }

    pub fn owner(&self) -> PublicKey {
        self.new.payload.owner
    }

    pub fn purpose(&self) -> KeyPurpose {
        self.new.payload.purpose
    }

    /// The new key.
    pub fn key(&self) -> PublicKey {
        self.new.by
    }

    /// Checks both signatures. Only the ledger knows whether the signer may change the keys.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(change: &Signed<Self>, network: NetworkId) -> Result<(), Error> {
        change.check(network)?;
        change.payload.new.check(network)?;
        if change.payload.new.payload.authorizer != change.by {
            return Err(Error::invalid("change of keys", "the new key names another signer"));
        }
        if change.payload.is_scheduled() && change.payload.purpose() != KeyPurpose::Rotation {
            return Err(Error::invalid("change of keys", "only a rotation can keep invitations"));
        }
        if change.payload.kept_invitations.as_ref().is_some_and(|it| it.len() > KEPT_INVITATIONS) {
            return Err(Error::invalid("change of keys", "it keeps too many invitations"));
        }
        Ok(())
    }
}

/// The keys that a file proves to belong to their owners, as pairs of owner and key.
#[derive(Debug, Default)]
pub(crate) struct ProvenKeys(BTreeSet<(PublicKey, PublicKey)>);

impl ProvenKeys {
    /// Follows changes, each of which is signed by an owner's first key or by that of an earlier
    /// change.
    pub(crate) fn new(changes: &[Signed<KeyChange>], network: NetworkId) -> Result<Self, Error> {
        let mut proven = Self::default();
        for change in changes {
            KeyChange::check(change, network)?;
            let owner = change.payload.owner();
            proven.check(owner, change.by)?;
            if !proven.0.insert((owner, change.payload.key())) {
                return Err(Error::invalid("change of keys", "the file has it twice"));
            }
        }
        Ok(proven)
    }

    /// The owner of a later key; any other key stands for itself.
    pub(crate) fn owner_of(&self, key: PublicKey) -> PublicKey {
        self.0.iter().find(|(_, later)| *later == key).map_or(key, |(owner, _)| *owner)
    }

    /// Checks that `key` is a key of `owner`, or was one.
    pub(crate) fn check(&self, owner: PublicKey, key: PublicKey) -> Result<(), Error> {
        if key == owner || self.0.contains(&(owner, key)) {
            return Ok(());
        }
        Err(Error::invalid(
            "key",
            format!("nothing in the file shows that {key} is a key of {owner}"),
        ))
    }
}
