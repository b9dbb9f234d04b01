//! The digests that a file leaves out, in tables that its writer and its reader build alike.
//!
//! One batch can speak of tasks in many parts, so the tables cover the whole receipt.

use super::JobIds;
use crate::{Attempt, Commitment, Member, OutcomeDigest, TaskIndex, set_digest};
use identity::{Digest, PublicKey};
use std::collections::BTreeMap;

pub(super) type Replica = (TaskIndex, Attempt);

pub(super) struct Computed {
    pub(super) ids: JobIds,
    pub(super) outcomes: FirstValues<TaskIndex, OutcomeDigest>,
    pub(super) opened: Opened,
    /// The digest of the first complete set that contains each replica.
    pub(super) sets: FirstValues<Replica, Digest>,
}

/// The first value of each key. A sorted list needs a third of the memory of a growing hash map.
pub(super) struct FirstValues<K, V>(Vec<(K, V)>);

impl<K: Ord + Copy, V: Copy> FirstValues<K, V> {
    pub(super) fn new(mut entries: Vec<(K, V)>) -> Self {
        entries.sort_by_key(|(key, _)| *key);
        entries.dedup_by_key(|(key, _)| *key);
        entries.shrink_to_fit();
        Self(entries)
    }

    pub(super) fn get(&self, key: K) -> Option<V> {
        let at = self.0.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(self.0[at].1)
    }
}

/// The commitments that the reveals of each node open, in the order of the file.
pub(super) type Openings = BTreeMap<PublicKey, Vec<(Replica, Digest)>>;

pub(super) struct Opened(BTreeMap<PublicKey, FirstValues<Replica, Digest>>);

impl Opened {
    pub(super) fn new(openings: Openings) -> Self {
        Self(openings.into_iter().map(|(node, list)| (node, FirstValues::new(list))).collect())
    }

    pub(super) fn get(&self, node: &PublicKey, replica: Replica) -> Option<Digest> {
        self.0.get(node)?.get(replica)
    }
}

/// The commitments of all batches, in the order of the file.
#[derive(Default)]
pub(super) struct Commitments {
    signers: Vec<PublicKey>,
    /// Each with an index into `signers`.
    leaves: Vec<(Replica, (u32, Digest))>,
}

impl Commitments {
    pub(super) fn add(&mut self, signer: PublicKey, leaves: &[Commitment]) {
        let batch = self.signers.len() as u32;
        self.signers.push(signer);
        self.leaves
            .extend(leaves.iter().map(|leaf| ((leaf.task, leaf.attempt), (batch, leaf.hidden))));
    }

    pub(super) fn index(self) -> FirstCommitments {
        FirstCommitments { signers: self.signers, leaves: FirstValues::new(self.leaves) }
    }
}

/// The first commitment of each replica.
pub(super) struct FirstCommitments {
    signers: Vec<PublicKey>,
    leaves: FirstValues<Replica, (u32, Digest)>,
}

impl FirstCommitments {
    /// The entries of one set for [`Computed::sets`]; none if a commitment is missing.
    pub(super) fn set_entries(
        &self,
        ids: &JobIds,
        task: TaskIndex,
        attempts: &[Attempt],
    ) -> Vec<(Replica, Digest)> {
        let member = |attempt: &Attempt| {
            let (batch, hidden) = self.leaves.get((task, *attempt))?;
            Some(Member { node: self.signers[batch as usize], attempt: *attempt, hidden })
        };
        let members: Option<Vec<Member>> = attempts.iter().map(member).collect();
        let Some(members) = members else { return Vec::new() };
        let digest = set_digest(&ids.of_task(task), task, &members);
        attempts.iter().map(|attempt| ((task, *attempt), digest)).collect()
    }
}
