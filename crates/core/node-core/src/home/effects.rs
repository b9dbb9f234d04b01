//! Carries out what `work` decides.

use super::{
    Home, HomeError,
    event_replay::EventReplay,
    jobs_in_progress::JobsInProgress,
    outputs::{OUTPUT_FETCHES, group_by_source},
    resubmissions::Resubmissions,
};
use cluster::Applied;
use protocol::{JobEvent, JobId};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{sync::Semaphore, task::JoinSet};
use work::{Effect, Work};

/// Publishes events and sends messages in their order, and does everything else in the background.
pub(super) struct EffectRunner {
    home: Home,
    pub(super) events: EventReplay,
    pub(super) tasks: JoinSet<Result<(), HomeError>>,
    output_fetches: Arc<Semaphore>,
    /// `work` asks for a receipt again at intervals, even while a long one is being written.
    receipts_in_progress: Arc<JobsInProgress>,
    resubmissions: Resubmissions,
}

impl EffectRunner {
    pub(super) fn new(home: Home) -> Self {
        Self {
            home,
            events: EventReplay::new(),
            tasks: JoinSet::new(),
            output_fetches: Arc::new(Semaphore::new(OUTPUT_FETCHES)),
            receipts_in_progress: Arc::default(),
            resubmissions: Resubmissions::default(),
        }
    }

    pub(super) async fn run(&mut self, applied: Applied<Effect>) {
        let Applied { index, jumped, took, effects } = applied;
        self.home.metrics.record_decision(took, &effects);
        if jumped {
            self.events.skip_to_snapshot(&self.home);
            self.home.changes.on_snapshot();
        }
        // The outputs of a private job are fetched apart from all others.
        let mut results: BTreeMap<(Option<JobId>, bool), Vec<_>> = BTreeMap::new();
        // A new leader fetches earlier outputs again, but does not repeat their events.
        let mut last_agreed = None;
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.home.workers.send(to, message).await,
                Effect::Event { job, event } => {
                    if let JobEvent::Agreed { outcome, .. } = &event {
                        last_agreed = Some((job, outcome.task));
                    }
                    self.publish(index, job, event);
                }
                Effect::Publish(agreements) => {
                    if self.resubmissions.admit(&agreements) {
                        self.spawn(|home| home.submit_agreements(agreements));
                    }
                }
                Effect::Keep { job, outcome, from } => {
                    let is_ordinary = |work: &Work| {
                        work.job(&job)
                            .is_some_and(|record| !record.order().payload.kind.is_private())
                    };
                    let apart = (!self.home.cluster.read_local(is_ordinary).0).then_some(job);
                    let is_new = last_agreed.take() == Some((job, outcome.task));
                    results.entry((apart, is_new)).or_default().push(((job, outcome), from));
                }
                Effect::Order(order) => self.spawn(|home| home.submit_sealed_order(order)),
                Effect::Draw { job } => self.spawn(|home| home.draw(job)),
                Effect::Dispute(dispute) => self.spawn(|home| home.file_dispute(dispute)),
                Effect::Accuse(found, job) => self.spawn(|home| home.accuse(found, job)),
                Effect::Finished { job } => {
                    self.keep_timeline(job);
                    if let Some(guard) = self.receipts_in_progress.begin(job) {
                        self.spawn(|home| home.write_receipt(job, guard));
                    }
                }
                Effect::ServiceChanged => self.home.changes.services.send_replace(()),
                Effect::FlowChanged => self.home.changes.flows.send_replace(()),
                Effect::Refused { job, error } => {
                    tracing::error!(%job, %error, "the queue had no space for an accepted job");
                }
            }
        }
        for ((_, is_new), results) in results {
            for (from, outcomes) in group_by_source(results) {
                let permits = self.output_fetches.clone();
                self.spawn(|home| home.fetch_outputs(outcomes, is_new, from, permits));
            }
        }
    }

    fn publish(&mut self, index: u64, job: JobId, event: JobEvent) {
        self.home.metrics.count_event(&event);
        self.home.changes.on_event(&event);
        // Only the leader gets `Effect::Finished`.
        if matches!(event, JobEvent::Final { .. } | JobEvent::Unsettled { .. } | JobEvent::Closed) {
            self.keep_timeline(job);
        }
        if let JobEvent::Finished { receipt, .. } = event {
            self.spawn(|home| home.import_results(job, receipt));
        }
        self.events.publish(&self.home.job_events, index, job, event);
    }

    fn keep_timeline(&mut self, job: JobId) {
        if self.home.capture_timeline(job) {
            let timelines = self.home.timelines.clone();
            self.tasks.spawn_blocking(move || {
                timelines.save(job);
                Ok(())
            });
        }
    }

    fn spawn<T>(&mut self, task: impl FnOnce(Home) -> T)
    where
        T: Future<Output = Result<(), HomeError>> + Send + 'static,
    {
        self.tasks.spawn(task(self.home.clone()));
    }
}
