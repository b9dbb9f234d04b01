//! The proof of a range of a cluster's log, and the messages that collect the voters' signatures.

use super::{CheckedMembers, InvalidProof, ProvenMembers, check_challenge};
use crate::Time;
use identity::{Digest, NetworkId, PublicKey, Sign, Signed};
use serde::{Deserialize, Serialize};

/// Twice what a log holds with the default settings. The digests still fit into one message.
pub const MAX_LOG_ENTRIES: u64 = 200_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogProof {
    pub members: ProvenMembers,
    /// One for each entry. The entries stay in the cluster, because they hold other people's
    /// orders.
    pub digests: Vec<Digest>,
    /// Sorted by voter.
    pub statements: Vec<Signed<LogStatement>>,
}

/// What a voter has found in its own log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogStatement {
    pub range: LogRange,
    pub time: Time,
}

impl Sign for LogStatement {
    const DOMAIN: &'static str = "cluster log statement";
}

/// The part of a statement on which all signers agree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogRange {
    pub cluster: Digest,
    /// The voters at the time of the statement, sorted.
    pub voters: Vec<PublicKey>,
    pub first: u64,
    pub last: u64,
    /// The end of the chain over the digests of these entries.
    pub head: Digest,
    pub challenge: Option<Digest>,
}

/// Asks a voter of the sender's cluster for its statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogRequest {
    pub first: u64,
    pub last: u64,
    pub challenge: Option<Digest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum LogReply {
    Signed {
        statement: Box<Signed<LogStatement>>,
        digests: Vec<Digest>,
    },
    /// A snapshot has replaced the entries before `first`.
    Replaced {
        first: u64,
    },
    Refused(String),
}

impl LogRange {
    pub fn chain(digests: &[Digest]) -> Digest {
        digests.iter().fold(Digest::default(), |before, digest| {
            Digest::of("polity cluster log", &[before.as_bytes(), digest.as_bytes()])
        })
    }

    /// Whether these are the digests of all its entries.
    pub fn has_digests(&self, digests: &[Digest]) -> bool {
        let count = self.last.checked_sub(self.first).and_then(|it| it.checked_add(1));
        count == Some(digests.len() as u64) && Self::chain(digests) == self.head
    }
}

impl LogProof {
    /// Checks the proof, and also returns the range and the owner of the cluster.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        pinned: Option<NetworkId>,
        challenge: Option<Digest>,
    ) -> Result<(CheckedMembers, &LogRange, PublicKey), InvalidProof> {
        let members = self.members.verify(pinned)?;
        let first =
            self.statements.first().ok_or_else(|| InvalidProof::forged("nobody has signed it"))?;
        let (range, owner) = (&first.payload.range, members.owner_behind(first)?);
        let is_ordered = range.voters.is_sorted_by(|one, next| one < next)
            && self.statements.is_sorted_by(|one, next| one.by < next.by);
        if !is_ordered {
            return Err(InvalidProof::forged("its voters repeat, or are out of order"));
        }
        for statement in &self.statements {
            let flaw = if members.owner_behind(statement)? != owner {
                "belongs to another owner"
            } else if statement.payload.range != *range {
                "has signed something else"
            } else if !range.voters.contains(&statement.by) {
                "is not a voter"
            } else {
                continue;
            };
            return Err(InvalidProof::Forged(format!("{} {flaw}", statement.by)));
        }
        let (signers, voters) = (self.statements.len(), range.voters.len());
        if signers <= voters / 2 {
            return Err(InvalidProof::NoMajority { signers, voters });
        }
        if !range.has_digests(&self.digests) {
            return Err(InvalidProof::forged("the digests are not those that the voters signed"));
        }
        check_challenge(range.challenge, challenge)?;
        Ok((members, range, owner))
    }
}
