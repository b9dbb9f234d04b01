//! Fetches the outputs of agreed tasks to the home, so that results can always be downloaded.

use super::{Home, HomeError, mirror::copy_to_all_voters};
use api::Step;
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{JobId, Outcome};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::Semaphore;

/// Fetches that run at once.
pub(super) const OUTPUT_FETCHES: usize = 16;
/// Maximum number of outcomes whose outputs are fetched together.
const OUTCOMES_PER_FETCH: usize = 256;

/// The outcome of a task of a job. Its own id may be that of an addition to the job.
pub(super) type JobOutcome = (JobId, Outcome);

/// Groups outcomes so that the first node of each group has all its outputs, and the others have
/// some. In a large network few tasks have the same executors, but many share one.
pub(super) fn group_by_source(
    results: Vec<(JobOutcome, Vec<PublicKey>)>,
) -> Vec<(Vec<PublicKey>, Vec<JobOutcome>)> {
    let mut counts: BTreeMap<PublicKey, usize> = BTreeMap::new();
    for node in results.iter().flat_map(|(_, from)| from) {
        *counts.entry(*node).or_default() += 1;
    }
    let mut by_source: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (outcome, from) in results {
        let source = from.iter().copied().max_by_key(|node| (counts[node], *node));
        by_source.entry(source).or_default().push((outcome, from));
    }
    let mut groups = Vec::new();
    for (source, results) in by_source {
        let mut results = results.into_iter().peekable();
        while results.peek().is_some() {
            let (outcomes, from): (_, Vec<_>) = results.by_ref().take(OUTCOMES_PER_FETCH).unzip();
            let others: BTreeSet<_> =
                from.into_iter().flatten().filter(|node| Some(*node) != source).collect();
            groups.push((source.into_iter().chain(others).collect(), outcomes));
        }
    }
    groups
}

impl Home {
    /// Fetches outputs from the nodes that agreed on them. A failure loses nothing: when a client
    /// asks for the outputs later, the home looks for them again. `outcomes` are those of one job,
    /// or of ordinary ones.
    pub(super) async fn fetch_outputs(
        self,
        outcomes: Vec<JobOutcome>,
        is_new: bool,
        from: Vec<PublicKey>,
        permits: Arc<Semaphore>,
    ) -> Result<(), HomeError> {
        let Some(&(job, _)) = outcomes.first() else { return Ok(()) };
        let private = match self.private_store(job).await {
            Ok(private) => private,
            Err(error) => {
                self.record_error(job, Step::Keep, error);
                return Ok(());
            }
        };
        let (private, fetcher) = (private.as_deref(), self.fetcher_of(private.as_deref()));
        // Most outputs are one block, and one request fetches many of them.
        let roots: Vec<Cid> = outcomes.iter().flat_map(|(_, outcome)| outcome.objects()).collect();
        let incoming = private.is_none().then(|| self.incoming_outputs.begin(roots.clone()));
        let Ok(_permit) = permits.acquire().await else { return Ok(()) };
        let fetched_together = fetcher.fetch_all(&roots, &from).await;
        drop(incoming);
        for (job, outcome) in &outcomes {
            let (job, task) = (*job, outcome.task);
            let mut failed = None;
            let is_complete = |root: &Cid| fetched_together.is_ok() && root.codec() == Codec::Raw;
            for root in outcome.objects().filter(|root| !is_complete(root)) {
                if let Err(error) = fetcher.fetch_file(root, &from, super::MAX_FILE_BYTES).await {
                    tracing::warn!(%job, %task, %root, %error, "an output could not be fetched yet");
                    failed = Some(format!("an output of task {task}: {error}"));
                }
            }
            match failed {
                Some(reason) => self.record_task_error((job, Some(task)), Step::Keep, reason),
                None => self.job_errors.clear(&job, Step::Keep, Some(task)),
            }
        }
        if is_new {
            self.count_guest_outputs(&outcomes).await?;
        }
        copy_to_all_voters(&roots, private, &self.cluster, self.streams.as_ref()).await;
        Ok(())
    }
}
