//! The claims about a job's disputed tasks, and the verdicts on them.

use super::JobRecord;
use crate::state::{ClaimRef, Ruling, TaskState};
use identity::PublicKey;
use protocol::{Agreed, Agreements, Claim, Dispute, OutcomeDigest, Ruled, TaskIndex, limits};

impl JobRecord {
    /// All claims about a task that runs, or has ended with a verdict, sorted by node.
    pub(crate) fn claims(&self, task: TaskIndex) -> Vec<Claim> {
        let claim_refs = match (self.attempts(task), self.rulings.get(&task)) {
            (Some(attempts), _) => ClaimRef::of(attempts),
            (None, Some(ruling)) => ruling.claims.clone(),
            (None, None) => Vec::new(),
        };
        self.prove_claims(task, claim_refs)
    }

    pub(super) fn prove_claims(&self, task: TaskIndex, claim_refs: Vec<ClaimRef>) -> Vec<Claim> {
        let claim = |claim: ClaimRef| {
            let commit = self.commits.get(claim.commit).prove(task, claim.attempt)?;
            let reveal = self.reveals.get(claim.reveal).prove(task, claim.attempt)?;
            Some(Claim { commit, reveal })
        };
        let mut claims: Vec<_> = claim_refs.into_iter().filter_map(claim).collect();
        claims.sort_by_key(Claim::node);
        claims
    }

    /// The dispute about a final task, if this home's replicas agreed on another outcome.
    pub(crate) fn objection(&self, agreements: &Agreements, agreed: &Agreed) -> Option<Dispute> {
        let (task, addition) = (agreed.task, agreements.addition_of(agreed.task));
        let (TaskState::Agreed { outcome, executors }
        | TaskState::RejectedByLedger { outcome, executors }) = &self.tasks.get(task)?.state
        else {
            return None;
        };
        // A home that restarted from an older state may have added another task at this index.
        let is_same_task = outcome.job == agreements.statement_ids()?.get(task)?;
        let outcome = outcome.digest();
        if outcome == agreed.outcome || !is_same_task || !self.order.payload.kind.is_audited() {
            return None;
        }
        let mut claims = agreements.claims(task);
        claims.truncate(usize::from(limits::REPLICAS) - 1);
        let mut nodes = executors.iter().map(|executor| self.node(*executor));
        let witness = nodes.find(|node| claims.iter().all(|claim| claim.node() != *node))?;
        claims.push(self.stored_claim(witness, task, outcome)?);
        claims.sort_by_key(Claim::node);
        let (order, drawn) = (self.order.clone(), agreements.drawn);
        Some(Dispute { order, addition, drawn, task, claims, audits: Vec::new() })
    }

    /// Searches all batches for a claim, because a task that has ended does not refer to them.
    fn stored_claim(
        &self,
        by: PublicKey,
        task: TaskIndex,
        outcome: OutcomeDigest,
    ) -> Option<Claim> {
        let reveal = self.reveals.iter().filter(|it| it.statement.by == by).find_map(|batch| {
            let leaf = batch.leaves.iter().find(|it| (it.task, it.outcome) == (task, outcome))?;
            batch.prove(task, leaf.attempt)
        })?;
        let mut commits = self.commits.iter().filter(|batch| batch.statement.by == by);
        let commit = commits.find_map(|batch| batch.prove(task, reveal.leaf.attempt))?;
        Some(Claim { commit, reveal })
    }

    /// Stores the claims of a task that is about to end, if there is a verdict on it.
    pub(crate) fn keep_claims(&mut self, task: TaskIndex) {
        if let Some(ruling) = self.rulings.get_mut(&task)
            && let Some(TaskState::Open(attempts)) = self.tasks.get(task).map(|row| &row.state)
        {
            ruling.claims = ClaimRef::of(attempts);
        }
    }

    /// The outcome that the validators found for a task, if they decided.
    pub fn ruling(&self, task: TaskIndex) -> Option<OutcomeDigest> {
        self.rulings.get(&task).map(|ruling| ruling.outcome)
    }

    /// Tasks that wait for a ruling, sorted.
    pub fn disputed(&self) -> Vec<TaskIndex> {
        self.disputes.keys().copied().collect()
    }

    /// Tasks with a verdict that refutes a node, sorted, with all claims, for the receipt.
    pub fn ruled(&self) -> Vec<Ruled> {
        let of_task = |(task, ruling): (&TaskIndex, &Ruling)| {
            let outcome = ruling.outcome;
            let claims = self.claims(*task);
            let refuted = claims.iter().any(|claim| claim.reveal.leaf.outcome != outcome);
            refuted.then_some(Ruled { task: *task, outcome, claims, epoch: 0 })
        };
        self.rulings.iter().filter_map(of_task).collect()
    }

    /// Disputes that the ledger refused, with its reasons, sorted by task.
    pub fn dispute_refusals(&self) -> impl Iterator<Item = (TaskIndex, &str)> {
        self.dispute_refusals.iter().map(|(task, reason)| (*task, reason.as_str()))
    }
}
