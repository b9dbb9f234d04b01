//! Transactions whose signatures and proofs have been checked.

use crate::{effort, fair_draw::FairDrawCache};
use identity::{Batch, Digest, Immediate, NetworkId, SignatureVerifier};
use protocol::{
    Admission, Cause, Claimed, Dispute, Error, HashedTx, Job, JobId, KeyChange, Settled, Tx,
    ValidatorsVote, Verdicts, catalog::Attestation, kv::KvTx,
};
use std::sync::Arc;

/// Batches with no more signatures than this are checked one by one instead of in halves.
const MIN_SPLIT: usize = 4;

/// A transaction with valid signatures, roots and openings. Only the state decides whether it
/// applies. The checks are expensive, so they are done once for each transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedTx {
    hashed: Arc<HashedTx>,
    effort: u64,
    result: CheckResult,
}

/// What the checks have computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CheckResult {
    Nothing,
    /// The id of the ordered job.
    Ordered(JobId),
    /// The job and its settled tasks.
    Settled(JobId, Vec<Settled>, FairDrawCache),
    /// The same, where a certificate covers the signatures and the draw.
    Certified(JobId, Vec<Settled>),
    /// The claims of a dispute.
    Claimed(Claimed),
    /// What an accusation proves; `None` if it proves nothing.
    Proven(Option<Cause>),
}

impl CheckedTx {
    /// Checks everything that does not depend on the state.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn new(tx: Tx, network: NetworkId) -> Result<Self, Error> {
        Self::check(Arc::new(HashedTx::new(tx)), network, &mut Immediate)
    }

    /// As [`Self::new`], for a transaction of a block whose certificate the caller has checked. In
    /// agreements it verifies only the signature of the order, and relies on the validators for
    /// those of the home and the executors, for the commitments, and for the draw.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn certified(tx: Arc<HashedTx>, network: NetworkId) -> Result<Self, Error> {
        let Tx::Agree(agreements) = tx.tx() else {
            return Self::check(tx, network, &mut Immediate);
        };
        Job::check(&agreements.order, network)?;
        let job = agreements.order.payload.id();
        let result = CheckResult::Certified(job, agreements.settled_by_certificate(&job)?);
        let effort = effort::within_block(tx.tx())?;
        Ok(Self { hashed: tx, effort, result })
    }

    /// Checks many transactions, and verifies the signatures of all of them together. The results
    /// are those of [`Self::new`].
    pub fn many(txs: &[Arc<HashedTx>], network: NetworkId) -> Vec<Result<Self, Error>> {
        let mut seen = Vec::with_capacity(txs.len());
        let mut batches = Vec::with_capacity(txs.len());
        for (index, tx) in txs.iter().enumerate() {
            let mut batch = Batch::default();
            let checked = Self::check(tx.clone(), network, &mut batch);
            if checked.is_ok() {
                batches.push((index, batch));
            }
            seen.push(checked);
        }
        for index in invalid_batches(&batches) {
            // The single check also returns the reason.
            seen[index] = Self::check(txs[index].clone(), network, &mut Immediate);
        }
        seen
    }

    fn check(
        hashed: Arc<HashedTx>,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<Self, Error> {
        let size_bytes = hashed.bytes().len();
        if size_bytes > protocol::limits::TX_BYTES {
            let limit_bytes = protocol::limits::TX_BYTES;
            return Err(identity::Error::TooLarge { size_bytes, limit_bytes }.into());
        }
        let effort = effort::within_block(hashed.tx())?;
        let mut result = CheckResult::Nothing;
        match hashed.tx() {
            Tx::Admit(admission) => Admission::check(admission, network)?,
            Tx::Second(endorsement) => endorsement.check(network)?,
            Tx::Remove(removal) => removal.check(network)?,
            Tx::Expel(vote) => vote.check(network)?,
            Tx::Withdraw(withdrawal) => withdrawal.check(network)?,
            Tx::Key(change) => KeyChange::check(change, network)?,
            // The certificate of its block holds the signatures.
            Tx::Recover(_) => {}
            Tx::Order(order) => {
                Job::check_by(order, network, verifier)?;
                result = CheckResult::Ordered(order.payload.id());
            }
            Tx::Fleet(tx) => tx.check_by(network, verifier)?,
            Tx::Attest(signed) => Attestation::check_by(signed, network, verifier)?,
            Tx::Kv(signed) => KvTx::check_by(signed, network, verifier)?,
            Tx::Verdict(verdicts) => Verdicts::check(verdicts, network)?,
            Tx::Audit(audit) => audit.check(network)?,
            Tx::Rules(adoption) => adoption.check(network)?,
            Tx::Validators(vote) => ValidatorsVote::check(vote, network)?,
            Tx::Agree(agreements) => {
                let settled = agreements.check_by(network, verifier)?;
                result = CheckResult::Settled(
                    agreements.order.payload.id(),
                    settled,
                    FairDrawCache::default(),
                );
            }
            Tx::Dispute(dispute) => {
                result = CheckResult::Claimed(Dispute::check(dispute, network)?)
            }
            Tx::Accuse(accusation) => {
                accusation.check(network)?;
                // An accusation that proves nothing is valid too, because it counts against its
                // author.
                result = CheckResult::Proven(accusation.payload.check(network).ok());
            }
        }
        Ok(Self { hashed, effort, result })
    }

    pub fn tx(&self) -> &Tx {
        self.hashed.tx()
    }

    /// The digest that identifies the transaction.
    pub fn digest(&self) -> Digest {
        self.hashed.digest()
    }

    /// The transaction's leaf in the Merkle tree of a block.
    pub(crate) fn leaf(&self) -> Digest {
        self.hashed.leaf()
    }

    /// Length of the encoding.
    pub fn size_bytes(&self) -> usize {
        self.hashed.bytes().len()
    }

    /// The cost of checking the transaction. The sum in a block is limited.
    pub(crate) fn effort(&self) -> u64 {
        self.effort
    }

    /// What the checks have computed.
    pub(crate) fn result(&self) -> &CheckResult {
        &self.result
    }
}

/// Indexes of the batches with an invalid signature, sorted. Verifies all batches together, and
/// each half of them if that fails.
fn invalid_batches(batches: &[(usize, Batch)]) -> Vec<usize> {
    let mut all = Batch::default();
    batches.iter().for_each(|(_, batch)| all.append(batch));
    let signatures = all.len();
    if signatures == 0 || all.holds() {
        return Vec::new();
    }
    if batches.len() == 1 || signatures <= MIN_SPLIT {
        return batches.iter().map(|(index, _)| *index).collect();
    }
    let (left, right) = batches.split_at(batches.len() / 2);
    let mut indexes = invalid_batches(left);
    indexes.append(&mut invalid_batches(right));
    indexes
}
