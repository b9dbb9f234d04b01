//! Fetches the outputs of agreed tasks to the home, so that results can always be downloaded.

use super::{Home, HomeError, mirror::copy_to_all_voters};
use api::Step;
use futures::future::join_all;
use identity::PublicKey;
use objects::{Cid, Codec};
use protocol::{JobId, Outcome, limits};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use storage::exchange::{FetchError, Fetcher, Refusal};
use tokio::sync::Semaphore;

/// Fetches that run at once.
pub(super) const OUTPUT_FETCHES: usize = 16;
/// Maximum number of outcomes whose outputs are fetched together.
const OUTCOMES_PER_FETCH: usize = 256;
/// A fetch goes on after an outage of this length, up to this number of tries.
const MAX_OUTAGE: Duration = Duration::from_secs(300);
const MAX_TRIES: usize = 16;
const REDIAL_MS: u64 = 1_000;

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
        let private = private.as_deref();
        let fetcher = self.fetcher_of(private);
        // Most outputs are one block, and one request fetches many of them.
        let roots: Vec<Cid> = outcomes.iter().flat_map(|(_, outcome)| outcome.objects()).collect();
        let incoming = private.is_none().then(|| self.incoming_outputs.begin(roots.clone()));
        let mut permit = permits.acquire().await;
        for _ in 0..MAX_TRIES {
            let has_roots = fetcher.fetch_all(&roots, &from).await.is_ok();
            if let Some(incoming) = &incoming {
                incoming.wake_readers();
            }
            let unreachable = self.fetch_output_files(fetcher, &outcomes, &from, has_roots).await;
            // The receipt of a private job waits for the outputs, and fetches them itself.
            if unreachable.is_empty() || private.is_some() {
                break;
            }
            drop(permit);
            let has_returned = self.any_returns(&unreachable).await;
            permit = permits.acquire().await;
            if !has_returned {
                break;
            }
        }
        drop(incoming);
        if is_new {
            self.count_guest_outputs(&outcomes).await?;
        }
        copy_to_all_voters(&roots, private, &self.cluster, self.streams.as_ref()).await;
        drop(permit);
        Ok(())
    }

    /// Returns the unreachable nodes that may have a missing output.
    async fn fetch_output_files(
        &self,
        fetcher: &Fetcher,
        outcomes: &[JobOutcome],
        from: &[PublicKey],
        has_roots: bool,
    ) -> BTreeSet<PublicKey> {
        let mut unreachable = BTreeSet::new();
        for (job, outcome) in outcomes {
            let job = *job;
            let task = outcome.task;
            let mut failed = None;
            let is_complete = |root: &Cid| has_roots && root.codec() == Codec::Raw;
            for root in outcome.objects().filter(|root| !is_complete(root)) {
                let download = self.output_downloads.begin(job);
                let fetcher = fetcher.reporting_to(download.progress());
                let limit_bytes = self.max_output_bytes(&job);
                if let Err(error) = fetcher.fetch_file_unchecked(root, from, limit_bytes).await {
                    tracing::warn!(%job, %task, %root, %error, "an output could not be fetched yet");
                    failed = Some(format!("an output of task {task}: {error}"));
                    unreachable.extend(unreachable_peers(error));
                }
            }
            match failed {
                Some(reason) => self.record_task_error((job, Some(task)), Step::Keep, reason),
                None => self.job_errors.clear(&job, Step::Keep, Some(task)),
            }
        }
        unreachable.retain(|node| !self.is_local(node));
        unreachable
    }

    /// An outcome does not state the sizes of stdout and stderr, so only the order bounds them.
    pub(super) fn max_output_bytes(&self, job: &JobId) -> u64 {
        let (asked, _) = self.cluster.read_local(|work| {
            work.job(job).map(|record| record.order().payload.limits.output_bytes)
        });
        asked.unwrap_or(limits::LARGE_OUTPUT_BYTES).max(limits::TASK_OUTPUT_BYTES)
    }

    /// Whether one of these nodes can be reached within [`MAX_OUTAGE`].
    async fn any_returns(&self, nodes: &BTreeSet<PublicKey>) -> bool {
        let deadline = Instant::now() + MAX_OUTAGE;
        while Instant::now() < deadline {
            self.clock.pause(REDIAL_MS).await;
            let dials: Vec<_> = nodes.iter().map(|node| self.streams.connect(*node)).collect();
            if join_all(dials).await.contains(&true) {
                return true;
            }
        }
        false
    }
}

fn unreachable_peers(error: FetchError) -> Vec<PublicKey> {
    let FetchError::NotFound { mut tried, .. } = error else { return Vec::new() };
    tried.retain(|(_, refusal)| matches!(refusal, Refusal::Unreachable(_) | Refusal::Broken(_)));
    tried.into_iter().map(|(peer, _)| peer).collect()
}
