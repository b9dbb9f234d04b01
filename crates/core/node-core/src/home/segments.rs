//! Continues tasks from their checkpoints: brings each state to a majority of the cluster, and adds
//! the next segment.

use super::{Home, HomeError, leader_tasks::RosterWatcher, mirror::copy_to_majority, table_block};
use crate::sources::sources;
use api::Step;
use identity::PublicKey;
use objects::Cid;
use protocol::{Addition, JobId, Outcome, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};
use storage::exchange::FetchError;
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep},
};
use work::{Input, Work};

/// States of one job that are fetched at once.
const STATES_AT_ONCE: usize = 16;
const MAX_SOURCES: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// A state is lost if no node delivers one of its blocks for this long.
const STATE_PATIENCE: Duration = Duration::from_secs(3_600);

type SegmentId = (JobId, TaskIndex);

/// A checkpoint whose task goes on.
struct DueSegment {
    job: JobId,
    signed_table: Cid,
    task: TaskIndex,
    state: Outcome,
    executors: Vec<PublicKey>,
}

/// Why a segment cannot be added yet.
struct NotPrepared {
    reason: String,
    /// The block that nobody delivered; `None` if the cause lies with the home.
    missing: Option<Cid>,
}

impl From<String> for NotPrepared {
    fn from(reason: String) -> Self {
        Self { reason, missing: None }
    }
}

/// The failed tries to prepare one segment.
#[derive(Default)]
struct Retry {
    at: Option<Instant>,
    /// By block, so that a transfer that advances never times out.
    missing_since: BTreeMap<Cid, Instant>,
}

impl Retry {
    /// Plans the next try after a failure. Returns false if the state is lost.
    fn schedule(&mut self, missing: Option<Cid>, now: Instant) -> bool {
        self.at = Some(now + RETRY_PAUSE);
        let Some(block) = missing else {
            self.missing_since.clear();
            return true;
        };
        now < *self.missing_since.entry(block).or_insert(now) + STATE_PATIENCE
    }
}

impl Home {
    /// Runs on the leader. A checkpoint waits until its state arrives or is lost, or its job ends.
    pub(super) async fn continue_segments(self) -> Result<(), HomeError> {
        let mut changes = self.watch_tasks();
        let mut roster_changes = RosterWatcher::of(&self.chain);
        let mut preparations = JoinSet::new();
        let mut preparing = BTreeSet::new();
        let mut retries: BTreeMap<SegmentId, Retry> = BTreeMap::new();
        self.cluster.read(|_| ()).await?;
        loop {
            changes.mark_unchanged();
            self.draw_newcomers().await?;
            let (due, _) =
                self.cluster.read_local(|work| due_segments(work, &preparing, &mut retries));
            for due in due {
                let id = (due.job, due.state.task);
                let home = self.clone();
                preparing.insert(id);
                preparations.spawn(async move { (id, home.prepare_segment(due).await) });
            }
            tokio::select! {
                _changed = changes.changed() => {}
                more = roster_changes.changed() => if !more { return Ok(()) },
                () = sleep(RETRY_PAUSE), if !retries.is_empty() => {}
                Some(prepared) = preparations.join_next() => {
                    let (id, table) = prepared.map_err(super::resume_panic)?;
                    preparing.remove(&id);
                    if let Err(NotPrepared { reason, missing }) = &table {
                        self.record_task_error((id.0, Some(id.1)), Step::Keep, reason);
                        if retries.entry(id).or_default().schedule(*missing, Instant::now()) {
                            continue;
                        }
                        tracing::warn!(job = %id.0, %reason, "a task has lost its state");
                    }
                    retries.remove(&id);
                    self.add_segment(id, table.unwrap_or(None)).await?;
                }
            }
        }
    }

    /// Stores state and table, and returns the table with its size; `None` if it would be invalid.
    async fn prepare_segment(&self, due: DueSegment) -> Result<Option<(Cid, u32)>, NotPrepared> {
        let DueSegment { job, signed_table, task, state, mut executors } = due;
        let private = self.private_store(job).await.map_err(|error| error.message)?;
        let private = private.as_deref();
        let table = self.read_table(signed_table, private).await?.segment(task, &state.outputs);
        let checked = table.check().map_err(|error| error.to_string());
        let block = match checked.and(table_block(&table).map_err(|error| error.message)) {
            Ok(block) => block,
            Err(reason) => {
                tracing::warn!(%job, %task, reason, "a task cannot continue from its checkpoint");
                return Ok(None);
            }
        };
        let mut peers = self.streams.peers();
        peers.retain(|peer| !self.is_local(peer));
        executors.retain(|node| !self.is_local(node));
        let is_offline = peers.is_empty() && !executors.is_empty();
        let from = match private {
            Some(store) => self.holders_of(store),
            None => sources(&self.chain, self.key.public(), peers, &executors, MAX_SOURCES),
        };
        let mut roots = vec![block.cid];
        for file in &state.outputs {
            let fetcher = self.fetcher_of(private);
            let fetched = fetcher.fetch_file_unchecked(file.cid, &from, file.size_bytes).await;
            fetched.map_err(|error| NotPrepared {
                reason: format!("the state of task {task}: {error}"),
                missing: match error {
                    FetchError::NotFound { cid, .. } => (!is_offline).then_some(cid),
                    FetchError::Content(_) | FetchError::TooLarge { .. } => Some(file.cid),
                    FetchError::Store(_) => None,
                },
            })?;
            roots.push(file.cid);
        }
        let stored = (block.cid, block.bytes.len() as u32);
        let put = self.blobs_of(private).put(vec![(block.cid, block.bytes)]).await;
        put.map_err(|error| error.to_string())?;
        copy_to_majority(&roots, private, &self.cluster, self.streams.as_ref()).await?;
        Ok(Some(stored))
    }

    async fn add_segment(
        &self,
        (job, previous): SegmentId,
        table: Option<(Cid, u32)>,
    ) -> Result<(), HomeError> {
        let count = self.cluster.read(move |work| Some(work.job(&job)?.task_count())).await?;
        let Some(first) = count.map(TaskIndex) else { return Ok(()) };
        let sign = |table| Addition::signed(job, (first, table), self.chain.network(), &self.key);
        let next = table.map(|(table, size_bytes)| (sign(table), size_bytes));
        self.job_errors.clear(&job, Step::Keep, Some(previous));
        Ok(self.submit_input(Input::NextSegment { job, previous, next }).await?)
    }

    async fn draw_newcomers(&self) -> Result<(), HomeError> {
        let ledger = self.chain.ledger();
        let is_due = |work: &Work| {
            work.jobs().any(|(_, record)| record.order().payload.has_checkpoints())
                && work.needs_redraw(ledger.roster())
        };
        if self.cluster.read_local(is_due).0 {
            let (drawn, beacon) = ledger.next_draw();
            let roster = ledger.roster().without_removed_nodes();
            self.submit_input(Input::Redraw { drawn, beacon, roster }).await?;
        }
        Ok(())
    }
}

/// The checkpoints to prepare now. Those that have failed go last, so that they hold up no others.
fn due_segments(
    work: &Work,
    preparing: &BTreeSet<SegmentId>,
    retries: &mut BTreeMap<SegmentId, Retry>,
) -> Vec<DueSegment> {
    retries.retain(|(job, _), _| work.job(job).is_some());
    let now = Instant::now();
    let mut due = Vec::new();
    for (&job, record) in work.jobs() {
        let busy = preparing.iter().filter(|(other, _)| *other == job).count();
        let states = record.waiting_checkpoints();
        let mut states: Vec<_> = states
            .filter(|state| !preparing.contains(&(job, state.task)))
            .map(|state| (retries.get(&(job, state.task)).and_then(|retry| retry.at), state))
            .filter(|(retry, _)| retry.is_none_or(|at| at <= now))
            .collect();
        states.sort_by_key(|(retry, _)| *retry);
        for (_, state) in states.into_iter().take(STATES_AT_ONCE - busy) {
            due.push(DueSegment {
                job,
                signed_table: record.order().payload.table,
                task: record.segments().task_of(state.task),
                state: state.clone(),
                executors: record.executors(state.task),
            });
        }
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    #[test]
    fn a_state_is_lost_only_if_the_same_block_stays_missing() {
        let [first, second] = [b"1", b"2"].map(|block| Some(Cid::of(Codec::Raw, block)));
        let start = Instant::now();
        let mut retry = Retry::default();
        let mut goes_on = |missing, minutes: u64| {
            retry.schedule(missing, start + Duration::from_secs(60 * minutes))
        };
        assert!(goes_on(first, 0) && goes_on(first, 59));
        assert!(goes_on(second, 100), "the transfer has advanced");
        assert!(goes_on(None, 200) && goes_on(second, 300), "the home was offline");
        assert!(!goes_on(second, 360));
    }
}
