//! How much this node is fetching for each job, and how fast.

use concurrency::lock;
use protocol::JobId;
use serde::{Deserialize, Serialize};
use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use storage::exchange::FetchProgress;

/// The minimum time between two samples. A shorter wait is not reported.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The rate is an average over about this time.
const RATE_WINDOW: Duration = Duration::from_secs(30);

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct Downloads(Arc<Mutex<HashMap<JobId, Entry>>>);

#[derive(Default)]
struct Entry {
    guards: usize,
    progress: Arc<FetchProgress>,
    samples: Samples,
}

/// Keeps a job on the list.
pub struct DownloadGuard {
    downloads: Downloads,
    job: JobId,
    progress: Arc<FetchProgress>,
}

/// An unfinished download, as nodes report it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DownloadStatus {
    pub done_bytes: u64,
    pub total_bytes: u64,
    pub bytes_per_second: u64,
}

/// The received bytes at some moments of the current wait. No timer takes samples, so the rate is
/// the average since the last one before [`RATE_WINDOW`].
#[derive(Default)]
struct Samples(VecDeque<(Instant, u64)>);

impl Downloads {
    /// All guards of a job that live at the same time share one [`FetchProgress`].
    pub fn begin(&self, job: JobId) -> DownloadGuard {
        let mut jobs = lock(&self.0);
        let entry = jobs.entry(job).or_default();
        entry.guards += 1;
        entry.sample();
        DownloadGuard { downloads: self.clone(), job, progress: entry.progress.clone() }
    }

    /// The sum over those of `jobs` that wait for data; `None` if none does.
    pub fn status(&self, jobs: impl IntoIterator<Item = JobId>) -> Option<DownloadStatus> {
        let mut entries = lock(&self.0);
        let waiting = jobs.into_iter().filter_map(|job| entries.get_mut(&job)?.sample());
        waiting.reduce(|sum, next| DownloadStatus {
            done_bytes: sum.done_bytes + next.done_bytes,
            // A submitter can claim any size for a file.
            total_bytes: sum.total_bytes.saturating_add(next.total_bytes),
            bytes_per_second: sum.bytes_per_second + next.bytes_per_second,
        })
    }
}

impl Entry {
    fn sample(&mut self) -> Option<DownloadStatus> {
        self.samples.add(Instant::now(), self.progress.done_bytes(), self.progress.total_bytes())
    }
}

impl Samples {
    fn add(&mut self, now: Instant, done_bytes: u64, total_bytes: u64) -> Option<DownloadStatus> {
        if done_bytes >= total_bytes {
            self.0.clear();
        }
        if self.0.back().is_none_or(|(time, _)| now - *time >= SAMPLE_INTERVAL) {
            self.0.push_back((now, done_bytes));
        }
        while self.0.get(1).is_some_and(|(time, _)| now - *time >= RATE_WINDOW) {
            self.0.pop_front();
        }
        let &(since, earlier_bytes) = self.0.front().filter(|_| self.0.len() > 1)?;
        let rate = done_bytes.saturating_sub(earlier_bytes) as f64 / (now - since).as_secs_f64();
        Some(DownloadStatus { done_bytes, total_bytes, bytes_per_second: rate as u64 })
    }
}

impl DownloadGuard {
    pub fn progress(&self) -> Arc<FetchProgress> {
        self.progress.clone()
    }
}

impl Drop for DownloadGuard {
    fn drop(&mut self) {
        let mut jobs = lock(&self.downloads.0);
        if let Some(entry) = jobs.get_mut(&self.job) {
            entry.guards -= 1;
            if entry.guards == 0 {
                jobs.remove(&self.job);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn the_tasks_of_a_job_share_one_progress_until_the_last_one_ends() {
        let downloads = Downloads::default();
        let [job, other] = [1, 2].map(|n| JobId(Cid::of(Codec::DagCbor, &[n])));
        let first = downloads.begin(job);
        let second = downloads.begin(job);
        let progress = first.progress();
        drop(first);
        assert!(Arc::ptr_eq(&progress, &downloads.begin(job).progress()));
        assert!(!Arc::ptr_eq(&progress, &downloads.begin(other).progress()));
        assert_eq!(downloads.status([job, other]), None, "nothing is missing");
        drop(second);
        assert!(lock(&downloads.0).is_empty());
    }

    #[test]
    fn the_rate_is_recent_and_leaves_out_the_time_between_two_waits() {
        let start = Instant::now();
        let mut samples = Samples::default();
        let mut rate = |ms, done_bytes, total_bytes| {
            let status = samples.add(start + Duration::from_millis(ms), done_bytes, total_bytes);
            status.map(|status| status.bytes_per_second)
        };
        assert_eq!(rate(0, 0, 0), None);
        assert_eq!(rate(500, 50, 2_000), None, "a short wait");
        assert_eq!(rate(10_000, 1_000, 2_000), Some(100));
        assert_eq!(rate(20_000, 1_000, 2_000), Some(50));
        assert_eq!(rate(40_000, 1_000, 2_000), Some(0), "stalled for a whole window");
        assert_eq!(rate(900_000, 2_000, 2_000), None);
        assert_eq!(rate(902_000, 2_600, 4_000), Some(300));
    }
}
