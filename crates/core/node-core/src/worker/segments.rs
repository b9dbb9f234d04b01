//! Keeps a home within the order of a job in segments: it gets only the signed tasks, one segment
//! for each index that the order allows, and states within the signed sizes.

use super::Replica;
use concurrency::lock;
use objects::Cid;
use protocol::{Checkpoints, Input, Job, JobId, NoResult, TaskIndex, TaskTable, limits};
use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Mutex,
};

/// Files of states that this node remembers. Older ones no longer count against their job.
const MAX_STATE_FILES: usize = 100_000;

/// The tables of the last [`limits::ADDITIONS`] segments that this node has accepted.
#[derive(Default)]
pub(super) struct AcceptedSegments(Mutex<Accepted>);

#[derive(Default)]
struct Accepted {
    tables: HashMap<(JobId, TaskIndex), Cid>,
    oldest_first: VecDeque<(JobId, TaskIndex)>,
    states: StateFiles,
}

/// A file with its job and its size.
type StateFile = (JobId, Cid, u64);

/// Counts each file of a job once, so a total never exceeds that of an honest home.
#[derive(Default)]
struct StateFiles {
    files: HashSet<StateFile>,
    oldest_first: VecDeque<StateFile>,
    total_bytes: HashMap<JobId, u64>,
}

impl AcceptedSegments {
    pub(super) fn accept(
        &self,
        replica: &Replica,
        signed: &TaskTable,
        added: &TaskTable,
    ) -> Result<(), NoResult> {
        if self.is_within(&replica.order.payload, replica.task, signed, added) {
            return Ok(());
        }
        tracing::info!("refused a segment that its order does not allow");
        Err(NoResult::Refused)
    }

    fn is_within(
        &self,
        job: &Job,
        segment: TaskIndex,
        signed: &TaskTable,
        added: &TaskTable,
    ) -> bool {
        let Some(terms) = job.terms.checkpoints else { return false };
        let inputs = added.rows().iter().flat_map(|row| &row.inputs);
        let state: Vec<_> =
            inputs.filter(|input| Checkpoints::state_path(&input.name).is_some()).collect();
        let size_bytes = state.iter().map(|file| file.size_bytes).fold(0, u64::saturating_add);
        // No segment can write a larger state.
        if size_bytes > job.limits.output_bytes || !signed.has_segment(added) {
            return false;
        }
        let id = (job.id(), segment);
        let table = added.cid();
        let mut accepted = lock(&self.0);
        if let Some(first) = accepted.tables.get(&id) {
            return *first == table;
        }
        if !accepted.states.try_add(id.0, &state, terms.state_bytes) {
            return false;
        }
        accepted.tables.insert(id, table);
        accepted.oldest_first.push_back(id);
        if accepted.oldest_first.len() > limits::ADDITIONS
            && let Some(oldest) = accepted.oldest_first.pop_front()
        {
            accepted.tables.remove(&oldest);
        }
        true
    }
}

impl StateFiles {
    fn try_add(&mut self, job: JobId, state: &[&Input], limit_bytes: u64) -> bool {
        let files = state.iter().filter(|file| file.size_bytes > 0);
        let mut new: HashSet<_> = files.map(|file| (job, file.cid, file.size_bytes)).collect();
        new.retain(|file| !self.files.contains(file));
        let known_bytes = self.total_bytes.get(&job).copied().unwrap_or(0);
        let total_bytes =
            known_bytes + new.iter().map(|(_, _, size_bytes)| size_bytes).sum::<u64>();
        if total_bytes > limit_bytes {
            return false;
        }
        self.set_total(job, total_bytes);
        self.files.extend(&new);
        self.oldest_first.extend(new);
        while self.oldest_first.len() > MAX_STATE_FILES
            && let Some(oldest @ (job, _, size_bytes)) = self.oldest_first.pop_front()
        {
            self.files.remove(&oldest);
            self.set_total(job, self.total_bytes[&job] - size_bytes);
        }
        true
    }

    fn set_total(&mut self, job: JobId, total_bytes: u64) {
        if total_bytes == 0 {
            self.total_bytes.remove(&job);
        } else {
            self.total_bytes.insert(job, total_bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::sample_order;
    use objects::Codec;
    use protocol::{Output, TaskSpec};

    fn signed() -> TaskTable {
        let row =
            TaskSpec { name: "a".into(), inputs: Vec::new(), stdin: None, params: Vec::new() };
        TaskTable::of(Vec::new(), vec![row]).with_checkpoints()
    }

    /// The segment after a state with files of these contents.
    fn after(state: &[&str]) -> TaskTable {
        let file = |(at, content): (usize, &&str)| Output {
            path: at.to_string(),
            cid: Cid::of(Codec::Raw, content.as_bytes()),
            size_bytes: content.len() as u64,
        };
        signed().segment(TaskIndex(0), &state.iter().enumerate().map(file).collect::<Vec<_>>())
    }

    /// Answers for a job that allows 6 bytes in one state, and 8 in all.
    fn worker() -> impl Fn(u32, TaskTable) -> bool {
        let mut job = sample_order();
        job.limits.output_bytes = 6;
        job.terms.checkpoints = Some(Checkpoints::new(9, Some(8)));
        let accepted = AcceptedSegments::default();
        move |index, added| accepted.is_within(&job, TaskIndex(index), &signed(), &added)
    }

    #[test]
    fn a_home_gets_one_segment_of_a_signed_task_for_each_index() {
        let accepts = worker();
        assert!(accepts(1, after(&["1"])));
        assert!(accepts(1, after(&["1"])), "a home repeats its assignments");
        assert!(!accepts(1, after(&["2"])));
        let mut other_command = after(&["2"]);
        other_command.args.push("--other".into());
        assert!(!accepts(2, other_command));
        assert!(accepts(2, after(&["2"])));
    }

    #[test]
    fn states_stay_within_the_signed_sizes() {
        let accepts = worker();
        assert!(!accepts(1, after(&["aaaa", "bbb"])), "more than a segment can write");
        assert!(accepts(1, after(&["aaa", "aaa"])));
        assert!(accepts(2, after(&["aaa", "bbb"])), "equal files count once");
        assert!(!accepts(3, after(&["ccc"])));
        assert!(accepts(3, after(&["aaa", "cc"])));
    }
}
