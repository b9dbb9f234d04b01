//! The proof of a ledger key's value, or of its absence, as of a final block.
//!
//! Validators sign no challenge. The node puts it into the nonce of a refresh, and the proof shows
//! that refresh in the same state as the key.

use super::{CheckedMembers, InvalidProof, ProvenMembers, TriePath, check_challenge, state_hash};
use crate::{
    Certificate, Header, Height, ProvenValidators,
    catalog::Name,
    kv::{Consistency, Entry, Prefixes, Refresh},
    merkle::Inclusion,
};
use identity::{Digest, NetworkId, PublicKey, canonical};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyProof {
    /// Shows the owner's name, and the validators of the block.
    pub members: ProvenMembers,
    pub header: Header,
    pub certificate: Certificate,
    pub path: KeyPath,
}

/// Leads from a key to the state root of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyPath {
    pub owner: PublicKey,
    pub key: Name,
    /// `None` if the owner has never written to the ledger.
    pub table: Option<TablePath>,
    pub owners: TriePath,
    pub outcomes_root: Digest,
    pub freshness: Freshness,
    /// The root of the state without its keys.
    pub rest_root: Digest,
    /// The digest of the checkpoint's content, if the block has one.
    pub checkpoint: Option<Digest>,
}

/// The part of a path within one owner's table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TablePath {
    /// An entry without a value is a removal.
    pub entry: Option<Entry>,
    pub entries: TriePath,
    /// The key's prefix, unless it is built in. Keys of other consistencies are never on the
    /// ledger, so their absence would say nothing.
    pub prefix: Option<(String, Consistency, Inclusion)>,
    pub prefixes_root: Digest,
    /// The digest of the rest of the table.
    pub rest: Digest,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Freshness {
    /// The root of all refreshes.
    Unchallenged(Digest),
    Answered(Box<ChallengePath>),
}

/// Leads from a challenge to the root of all refreshes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChallengePath {
    pub answer: ChallengeAnswer,
    pub refreshed: Refreshed,
    pub refreshes: TriePath,
}

/// How a node makes the nonce of a refresh from a challenge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChallengeAnswer {
    pub node: PublicKey,
    pub challenge: Digest,
    /// Random, so that a repeated challenge gets a new block.
    pub salt: Digest,
}

impl ChallengeAnswer {
    pub fn nonce(&self) -> Digest {
        Digest::of("polity key challenge", &[self.challenge.as_bytes(), self.salt.as_bytes()])
    }
}

/// What the ledger keeps of a node's last refresh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refreshed {
    pub refresh: Refresh,
    pub height: Height,
}

impl KeyProof {
    /// Checks the proof, and returns the key's consistency.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        pinned: Option<NetworkId>,
        challenge: Option<Digest>,
    ) -> Result<(CheckedMembers, Consistency), InvalidProof> {
        let Self { members, header, certificate, path } = self;
        let checked = members.verify(pinned)?;
        // Fewer than a quorum sign a recovery, and only a hand-over shows it to the reader.
        if header.recovery_id().is_some() {
            return Err(InvalidProof::forged("its block is a recovery block"));
        }
        let validators = ProvenValidators::new(&members.genesis, &members.hand_overs)
            .map_err(InvalidProof::forged)?;
        let signers =
            validators.of_header(header, certificate.epoch).map_err(InvalidProof::forged)?;
        header
            .check_certificate(certificate, checked.network, signers)
            .map_err(InvalidProof::forged)?;
        if path.state_root() != Some(header.state_root) {
            return Err(InvalidProof::forged("the key's path does not lead to the block"));
        }
        let consistency = path.consistency().ok_or_else(|| {
            InvalidProof::forged("nothing shows that the key lies below a prefix on the ledger")
        })?;
        let answered = match &path.freshness {
            Freshness::Unchallenged(_) => None,
            Freshness::Answered(path) => Some(path.answer.challenge),
        };
        check_challenge(answered, challenge)?;
        Ok((checked, consistency))
    }
}

impl KeyPath {
    /// The entry of the key, if it has a value.
    pub fn entry(&self) -> Option<&Entry> {
        self.table.as_ref()?.entry.as_ref().filter(|entry| entry.value.is_some())
    }

    /// `Ledger` or `Hybrid`, if the path shows that the key lies below such a prefix.
    pub fn consistency(&self) -> Option<Consistency> {
        if self.key.as_str().starts_with(Prefixes::RECORDED) {
            return Some(Consistency::Ledger);
        }
        let table = self.table.as_ref()?;
        let (prefix, consistency, inclusion) = table.prefix.as_ref()?;
        let leaf = canonical::encode(&(prefix, consistency));
        let is_shown = self.key.as_str().starts_with(prefix.as_str())
            && matches!(consistency, Consistency::Ledger | Consistency::Hybrid)
            && inclusion.check(&leaf, &table.prefixes_root).is_ok();
        is_shown.then_some(*consistency)
    }

    /// The state root to which the path leads; `None` if its parts do not fit together.
    pub fn state_root(&self) -> Option<Digest> {
        let table = match &self.table {
            Some(table) => Some(table.hashed_bytes(&self.key)?),
            None => None,
        };
        let owners = self.owners.root(&Digest(self.owner.0), table.as_deref())?;
        let refreshes = match &self.freshness {
            Freshness::Unchallenged(root) => *root,
            Freshness::Answered(path) => path.root()?,
        };
        let kv = state_hash::kv(owners, self.outcomes_root, refreshes);
        let root = state_hash::with_kv(self.rest_root, kv);
        Some(self.checkpoint.map_or(root, |content| state_hash::with_checkpoint(root, content)))
    }
}

impl TablePath {
    fn hashed_bytes(&self, key: &Name) -> Option<Vec<u8>> {
        let entry = self.entry.as_ref().map(Entry::digest);
        let value = entry.as_ref().map(|digest| digest.0.as_slice());
        let entries = self.entries.root(&Entry::path(key.as_str()), value)?;
        Some(state_hash::table_bytes(entries, self.prefixes_root, self.rest))
    }
}

impl ChallengePath {
    fn root(&self) -> Option<Digest> {
        let value = canonical::encode(&self.refreshed);
        let root = self.refreshes.root(&Digest(self.answer.node.0), Some(value.as_slice()));
        root.filter(|_| self.refreshed.refresh.nonce == self.answer.nonce())
    }
}
