//! Keeps the times of the tasks of the latest jobs. A receipt has none, and the cluster forgets
//! them when a job ends. They are only for display, so no job waits for their files.

use super::Home;
use api::view::{TaskSpan, Timeline};
use concurrency::{lock, try_blocking};
use identity::canonical;
use protocol::{JobId, TaskIndex};
use std::{
    collections::BTreeMap,
    fs, io,
    path::PathBuf,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};
use work::{JobRecord, Work};

const KEPT_JOBS: usize = 200;
/// The oldest files are removed after this many new ones.
const JOBS_PER_CLEANUP: usize = 50;
const MAX_FILE_BYTES: usize = 16 << 20;

/// A directory with one file for each finished job.
pub struct Timelines {
    dir: PathBuf,
    unsaved: Mutex<BTreeMap<JobId, Timeline>>,
    saved_count: AtomicUsize,
}

impl Timelines {
    pub fn new(dir: PathBuf) -> Self {
        Self { dir, unsaved: Mutex::default(), saved_count: AtomicUsize::new(0) }
    }

    /// Moves a timeline from the memory to its file.
    pub(super) fn save(&self, job: JobId) {
        let Some(timeline) = lock(&self.unsaved).get(&job).cloned() else { return };
        if let Err(error) = self.write(job, &timeline) {
            tracing::warn!(%job, %error, "the timeline of this job cannot be saved");
        }
        lock(&self.unsaved).remove(&job);
    }

    fn write(&self, job: JobId, timeline: &Timeline) -> io::Result<()> {
        if self.saved_count.fetch_add(1, Ordering::Relaxed).is_multiple_of(JOBS_PER_CLEANUP) {
            self.remove_oldest()?;
        }
        fs::create_dir_all(&self.dir)?;
        fs::write(self.dir.join(job.to_string()), canonical::encode(timeline))
    }

    fn remove_oldest(&self) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in disk::if_present(fs::read_dir(&self.dir))?.into_iter().flatten() {
            let entry = entry?;
            files.push((entry.metadata()?.modified()?, entry.path()));
        }
        files.sort();
        files.iter().rev().skip(KEPT_JOBS).try_for_each(|(_, path)| fs::remove_file(path))
    }

    /// A file that a crash has cut short counts as missing.
    fn read(&self, job: JobId) -> io::Result<Option<Timeline>> {
        if let Some(timeline) = lock(&self.unsaved).get(&job) {
            return Ok(Some(timeline.clone()));
        }
        let bytes = disk::if_present(fs::read(self.dir.join(job.to_string())))?;
        Ok(bytes.and_then(|bytes| canonical::decode(&bytes, MAX_FILE_BYTES).ok()))
    }
}

impl Home {
    /// `None` if the job is old, or ended while this machine did not follow the cluster's log.
    pub async fn timeline(&self, job: JobId) -> io::Result<Option<Timeline>> {
        let (running, _) = self.cluster.read_local(|work| work.job(&job).map(timeline_of));
        if running.is_some() {
            return Ok(running);
        }
        let timelines = self.timelines.clone();
        try_blocking(move || timelines.read(job)).await.map_err(io::Error::other)?
    }

    /// Copies the timeline of a job if all its tasks have ended. Returns whether it must be saved.
    pub(super) fn capture_timeline(&self, job: JobId) -> bool {
        if lock(&self.timelines.unsaved).contains_key(&job) {
            return false;
        }
        let read = |work: &Work| {
            let record = work.job(&job)?;
            (record.is_finished() && !record.is_of_flow()).then(|| timeline_of(record))
        };
        let Some(timeline) = self.cluster.read_local(read).0 else { return false };
        lock(&self.timelines.unsaved).insert(job, timeline);
        true
    }
}

fn timeline_of(record: &JobRecord) -> Timeline {
    let step = record.task_count().div_ceil(Timeline::MAX_TASKS).max(1);
    let span = |task: TaskIndex| {
        let times = record.times_of(task);
        let nodes = record.replicas(task).into_iter().map(|(_, node, _)| node);
        // Each segment of a task with checkpoints has a span of its own.
        let task = record.segments().task_of(task);
        Some(TaskSpan { task, began: times.began?, agreed: times.agreed, nodes: nodes.collect() })
    };
    let tasks = (0..record.task_count()).step_by(step as usize).map(TaskIndex);
    Timeline { step, tasks: tasks.filter_map(span).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};

    #[test]
    fn timelines_survive_a_restart_and_their_number_is_bounded() -> io::Result<()> {
        let temporary = tempfile::tempdir()?;
        let dir = temporary.path().join("timelines");
        let job = |number: u32| JobId(Cid::of(Codec::Raw, &number.to_be_bytes()));
        let timelines = Timelines::new(dir.clone());
        for step in 1..=400 {
            lock(&timelines.unsaved).insert(job(step), Timeline { step, tasks: Vec::new() });
            timelines.save(job(step));
        }
        assert_eq!(fs::read_dir(&dir)?.count(), KEPT_JOBS + JOBS_PER_CLEANUP);
        let last = Timelines::new(dir.clone()).read(job(400))?;
        assert_eq!(last.map(|timeline| timeline.step), Some(400));
        fs::write(dir.join(job(400).to_string()), [])?;
        assert_eq!(timelines.read(job(400))?, None);
        Ok(())
    }
}
