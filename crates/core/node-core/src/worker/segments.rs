//! Keeps a home within the order of a job in segments: it gets only the signed tasks, and one
//! segment for each index that the order allows.

use super::Replica;
use concurrency::lock;
use objects::Cid;
use protocol::{JobId, NoResult, TaskIndex, TaskTable, limits};
use std::{
    collections::{HashMap, VecDeque},
    sync::Mutex,
};

/// The tables of the last [`limits::ADDITIONS`] segments that this node has accepted.
#[derive(Default)]
pub(super) struct AcceptedSegments(Mutex<Accepted>);

#[derive(Default)]
struct Accepted {
    tables: HashMap<(JobId, TaskIndex), Cid>,
    oldest_first: VecDeque<(JobId, TaskIndex)>,
}

impl AcceptedSegments {
    pub(super) fn accept(
        &self,
        replica: &Replica,
        signed: &TaskTable,
        added: &TaskTable,
    ) -> Result<(), NoResult> {
        if self.is_within((replica.order.payload.id(), replica.task), signed, added) {
            return Ok(());
        }
        tracing::info!("refused a segment that its order does not allow");
        Err(NoResult::Refused)
    }

    fn is_within(&self, id: (JobId, TaskIndex), signed: &TaskTable, added: &TaskTable) -> bool {
        if !signed.has_segment(added) {
            return false;
        }
        let table = added.cid();
        let mut accepted = lock(&self.0);
        if let Some(first) = accepted.tables.get(&id) {
            return *first == table;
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

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use protocol::{Output, TaskSpec};

    #[test]
    fn a_home_gets_one_segment_of_a_signed_task_for_each_index() {
        let row =
            TaskSpec { name: "a".into(), inputs: Vec::new(), stdin: None, params: Vec::new() };
        let signed = TaskTable::of(Vec::new(), vec![row]).with_checkpoints();
        let after = |state: &[u8]| {
            let file = Output { path: "x".into(), cid: Cid::of(Codec::Raw, state), size_bytes: 1 };
            signed.segment(TaskIndex(0), &[file])
        };
        let accepted = AcceptedSegments::default();
        let accepts = |index, added: TaskTable| {
            accepted.is_within((JobId(signed.cid()), TaskIndex(index)), &signed, &added)
        };
        assert!(accepts(1, after(b"1")));
        assert!(accepts(1, after(b"1")), "a home repeats its assignments");
        assert!(!accepts(1, after(b"2")));
        let mut other_command = after(b"2");
        other_command.args.push("--other".into());
        assert!(!accepts(2, other_command));
        assert!(accepts(2, after(b"2")));
    }
}
