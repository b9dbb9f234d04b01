//! Submits agreements, sealed orders, disputes and accusations to the validators.

use super::{Home, HomeError};
use api::Step;
use identity::Signed;
use ledger::Refusal;
use protocol::{
    ACCUSED_JOB_RULES, Accusation, AccusedJob, Agreements, Contradiction, Dispute, Job, JobId,
    PROOF_RULES, TaskIndex, Time, Tx,
};
use work::Input;

/// How often a claim that came after the verdict is submitted again, and the pause between two
/// tries.
const LATE_TRIES: u32 = 20;
const LATE_MS: u64 = 3_000;
/// How long a job may wait for the time at which a fast clock has dated its order.
const MAX_EARLY_MS: u64 = 60_000;

impl Home {
    /// Submits agreements to the validators. If no validator takes them now, `work` repeats this
    /// effect.
    pub(super) async fn submit_agreements(
        self,
        mut agreements: Box<Agreements>,
    ) -> Result<(), HomeError> {
        let job = agreements.order.payload.id();
        let home = agreements.order.payload.home;
        let me = self.key.public();
        if self.chain.ledger().rules_of_next_block() >= PROOF_RULES {
            agreements.sign(&self.key);
        }
        let tx = Tx::Agree(agreements);
        if let (Some(refusal), Tx::Agree(agreements)) = (self.refusal_of(&tx), &tx) {
            let digest = agreements.unsigned_digest();
            let is_cancelled = self.cancel_if_postdated(job, &refusal).await?;
            match refusal {
                Refusal::Final { .. } => {
                    tracing::debug!(%job, %digest, "the agreement is on the ledger already");
                    return Ok(());
                }
                Refusal::Undecided { task, .. } | Refusal::NoVerdict(task)
                    if self.chain.ledger().rules() >= protocol::MAJORITY_RULES =>
                {
                    self.submit_validator_owners().await?;
                    self.submit_input(Input::NeedsMajority { job, tx: digest, task }).await?;
                    return Ok(());
                }
                // The rules changed in this moment, so the repeated effect gets a signature.
                Refusal::NotSignedByHome => return Ok(()),
                Refusal::Excluded(node) => {
                    self.record_error(job, Step::Publish, refusal);
                    self.submit_roster().await?;
                    self.submit_input(Input::ReplaceExecutors { job, tx: digest, node }).await?;
                    return Ok(());
                }
                // The results are valid with the signature of the next leader.
                Refusal::Removed(node) | Refusal::NotTheHome(node) if node == me && me != home => {
                    self.record_error(job, Step::Publish, refusal);
                    return Ok(());
                }
                _ if is_cancelled || !refusal.is_temporary() => {
                    tracing::warn!(%job, %digest, %refusal, "the ledger would refuse these results");
                    let reason = refusal.to_string();
                    self.submit_input(Input::RefusedByLedger { job, tx: digest, reason }).await?;
                    return Ok(());
                }
                _ => {}
            }
        }
        match (self.submit)(tx).await {
            Ok(()) => self.job_errors.clear(&job, Step::Publish, None),
            Err(reason) => {
                tracing::info!(%job, reason, "no validator accepted the results; trying again");
                self.record_error(job, Step::Publish, reason);
            }
        }
        Ok(())
    }

    /// Submits a sealed order. If no validator takes it now, `work` repeats this effect.
    pub(super) async fn submit_sealed_order(
        self,
        order: Box<Signed<Job>>,
    ) -> Result<(), HomeError> {
        let job = order.payload.id();
        if self.chain.ledger().order_height(&job).is_none()
            && let Some(refusal) = self.submit_tx_for_job(job, Step::Order, Tx::Order(order)).await
        {
            self.cancel_if_postdated(job, &refusal).await?;
        }
        Ok(())
    }

    /// Cancels a job that was ordered while the clock was ahead, and returns whether it did. The
    /// ledger takes nothing of it before the order's date, which may be a year away.
    async fn cancel_if_postdated(&self, job: JobId, refusal: &Refusal) -> Result<bool, HomeError> {
        let Refusal::Early { issued, time } = refusal else { return Ok(false) };
        let now = self.clock.now();
        // Without a recent block, this clock may be the wrong one.
        let max_age_ms = self.chain.ledger().params().heartbeat_ms.saturating_add(MAX_EARLY_MS);
        if time.0.abs_diff(now.0) > max_age_ms || issued.since_ms(now.max(*time)) <= MAX_EARLY_MS {
            return Ok(false);
        }
        // The steps of a flow have been passed on, so they must reach the ledger, however late.
        let (may_end, _) = self
            .cluster
            .read_local(|work| work.job(&job).is_some_and(|record| !record.is_of_flow()));
        if may_end {
            self.submit_input(Input::Cancel { job }).await?;
        }
        Ok(may_end)
    }

    /// Files a dispute, or tells `work` that the ledger will never take one.
    pub(super) async fn file_dispute(self, dispute: Box<Dispute>) -> Result<(), HomeError> {
        let order = dispute.order.payload.id();
        let job = dispute.statement_id();
        let task = dispute.task;
        let tx = Tx::Dispute(Box::new(Signed::new(*dispute, self.chain.network(), &self.key)));
        match self.submit_tx_for_job(order, Step::Dispute, tx.clone()).await {
            None => self.resubmit_late_claim((job, task), tx).await,
            // Another node filed the dispute before. It may have ended already, and then no further
            // block would tell.
            Some(Refusal::NothingNew | Refusal::Undecided { .. }) => {
                self.submit_ruling(job, task).await?;
            }
            Some(refusal) => {
                if self.may_be_accepted_later(&refusal)
                    && !self.cancel_if_postdated(order, &refusal).await?
                {
                    return Ok(());
                }
                let reason = refusal.to_string();
                tracing::warn!(%job, %task, reason,
                    "the ledger refuses the dispute about this task");
                self.submit_input(Input::DisputeRefused { job, task, reason }).await?;
            }
        }
        Ok(())
    }

    /// Whether the ledger may accept later what it refuses now. A right that is about to return
    /// comes back with the next block.
    fn may_be_accepted_later(&self, refusal: &Refusal) -> bool {
        let due = |until: &Time| *until <= self.clock.now();
        refusal.is_temporary() || matches!(refusal, Refusal::Barred { until, .. } if due(until))
    }

    /// `work` reports a claim that came after the verdict only once. So this submits the claim
    /// until the ledger has it.
    async fn resubmit_late_claim(&self, (job, task): (JobId, TaskIndex), tx: Tx) {
        let ledger = self.chain.ledger();
        let decided = ledger.dispute(&job, task).is_some_and(|record| record.outcome().is_some());
        for _ in 0..if decided { LATE_TRIES } else { 0 } {
            self.clock.pause(LATE_MS).await;
            if self.submit_tx(Some(job.to_string()), tx.clone()).await.is_some() {
                return;
            }
        }
    }

    /// Accuses a node of contradicting itself.
    pub(super) async fn accuse(
        self,
        contradiction: Box<Contradiction>,
        accused_job: Box<AccusedJob>,
    ) -> Result<(), HomeError> {
        let network = self.chain.network();
        let job = Some(accused_job.statement_id().to_string());
        let against = match contradiction.check(network) {
            Ok((against, _)) => against,
            Err(error) => {
                tracing::error!(job, %error,
                    "contradicting statements of a node prove nothing, so they are not reported");
                return Ok(());
            }
        };
        let issued = self.clock.now();
        let shown =
            (self.chain.ledger().rules_of_next_block() >= ACCUSED_JOB_RULES).then_some(accused_job);
        let accusation = Accusation { against, contradiction: *contradiction, issued, job: shown };
        let accusation = Signed::new(accusation, network, &self.key);
        self.submit_tx(job, Tx::Accuse(Box::new(accusation))).await;
        Ok(())
    }

    /// Submits a transaction for a job like [`Self::submit_tx`], and remembers the reason if a step
    /// of the job fails.
    async fn submit_tx_for_job(&self, job: JobId, step: Step, tx: Tx) -> Option<Refusal> {
        match self.try_to_submit_tx(Some(job.to_string()), tx).await {
            (Some(refusal), Ok(())) if refusal.is_temporary() => {
                self.record_error(job, step, &refusal);
                Some(refusal)
            }
            (refusal, Ok(())) => {
                self.job_errors.clear(&job, step, None);
                refusal
            }
            (refusal, Err(reason)) => {
                self.record_error(job, step, reason);
                refusal
            }
        }
    }

    /// Submits a transaction to the validators unless the ledger would refuse it. Gives the
    /// refusal.
    async fn submit_tx(&self, job: Option<String>, tx: Tx) -> Option<Refusal> {
        self.try_to_submit_tx(job, tx).await.0
    }

    /// Gives the refusal, and the reason why no validator took the transaction.
    async fn try_to_submit_tx(
        &self,
        job: Option<String>,
        tx: Tx,
    ) -> (Option<Refusal>, Result<(), String>) {
        let tip = self.chain.ledger().tip().height;
        let refusal = self.refusal_of(&tx);
        if refusal.is_none() {
            self.chain.peer_heights().expect_block_after(tip);
        }
        if refusal.as_ref().is_some_and(|refusal| !refusal.is_temporary()) {
            return (refusal, Ok(()));
        }
        let digest = tx.digest();
        let taken = (self.submit)(tx).await;
        if let Err(reason) = &taken {
            tracing::info!(job, %digest, reason,
                "no validator accepted the transaction; trying again");
        }
        (refusal, taken)
    }

    /// Why the ledger would refuse a transaction now, by the state that this node has.
    fn refusal_of(&self, tx: &Tx) -> Option<Refusal> {
        match self.chain.check(tx) {
            Ok(checked) => self.chain.ledger().check_tx(&checked, self.clock.now()).err(),
            Err(error) => Some(error.into()),
        }
    }
}
