//! What this owner's jobs need from the tiers: inputs before their turn, and recalls for the nodes
//! that run, audit or rule on their tasks.

use crate::{
    Result, Tiers,
    content::{BlockSet, MAX_LISTED},
    forecast::Forecast,
    mover::{batches, cids_of},
    or_log,
    recall::{DOWNLOAD_BYTES, PARALLEL_DOWNLOADS},
    settings::{read_json, write_json},
    tier_of,
};
use concurrency::lock;
use futures::{FutureExt, StreamExt, future::join_all, stream};
use identity::PublicKey;
use node_core::errors::{blob_error, internal};
use objects::Cid;
use protocol::{Addition, Job, JobId, TaskIndex, TaskTable, Time, Tx, port::Blobs};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use storage::BlockState;
use tokio::time::{sleep, timeout};
use work::{JobRecord, TaskStatus, Work};

/// How far ahead inputs are fetched: this many tasks and blocks, and a third of the store.
const AHEAD_TASKS: usize = 4_096;
const AHEAD_BLOCKS: usize = 65_536;
/// The queue is read again after this many downloads.
const ROUND_DOWNLOADS: usize = 32;
const MIN_PAUSE: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The audits or disputes that count for one request. Nodes take the oldest first.
const MAX_DUTIES: usize = 16;
const MAX_TABLES: usize = 16;
const FORECAST_FILE: &str = "tier-forecast.json";

pub(crate) type TableCache = Mutex<HashMap<Cid, Arc<TaskTable>>>;

/// Where the files of a task are listed.
struct Task {
    job: JobId,
    program: Cid,
    table: Cid,
    index: TaskIndex,
}

impl Task {
    fn new(job: JobId, order: &Job, addition: Option<Addition>, task: TaskIndex) -> Self {
        let added = addition.and_then(|it| Some((it.table, it.index_of(task)?)));
        let (table, index) = added.unwrap_or((order.table, task));
        Self { job, program: order.program, table, index }
    }
}

fn open_tasks(job: JobId, record: &JobRecord) -> impl Iterator<Item = Task> {
    let is_open = |task: &TaskIndex| {
        matches!(record.status(*task), Some(TaskStatus::Waiting | TaskStatus::Running { .. }))
    };
    let tasks = (record.first_open_task().0..record.task_count()).map(TaskIndex).filter(is_open);
    tasks.map(move |task| Task::new(job, &record.order().payload, record.addition_of(task), task))
}

fn next_tasks(work: &Work) -> Vec<Task> {
    let mut jobs: Vec<_> =
        work.jobs().filter(|(_, it)| !it.is_paused() && !it.is_of_flow()).collect();
    jobs.sort_by_key(|(_, it)| {
        (it.held().next().is_some(), it.order().payload.terms.priority as u8, it.admitted())
    });
    jobs.into_iter().flat_map(|(job, record)| open_tasks(*job, record)).take(AHEAD_TASKS).collect()
}

/// The state of [`Tiers::prefetch_inputs`].
#[derive(Default)]
struct Prefetch {
    forecast: Forecast,
    /// Each block is fetched once for a set of jobs, even if the store cannot keep it.
    fetched: BlockSet,
}

impl Tiers {
    pub(crate) async fn prefetch_inputs(self: &Arc<Self>) {
        let forecast = read_json(self.context.data.root(), FORECAST_FILE).map_err(internal);
        let mut state = Prefetch { forecast: or_log(forecast), ..Prefetch::default() };
        let mut applied = self.context.home.cluster.watch_applied();
        loop {
            applied.mark_unchanged();
            let (began, now_ms) = (Instant::now(), self.now_ms());
            let blocks = or_log(self.blocks_to_prefetch(&mut state).await);
            if blocks.is_empty() {
                sleep(MIN_PAUSE.max(began.elapsed() * 5)).await;
                let due =
                    state.forecast.wait_ms(now_ms).map_or(Duration::MAX, Duration::from_millis);
                if let Ok(Err(_)) = timeout(due, applied.changed()).await {
                    // The cluster reports why it has stopped.
                    return std::future::pending().await;
                }
                continue;
            }
            let fetch = |batch: Vec<BlockState>| {
                async move {
                    // A task may have recalled some of them by now.
                    let mut cold = self.store.states(cids_of(&batch)).await.ok()?;
                    cold.retain(BlockState::is_cold);
                    join_all(self.start_recalls(cold))
                        .await
                        .iter()
                        .all(Result::is_ok)
                        .then_some(batch)
                }
                .boxed()
            };
            let fetches: Vec<_> = batches(blocks, DOWNLOAD_BYTES)
                .into_iter()
                .take(ROUND_DOWNLOADS)
                .map(fetch)
                .collect();
            // The other half of the downloads stays free for reads that somebody waits for.
            let fetched: Vec<_> =
                stream::iter(fetches).buffered(PARALLEL_DOWNLOADS / 2).collect().boxed().await;
            for block in fetched.iter().flatten().flatten() {
                state.fetched.insert(&block.cid);
            }
            if fetched.contains(&None) {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn blocks_to_prefetch(&self, state: &mut Prefetch) -> Result<Vec<BlockState>> {
        let ordered = std::mem::take(&mut *lock(&self.ordered));
        if !ordered.is_empty() {
            state.fetched = BlockSet::default();
        }
        if state.forecast.note(&ordered, self.now_ms()) {
            write_json(self.context.data.root(), FORECAST_FILE, &state.forecast)?;
        }
        let mut blocks = self.next_blocks(state.forecast.due(self.now_ms())).await?;
        if blocks.is_empty() {
            state.fetched = BlockSet::default();
        }
        blocks.retain(|it| it.is_cold() && it.is_present() && !state.fetched.contains(&it.cid));
        Ok(blocks)
    }

    /// The blocks that the next tasks will read, in order, and then those of the `expected` files.
    async fn next_blocks(&self, expected: Vec<Cid>) -> Result<Vec<BlockState>> {
        let mut files =
            self.files_of(self.context.home.cluster.read_if_attached(next_tasks)).await?;
        files.extend(expected);
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let (mut walk, mut blocks) = (self.store.walk(files), Vec::new());
        let mut room_bytes = self.usage().await?.1 / 3;
        while blocks.len() < AHEAD_BLOCKS
            && let Some(page) = walk.next_page().await.map_err(blob_error)?
        {
            for block in page {
                let Some(left) = room_bytes.checked_sub(block.size_bytes) else {
                    return Ok(blocks);
                };
                room_bytes = left;
                blocks.push(block);
            }
        }
        Ok(blocks)
    }

    pub(crate) async fn needed_blocks(&self) -> Result<BlockSet> {
        let mut needed = BlockSet::default();
        for block in self.next_blocks(Vec::new()).await? {
            needed.insert(&block.cid);
        }
        Ok(needed)
    }

    async fn files_of_job(&self, job: JobId) -> Result<Vec<Cid>> {
        let tasks = self.context.home.cluster.read_if_attached(|work| {
            work.job(&job).into_iter().flat_map(|record| open_tasks(job, record)).collect()
        });
        self.files_of(tasks).await
    }

    /// Programs and inputs, each once.
    async fn files_of(&self, tasks: Vec<Task>) -> Result<Vec<Cid>> {
        let (mut files, mut seen) = (Vec::new(), BlockSet::default());
        for Task { job, program, table, index } in tasks {
            let mut found = Vec::new();
            if let Some(private) = self.context.home.private.get(&job) {
                if seen.insert(&table) {
                    found.extend(private.public_files().await.map_err(blob_error)?);
                }
            } else if let Some(tasks) = self.table(table).await?
                && let Some(spec) = tasks.row_of(index.0 as usize)
            {
                found.push(program);
                found.extend(spec.inputs.iter().map(|input| input.cid).chain(spec.stdin));
                if seen.insert(&table) {
                    found.extend(tasks.common().inputs.iter().map(|input| input.cid));
                }
            }
            files.extend(found.into_iter().filter(|file| seen.insert(file)));
        }
        Ok(files)
    }

    /// `None` if only other machines of the cluster have it.
    async fn table(&self, cid: Cid) -> Result<Option<Arc<TaskTable>>> {
        if let Some(table) = lock(&self.tables).get(&cid) {
            return Ok(Some(table.clone()));
        }
        let Some(bytes) = self.store.get(cid).await.map_err(blob_error)? else { return Ok(None) };
        let table = Arc::new(TaskTable::decode(&bytes).map_err(internal)?);
        let mut tables = lock(&self.tables);
        if tables.len() >= MAX_TABLES {
            tables.clear();
        }
        tables.insert(cid, table.clone());
        Ok(Some(table))
    }

    pub(crate) async fn permitted_blocks(
        &self,
        reader: Option<PublicKey>,
        mut blocks: Vec<BlockState>,
    ) -> Result<Vec<BlockState>> {
        let tasks = match reader {
            Some(node) if self.context.home.chain.acts_for(&node, &self.context.me()) => {
                return Ok(blocks);
            }
            Some(node) => self.duties_of(node).await?,
            None => Vec::new(),
        };
        let needed = self.blocks_below(self.files_of(tasks).await?, |_| true).await?;
        let settings = self.settings.borrow();
        let is_shared = |tier| settings.tiers.get(&tier_of(tier)).is_some_and(|it| it.is_shared);
        for block in blocks.iter_mut().filter(|block| !needed.contains(&block.cid)) {
            block.copies.retain(|copy| is_shared(copy.bundle.0));
        }
        blocks.retain(BlockState::is_cold);
        Ok(blocks)
    }

    fn assigned_to(&self, node: PublicKey) -> Vec<Task> {
        self.context.home.cluster.read_if_attached(|work| {
            let replicas = work.unanswered(Time(u64::MAX)).remove(&node).unwrap_or_default();
            let tasks = replicas.into_iter().filter_map(|(id, task, _)| {
                let job = work.job_of(id);
                let record = work.job(&job)?;
                Some(Task::new(job, &record.order().payload, record.addition_of(task), task))
            });
            tasks.collect()
        })
    }

    /// The tasks of this owner that a node must run, audit or rule on.
    async fn duties_of(&self, node: PublicKey) -> Result<Vec<Task>> {
        let (chain, mut tasks) = (&self.context.home.chain, self.assigned_to(node));
        let (ledger, is_own) =
            (chain.ledger(), |home| chain.has_same_owner(&home, &self.context.me()));
        let mut audits: Vec<_> = ledger
            .pending_audits()
            .filter(|it| it.auditors.contains(&node) && !it.answered.contains(&node))
            .collect();
        audits.retain(|it| {
            self.context
                .home
                .cluster
                .read_if_attached(|work| work.knows(&it.standing.unwrap_or(it.job)))
        });
        audits.sort_by_key(|it| (it.expires, it.job, it.task));
        audits.truncate(MAX_DUTIES);
        for audit in audits {
            if let Some((block, index)) = chain.find(&audit.tx).await.map_err(internal)?
                && let Some(Tx::Agree(agreed)) = block.txs.get(index)
            {
                tasks.push(Task::new(
                    audit.job,
                    &agreed.order.payload,
                    agreed.addition_of(audit.task),
                    audit.task,
                ));
            }
        }
        let mut disputes: Vec<_> =
            ledger.disputes().filter(|it| it.is_open() && is_own(it.home)).collect();
        disputes.retain(|it| {
            ledger.validators().contains(&node) && it.rulings.iter().all(|(by, _)| *by != node)
        });
        disputes.sort_by_key(|it| (it.opened, it.job, it.task));
        // A validator signs several rulings together.
        disputes.truncate(2 * MAX_DUTIES);
        for record in disputes {
            if let Some(filing) = chain.filings(record).await.map_err(internal)?.first() {
                let dispute = &filing.payload;
                // Anybody can sign an order that names this home.
                let job = dispute.order.payload.id();
                if self.context.home.cluster.read_if_attached(|work| work.knows(&job)) {
                    tasks.push(Task::new(
                        job,
                        &dispute.order.payload,
                        dispute.addition,
                        record.task,
                    ));
                }
            }
        }
        Ok(tasks)
    }

    pub(crate) async fn delays_node(&self, node: PublicKey) -> Result<bool> {
        let (awaited, mut is_delayed) = (self.recalls.awaited(), false);
        if !awaited.is_empty() {
            let files = self.files_of(self.assigned_to(node)).await?;
            self.visit(files, &mut |it| is_delayed |= it.is_present() && awaited.contains(&it.cid))
                .await?;
        }
        Ok(is_delayed)
    }

    pub(crate) async fn pending_recall(&self, job: JobId) -> Result<(u64, Option<String>)> {
        let (mut bytes, mut problem) = (0, None);
        self.visit(self.files_of_job(job).await?, &mut |block| {
            if let Some(copy) = block.copies.first().filter(|_| block.is_cold()) {
                bytes += u64::from(copy.stored_bytes);
                if problem.is_none() {
                    problem = self.connection(tier_of(copy.bundle.0)).problem.clone();
                }
            }
        })
        .await?;
        Ok((bytes, problem))
    }

    pub(crate) async fn jobs_that_need(&self, blocks: &BlockSet) -> Result<Vec<JobId>> {
        let jobs: Vec<_> = self
            .context
            .home
            .cluster
            .read_if_attached(|work| work.jobs().map(|(job, _)| *job).collect());
        let mut found = Vec::new();
        for job in jobs {
            let (files, mut needs) = (self.files_of_job(job).await?, false);
            self.visit(files, &mut |block| needs |= blocks.contains(&block.cid)).await?;
            found.extend(needs.then_some(job));
            if found.len() == MAX_LISTED {
                break;
            }
        }
        Ok(found)
    }
}
