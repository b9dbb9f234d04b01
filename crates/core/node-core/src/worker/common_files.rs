//! The inputs that all tasks of a job have. If they are many, a worker fetches and checks them once,
//! and each task reads only those that it opens.

use super::{
    shared_inputs::LARGE_BYTES,
    task_inputs::{first_blocks, reads_in_place, sized_roots},
    task_sources::Sources,
    task_tables::MAX_RECENT_JOBS,
};
use concurrency::lock;
use identity::{Digest, canonical};
use protocol::{Checkpoints, Input, Job, NoResult, TaskSpec, TaskTable, port::CommonInputs};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, OnceLock},
    time::Instant,
};

const MANY_FILES: usize = 128;
const RECENT_SEEDS: usize = 256;

#[derive(Default)]
pub(super) struct CommonFiles {
    pub(super) stored: Arc<CommonInputs>,
    /// The files that each task fetches like its own.
    pub(super) others: Vec<Input>,
    pub(super) total_bytes: u64,
    pub(super) largest_bytes: u64,
    /// The part of `total_bytes` in files of at least [`LARGE_BYTES`].
    pub(super) shareable_bytes: u64,
    /// When the last fetch of `stored` ended, and how.
    last_fetch: tokio::sync::Mutex<Option<(Instant, Result<(), NoResult>)>>,
    /// By the digests of their rows, newest first.
    seeds: Mutex<VecDeque<(Digest, Arc<OnceLock<Digest>>)>>,
}

/// The jobs with many common files, newest first.
#[derive(Default)]
pub(super) struct RecentCommonFiles(Mutex<VecDeque<(Arc<TaskTable>, Arc<CommonFiles>)>>);

impl RecentCommonFiles {
    pub(super) fn of(&self, job: &Job, table: &Arc<TaskTable>) -> Arc<CommonFiles> {
        let inputs = &table.common().inputs;
        if inputs.len() < MANY_FILES || !reads_in_place(job) {
            return Arc::new(CommonFiles::new(Vec::new(), inputs.clone()));
        }
        let mut recent = lock(&self.0);
        if let Some((_, files)) = recent.iter().find(|(known, _)| Arc::ptr_eq(known, table)) {
            return files.clone();
        }
        // Tasks share large files in memory, such as weights and wheels. But the engine shares a
        // directory only as a whole.
        let mut small_files = BTreeMap::<&str, usize>::new();
        for input in inputs.iter().filter(|input| input.size_bytes < LARGE_BYTES) {
            *small_files.entry(first_name(input)).or_default() += 1;
        }
        let has_many_large = inputs.len() - small_files.values().sum::<usize>() >= MANY_FILES;
        let (stored, others) = inputs.iter().cloned().partition(|input| {
            // The engine looks for a checkpoint's state only among a task's own files.
            if first_name(input) == Checkpoints::STATE_DIR {
                return false;
            }
            has_many_large
                || input.size_bytes < LARGE_BYTES
                || small_files.get(first_name(input)).is_some_and(|&count| count >= MANY_FILES)
        });
        let files = Arc::new(CommonFiles::new(stored, others));
        recent.push_front((table.clone(), files.clone()));
        recent.truncate(MAX_RECENT_JOBS);
        files
    }
}

impl CommonFiles {
    pub(super) fn new(stored: Vec<Input>, others: Vec<Input>) -> Self {
        let sizes = || stored.iter().chain(&others).map(|input| input.size_bytes);
        Self {
            total_bytes: sizes().fold(0, u64::saturating_add),
            largest_bytes: sizes().max().unwrap_or(0),
            shareable_bytes: sizes()
                .filter(|&size| size >= LARGE_BYTES)
                .fold(0, u64::saturating_add),
            stored: Arc::new(CommonInputs { files: stored, ..CommonInputs::default() }),
            others,
            last_fetch: Default::default(),
            seeds: Mutex::default(),
        }
    }

    /// A seed hashes the names of all files, so the executors of one process compute it once.
    pub(super) fn seed_of(&self, job: &Job, table: &TaskTable, row: &TaskSpec) -> Digest {
        let compute = || job.random_seed_of(table, row);
        if self.stored.files.is_empty() {
            return compute();
        }
        let key = Digest::plain(&canonical::encode(row));
        let mut seeds = lock(&self.seeds);
        let known = seeds.iter().find(|(known, _)| *known == key).map(|(_, seed)| seed.clone());
        let seed = known.unwrap_or_else(|| {
            seeds.truncate(RECENT_SEEDS - 1);
            seeds.push_front((key, Arc::default()));
            seeds[0].1.clone()
        });
        drop(seeds);
        *seed.get_or_init(compute)
    }

    /// Tasks that wait for one fetch also fail together.
    pub(super) async fn fetch_stored(&self, from: Sources<'_>) -> Result<(), NoResult> {
        if self.stored.files.is_empty() {
            return Ok(());
        }
        // A verdict has other sources than the replicas, and cannot wait for them.
        if from.deadline.is_some() {
            return self.fetch(from).await;
        }
        let asked = Instant::now();
        let mut last_fetch = self.last_fetch.lock().await;
        if let Some((ended, result)) = *last_fetch
            && (result.is_ok() || ended > asked)
        {
            return result;
        }
        let result = self.fetch(from).await;
        *last_fetch = Some((Instant::now(), result));
        result
    }

    async fn fetch(&self, from: Sources<'_>) -> Result<(), NoResult> {
        from.fetch_first_blocks(&first_blocks(&self.stored.files, None)).await?;
        from.fetch_files(&sized_roots(&self.stored.files)).await
    }
}

fn first_name(input: &Input) -> &str {
    input.name.split('/').next().unwrap_or_default()
}
