//! Sends tasks to the nodes that have their inputs.
//!
//! The home remembers which nodes read or wrote each large file. When a job starts, it earmarks the
//! first replica of a task for the node with most of its bytes. All of this is a hint: a node that
//! has deleted a file fetches it again, and an idle node takes the tasks of one that is full or
//! away. `transfers` decides that for jobs with a single replica.

use crate::{JobRecord, Work, queue::score::share, state::CandidateIndex};
use identity::PublicKey;
use objects::Cid;
use protocol::{JobId, Outcome, TaskIndex, TaskTable, Time, pairs};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// Smaller files are fetched in about one round trip.
const MIN_FILE_BYTES: u64 = 256 << 10;
/// The maximum number of files of one job, and of files whose holders are known.
const MAX_FILES: usize = 16_384;
const MAX_HOLDERS: usize = 8;
/// If more tasks than this share more files than this, these count as one file.
const MAX_SHARED: usize = 64;
/// The maximum number of earmarked tasks in one job.
const MAX_TASKS: usize = 65_536;
/// A node is earmarked at most this percentage of the tasks that its cores would get anyway.
const MAX_SHARE_PERCENT: u64 = 125;
/// How long the inputs of a job wait for its order.
const ORDER_WAIT_MS: u64 = 60_000;

/// The start of a file's digest, and its size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct File(u64, u64);

impl File {
    fn if_large(cid: Cid, size_bytes: u64) -> Option<Self> {
        let start = u64::from_be_bytes(*cid.digest().as_bytes().first_chunk()?);
        (size_bytes >= MIN_FILE_BYTES).then_some(Self(start, size_bytes))
    }
}

fn total_bytes<'a>(files: impl IntoIterator<Item = &'a File>) -> u64 {
    files.into_iter().fold(0, |sum, File(_, bytes)| sum.saturating_add(*bytes))
}

/// The large input files of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LargeInputs {
    common: Vec<File>,
    #[serde(with = "pairs")]
    by_row: BTreeMap<u32, Vec<File>>,
    tasks_per_row: u32,
}

impl LargeInputs {
    /// `None` if the table has no large input.
    pub fn of(table: &TaskTable) -> Option<Self> {
        let mut room = MAX_FILES;
        let mut large = |inputs: &[protocol::Input]| {
            let files =
                inputs.iter().filter_map(|input| File::if_large(input.cid, input.size_bytes));
            let files: Vec<_> = files.take(room).collect();
            room -= files.len();
            files
        };
        let mut common = large(&table.common().inputs);
        if common.len().min(table.len()) > MAX_SHARED {
            let start = common.iter().fold(0, |sum: u64, file| sum.wrapping_add(file.0));
            common = vec![File(start, total_bytes(&common))];
        }
        let rows = (0..).zip(table.rows().iter().map(|row| large(&row.inputs)));
        let by_row = rows.filter(|(_, files)| !files.is_empty()).collect();
        let tasks_per_row = u32::try_from(table.len().checked_div(table.rows().len())?).ok()?;
        (room < MAX_FILES).then_some(Self { common, by_row, tasks_per_row })
    }

    fn of_task(&self, task: TaskIndex) -> impl Iterator<Item = &File> {
        let row = task.0.checked_div(self.tasks_per_row).and_then(|row| self.by_row.get(&row));
        self.common.iter().chain(row.into_iter().flatten())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Locality {
    /// When each file was last used, and by which nodes, the latest first.
    #[serde(with = "pairs")]
    holders: BTreeMap<File, (Time, Vec<PublicKey>)>,
    /// The inputs of live jobs, and when they arrived.
    #[serde(with = "pairs")]
    inputs: BTreeMap<JobId, (Time, LargeInputs)>,
}

impl Locality {
    pub(crate) fn is_empty(&self) -> bool {
        self.holders.is_empty() && self.inputs.is_empty()
    }

    pub(crate) fn remove_job(&mut self, job: &JobId) {
        self.inputs.remove(job);
    }

    pub(crate) fn has_inputs(&self, job: &JobId) -> bool {
        self.inputs.contains_key(job)
    }

    /// The size of the large inputs of a task.
    pub(crate) fn input_bytes(&self, job: &JobId, task: TaskIndex) -> u64 {
        self.inputs.get(job).map_or(0, |(_, inputs)| total_bytes(inputs.of_task(task)))
    }

    /// How many bytes a node must fetch for these tasks together.
    pub(crate) fn missing_bytes(&self, job: &JobId, tasks: &[TaskIndex], node: &PublicKey) -> u64 {
        let Some((_, inputs)) = self.inputs.get(job) else { return 0 };
        let is_missing =
            |file: &&File| self.holders.get(*file).is_none_or(|(_, nodes)| !nodes.contains(node));
        let files = tasks.iter().flat_map(|task| inputs.of_task(*task));
        total_bytes(files.filter(is_missing).collect::<BTreeSet<_>>())
    }

    /// How many bytes of these files each node has.
    fn held_bytes<'a>(
        &self,
        files: impl IntoIterator<Item = &'a File>,
    ) -> BTreeMap<PublicKey, u64> {
        let mut held = BTreeMap::new();
        for file in files {
            for node in self.holders.get(file).into_iter().flat_map(|(_, nodes)| nodes) {
                let bytes: &mut u64 = held.entry(*node).or_default();
                *bytes = bytes.saturating_add(file.1);
            }
        }
        held
    }
}

impl Work {
    pub(crate) fn on_large_inputs(&mut self, job: JobId, inputs: LargeInputs) {
        self.locality.inputs.retain(|job, (arrived, _)| {
            self.jobs.contains_key(job) || arrived.0.abs_diff(self.now.0) < ORDER_WAIT_MS
        });
        self.locality.inputs.insert(job, (self.now, inputs));
    }

    /// Remembers that the executors of a task have its inputs and outputs.
    pub(crate) fn record_holders(&mut self, job: &JobId, outcome: &Outcome, nodes: &[PublicKey]) {
        let stays =
            |record: &JobRecord| !record.order.payload.kind.is_private() && !record.is_of_flow();
        if !self.are_members_updated() || !self.jobs.get(job).is_some_and(stays) {
            return;
        }
        let Locality { holders, inputs } = &mut self.locality;
        let read = inputs.get(job).into_iter().flat_map(|(_, all)| all.of_task(outcome.task));
        let written = outcome
            .outputs
            .iter()
            .filter_map(|output| File::if_large(output.cid, output.size_bytes));
        for file in read.copied().chain(written) {
            let (used, known) = holders.entry(file).or_default();
            let earlier = known.iter().filter(|node| !nodes.contains(node));
            *known = nodes.iter().chain(earlier).take(MAX_HOLDERS).copied().collect();
            *used = self.now;
        }
        if holders.len() > MAX_FILES {
            let mut all: Vec<_> = std::mem::take(holders).into_iter().collect();
            all.sort_by_key(|(_, (used, _))| Reverse(*used));
            holders.extend(all.into_iter().take(MAX_FILES / 4 * 3));
        }
    }

    /// Earmarks the tasks of a job that is about to start, and notes each node's share of its
    /// inputs.
    pub(crate) fn earmark_tasks(&mut self, job: &JobId) {
        let Some((_, inputs)) = self.locality.inputs.get(job) else { return };
        let is_wanted = |record: &&JobRecord| {
            self.is_scored(record) && self.config.weights.locality > 0 && record.next == 0
        };
        let Some(record) = self.jobs.get(job).filter(is_wanted) else { return };
        let earmarked = self.earmarks(record, inputs);
        let files = inputs.common.iter().chain(inputs.by_row.values().flatten());
        let total = total_bytes(files.clone());
        let held = self.locality.held_bytes(files);
        let Some(record) = self.jobs.get_mut(job) else { return };
        record.input_shares =
            held.into_iter().map(|(node, bytes)| (node, share(bytes, total))).collect();
        record.earmarked = earmarked;
        record.skip_taken_tasks();
    }

    fn earmarks(
        &self,
        record: &JobRecord,
        inputs: &LargeInputs,
    ) -> BTreeMap<CandidateIndex, BTreeSet<TaskIndex>> {
        let nodes = self.workers.nodes().map(|(node, _)| node);
        let usable = nodes.filter(|node| self.can_start(record, node));
        let mut room: BTreeMap<_, _> =
            usable.map(|node| (*node, self.cores(node) as u64)).collect();
        let cores: u64 = room.values().sum();
        for tasks in room.values_mut() {
            *tasks =
                (*tasks * u64::from(record.task_count()) * MAX_SHARE_PERCENT).div_ceil(cores * 100);
            if self.follows_data(record) {
                // The share then only decides between nodes that have the same bytes.
                *tasks += u64::from(record.task_count());
            }
        }
        let mut earmarked = BTreeMap::<_, BTreeSet<_>>::new();
        let mut left = MAX_TASKS;
        for (row, files) in &inputs.by_row {
            let held = self.locality.held_bytes(files);
            let tasks = row.saturating_mul(inputs.tasks_per_row)..record.task_count();
            for task in tasks.take(left.min(inputs.tasks_per_row as usize)) {
                let ranked = held.iter().filter_map(|(node, bytes)| {
                    let room = room.get(node).filter(|room| **room > 0)?;
                    Some((*bytes, *room, record.candidate(node)?))
                });
                let Some((_, tasks, candidate)) = ranked.max() else { break };
                room.insert(record.node(candidate), tasks - 1);
                earmarked.entry(candidate).or_default().insert(TaskIndex(task));
                left -= 1;
            }
        }
        earmarked
    }

    /// The new task for a node: one that is earmarked for it, else one that is not earmarked, else
    /// one whose node cannot take it.
    pub(crate) fn new_task_for(
        &self,
        record: &JobRecord,
        candidate: CandidateIndex,
    ) -> Option<TaskIndex> {
        let node = record.node(candidate);
        let own = record.earmarked.get(&candidate);
        let is_grouped = record.drawn_ahead.is_some();
        if (own.is_none() || is_grouped) && self.has_its_share(record, &node) {
            return None;
        }
        if let Some(own) = own {
            return own.first().copied().filter(|_| self.takes_earmarked_task(record, &node));
        }
        if record.next < record.task_count() {
            return record.start_of_group(candidate).or(Some(TaskIndex(record.next)));
        }
        let has_idle_core = self.uncommitted(&node, record).count() < self.cores(&node);
        let stuck = record.earmarked.iter().filter(|(holder, tasks)| {
            let holder = record.node(**holder);
            !self.can_start(record, &holder)
                || self.prefers_to_dial(record, &holder)
                || (has_idle_core && is_grouped && self.has_its_share(record, &holder))
                || (has_idle_core && self.is_worth_moving(record, tasks, &holder, &node))
        });
        stuck.map(|(_, tasks)| tasks).max_by_key(|tasks| tasks.len())?.last().copied()
    }

    /// Any input may change which nodes can take the tasks of these jobs.
    pub(crate) fn jobs_with_earmarks(&self) -> impl Iterator<Item = JobId> {
        // No node takes from the group of another while there are new groups.
        let may_move = |record: &&JobRecord| {
            !record.earmarked.is_empty()
                && (self.locality.has_inputs(&record.id) || record.next == record.task_count())
        };
        self.jobs.values().filter(may_move).map(|record| record.id)
    }
}

impl JobRecord {
    /// Removes a started task from the waiting tasks.
    pub(crate) fn remove_waiting(&mut self, task: TaskIndex) {
        self.earmarked.retain(|_, tasks| !(tasks.remove(&task) && tasks.is_empty()));
        self.skip_taken_tasks();
    }

    fn skip_taken_tasks(&mut self) {
        while self.tasks.get(TaskIndex(self.next)).is_some()
            || self.earmarked.values().any(|tasks| tasks.contains(&TaskIndex(self.next)))
        {
            self.next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Common, Input, TaskSpec};

    #[test]
    fn the_many_common_files_of_a_sweep_count_as_one_of_their_total_size() {
        let input = |number: u8| Input {
            name: number.to_string(),
            cid: Cid::of(objects::Codec::Raw, &[number]),
            size_bytes: 1 << 20,
        };
        let row =
            TaskSpec { name: "a".into(), inputs: Vec::new(), stdin: None, params: Vec::new() };
        for (tasks, files) in [(1, 100), (100, 1)] {
            let common = Common { inputs: (0..100).map(input).collect(), ..Common::default() };
            let table = TaskTable::of(Vec::new(), vec![row.clone(); tasks]).with_common(common);
            let common = LargeInputs::of(&table).expect("the files are large").common;
            assert_eq!((common.len(), total_bytes(&common)), (files, 100 << 20));
        }
    }
}
