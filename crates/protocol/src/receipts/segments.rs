//! Checks that the segments in a receipt follow from each other, and finds the results of tasks.

use crate::{Body, Checkpoints, NotAgreed, Outcome, ReceiptError, Report, Segments, TaskIndex};
use std::collections::BTreeMap;

impl Body {
    /// The segments of each task. The home chooses nothing in their tables: each must be the signed
    /// task with the files of that task's previous segment, which is final and ended with 85.
    ///
    /// # Errors
    /// The first segment that breaks its chain.
    pub fn segments(&self) -> Result<Segments, ReceiptError> {
        let job = &self.order.payload;
        let mut segments = Segments::default();
        let Some(checkpoints) = job.terms.checkpoints else { return Ok(segments) };
        let named = |at: u32| Some((self.table.name(at as usize)?, TaskIndex(at)));
        let by_name: BTreeMap<_, _> = (0..job.tasks).filter_map(named).collect();
        for (segment, table) in (job.tasks..).map(TaskIndex).zip(&self.added) {
            let continues = |task: &TaskIndex| {
                let previous = segments.last(*task);
                segments.number(previous) < checkpoints.segments
                    && self.outcome_of(previous).is_some_and(|state| {
                        state.end == Checkpoints::END
                            && *table == self.table.segment(*task, &state.outputs)
                    })
            };
            let task = table.name(0).and_then(|name| by_name.get(&*name).copied());
            let task = task.filter(continues).ok_or(ReceiptError::Segment(segment))?;
            segments.push(task, segment);
        }
        Ok(segments)
    }

    /// The outcome of a final task or segment.
    pub fn outcome_of(&self, task: TaskIndex) -> Option<&Outcome> {
        self.outcomes.get(self.outcomes.binary_search_by_key(&task, |outcome| outcome.task).ok()?)
    }

    /// Whether an outcome is a state, and not a result.
    pub fn is_checkpoint(&self, outcome: &Outcome) -> bool {
        outcome.end == Checkpoints::END && self.order.payload.has_checkpoints()
    }
}

impl Report {
    /// The number of tasks, without their later segments.
    pub fn task_count(&self, body: &Body) -> u32 {
        body.tables().len() - self.segments.added()
    }

    /// The final result of a task: the outcome of its last segment, unless that is a checkpoint.
    pub fn result_of<'a>(&self, body: &'a Body, task: TaskIndex) -> Option<&'a Outcome> {
        let outcome = body.outcome_of(self.segments.last(task))?;
        (self.segments.task_of(task) == task && !body.is_checkpoint(outcome)).then_some(outcome)
    }

    /// Why a task has no result, if so.
    pub fn why_no_result(&self, body: &Body, task: TaskIndex) -> Option<&NotAgreed> {
        let last = self.segments.last(task);
        if body.outcome_of(last).is_some_and(|outcome| body.is_checkpoint(outcome)) {
            return Some(&NotAgreed::Unfinished);
        }
        self.unsettled.get(&last)
    }

    /// The outcomes of a task's segments that ended at a checkpoint, in order.
    pub fn checkpoints_of<'a>(&self, body: &'a Body, task: TaskIndex) -> Vec<&'a Outcome> {
        let outcomes = self.segments.of(task).filter_map(|segment| body.outcome_of(segment));
        outcomes.filter(|outcome| body.is_checkpoint(outcome)).collect()
    }
}
