//! Tasks in segments. Every segment but the last allowed one ends at a checkpoint.

use super::{World, truth};
use protocol::{Addition, JobId, TaskIndex};
use work::Input;

impl World {
    /// The order behind the id in a statement, which may be that of a later segment.
    pub(super) fn order_id(&self, id: JobId) -> JobId {
        self.segments.get(&id).map_or(id, |(order, _)| *order)
    }

    /// The home has fetched the state of a waiting checkpoint, and adds the next segment.
    pub(super) fn add_segment(&mut self, home: usize, job: JobId) {
        let node = &self.nodes[home];
        if !node.up {
            return self.schedule(100, super::Event::StateFetched { home, job });
        }
        let Some(record) = node.home.as_ref().and_then(|home| home.work.job(&job)) else { return };
        let Some(state) = record.waiting_checkpoints().next() else { return };
        let (previous, chains) = (state.task, record.segments());
        let table = self.jobs[&job].table.segment(chains.task_of(previous), &state.outputs);
        let added = (TaskIndex(record.task_count()), table.cid());
        let addition = Addition::signed(job, added, self.polity.network(), &node.key);
        let terms = record.order().payload.terms.checkpoints;
        let is_last = terms.is_some_and(|terms| chains.number(previous) + 1 == terms.segments);
        truth::set_checkpoint(addition.id(&job), !is_last);
        self.segments.insert(addition.id(&job), (job, table));
        self.statistics.count("later segments");
        self.submit_input(home, Input::NextSegment { job, previous, next: Some((addition, 100)) });
    }
}
