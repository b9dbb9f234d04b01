//! One commitment or reveal of a signed batch, with the proof that the batch's signature covers it.

use crate::{
    Attempt, CommitBatch, Commitment, Commits, Error, JobId, Reveal, RevealBatch, Reveals,
    TaskIndex, limits, merkle::Inclusion,
};
use identity::{Digest, NetworkId, PublicKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};

/// A signed statement that contains the Merkle root of many leaves.
pub trait Batched: Sign {
    /// The job of all leaves.
    fn job(&self) -> JobId;
    /// The number of leaves and the root over them.
    fn tree(&self) -> (u32, Digest);
}

impl Batched for Commits {
    fn job(&self) -> JobId {
        self.job
    }
    fn tree(&self) -> (u32, Digest) {
        (self.count, self.root)
    }
}

impl Batched for Reveals {
    fn job(&self) -> JobId {
        self.job
    }
    fn tree(&self) -> (u32, Digest) {
        (self.count, self.root)
    }
}

/// One leaf of a batch, with the proof that the signature covers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProvenLeaf<S, L> {
    /// The signed statement with the root.
    pub statement: Signed<S>,
    pub leaf: L,
    /// The proof that the root covers the leaf.
    pub proof: Inclusion,
}

/// One commitment of a node.
pub type ProvenCommitment = ProvenLeaf<Commits, Commitment>;
/// One reveal of a node.
pub type ProvenReveal = ProvenLeaf<Reveals, Reveal>;

impl<S: Batched, L: Serialize> ProvenLeaf<S, L> {
    fn of<M: Clone + Serialize>(
        statement: &Signed<S>,
        leaves: &[M],
        index: usize,
    ) -> Option<ProvenLeaf<S, M>>
    where
        Signed<S>: Clone,
    {
        let bytes: Vec<_> = leaves.iter().map(canonical::encode).collect();
        let proof = Inclusion::of(&bytes, index)?;
        Some(ProvenLeaf { statement: statement.clone(), leaf: leaves[index].clone(), proof })
    }

    /// The signer.
    pub fn by(&self) -> PublicKey {
        self.statement.by
    }

    pub fn job(&self) -> JobId {
        self.statement.payload.job()
    }

    /// Checks the signature, and that the signed root covers the leaf.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, network: NetworkId) -> Result<(), Error> {
        self.statement.check(network)?;
        let (count, root) = self.statement.payload.tree();
        if u64::from(count) != self.proof.size || count as usize > limits::BATCH_LEAVES {
            return Err(Error::invalid("quote", "the batch has a different number of leaves"));
        }
        self.proof.check(&canonical::encode(&self.leaf), &root)?;
        Ok(())
    }
}

impl CommitBatch {
    /// The commitment to the outcome of one replica with its proof, if the batch has it.
    pub fn prove(&self, task: TaskIndex, attempt: Attempt) -> Option<ProvenCommitment> {
        let index =
            self.leaves.iter().position(|leaf| (leaf.task, leaf.attempt) == (task, attempt))?;
        ProvenLeaf::<Commits, Commitment>::of(&self.statement, &self.leaves, index)
    }

    /// The earlier name of [`Self::prove`].
    #[deprecated(note = "use `prove`")]
    pub fn quote(&self, task: TaskIndex, attempt: Attempt) -> Option<ProvenCommitment> {
        self.prove(task, attempt)
    }
}

impl RevealBatch {
    /// The reveal of one replica with its proof, if the batch has it.
    pub fn prove(&self, task: TaskIndex, attempt: Attempt) -> Option<ProvenReveal> {
        let index =
            self.leaves.iter().position(|leaf| (leaf.task, leaf.attempt) == (task, attempt))?;
        ProvenLeaf::<Reveals, Reveal>::of(&self.statement, &self.leaves, index)
    }

    /// The earlier name of [`Self::prove`].
    #[deprecated(note = "use `prove`")]
    pub fn quote(&self, task: TaskIndex, attempt: Attempt) -> Option<ProvenReveal> {
        self.prove(task, attempt)
    }
}
