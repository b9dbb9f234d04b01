//! Tasks that go on from their checkpoints. A final checkpoint waits until the node has fetched its
//! state and stored the table of the next segment.

use crate::{Effect, JobRecord, Progress, TaskStatus, Work, state::AddedTasks, step::StepContext};
use protocol::{
    Addition, Checkpoints, JobEvent, JobId, NotAgreed, Outcome, OutcomeDigest, Segments, TaskIndex,
    limits,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SegmentState {
    added: Segments,
    /// Final checkpoints whose next segments are due.
    pub(crate) waiting: BTreeSet<TaskIndex>,
    /// Tasks that have ended at a checkpoint.
    unfinished: u32,
    /// Tasks with a final segment that a verdict has refuted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    refuted: BTreeSet<TaskIndex>,
    state_bytes: u64,
    table_bytes: u64,
    /// Why the whole job takes no more segments.
    stopped: Option<NotAgreed>,
}

impl SegmentState {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

impl Work {
    pub(crate) fn on_next_segment(
        &mut self,
        job: JobId,
        previous: TaskIndex,
        next: Option<(Addition, u32)>,
        step: &mut StepContext<'_>,
    ) {
        let record = self.jobs.get_mut(&job).filter(|record| {
            record.segments.waiting.contains(&previous)
                && next.is_none_or(|(addition, _)| addition.first.0 == record.task_count())
        });
        let Some(record) = record else {
            self.counts.late += 1;
            return;
        };
        let room_bytes = limits::ADDED_BYTES as u64 - record.segments.table_bytes;
        let next = next.filter(|(_, size_bytes)| u64::from(*size_bytes) <= room_bytes);
        let Some((addition, size_bytes)) = next else {
            return record.leave_unfinished(previous, step);
        };
        let task = record.segments.added.task_of(previous);
        record.segments.waiting.remove(&previous);
        record.segments.added.push(task, addition.first);
        record.segments.table_bytes += u64::from(size_bytes);
        let id = addition.id(&job);
        record.additions.push(AddedTasks { addition, id, tasks: 1, size_bytes, cover: None });
        record.tasks.add(1);
        record.progress.waiting += 1;
        self.additions.insert(id, job);
        step.jobs_to_schedule.insert(job);
    }

    /// Whether a verdict is the first to refute a final segment of a task. `id` is that of the
    /// statements about the segment.
    pub fn refutes_chain(&self, id: JobId, segment: TaskIndex, found: OutcomeDigest) -> bool {
        let record = self.job_of_task(id, segment).and_then(|job| self.jobs.get(&job));
        let Some(record) = record else { return false };
        let Some(TaskStatus::Final(outcome, _)) = record.status(segment) else { return false };
        record.order.payload.has_checkpoints()
            && !record.is_in_refuted_chain(segment)
            && outcome.digest() != found
    }

    /// Leaves a task unfinished, because all that follows from a false state is worthless.
    pub(crate) fn end_refuted_chain(
        &mut self,
        job: JobId,
        segment: TaskIndex,
        step: &mut StepContext<'_>,
    ) {
        let Some(record) = self.jobs.get_mut(&job) else { return };
        let task = record.segments.added.task_of(segment);
        let last = record.segments.added.last(task);
        record.segments.refuted.insert(task);
        if record.segments.waiting.contains(&last) {
            record.leave_unfinished(last, step);
        } else {
            self.unsettle(job, last, NotAgreed::Unfinished, step);
        }
    }

    /// Applies [`JobRecord::task_events`] to the effects from index `first` on.
    pub(crate) fn report_tasks(&self, effects: &mut Vec<Effect>, first: usize) {
        let record_of = |effect: &Effect| {
            let Effect::Event { job, .. } = effect else { return None };
            self.jobs.get(job).filter(|record| record.order.payload.has_checkpoints())
        };
        if effects[first..].iter().all(|effect| record_of(effect).is_none()) {
            return;
        }
        for effect in effects.split_off(first) {
            match (record_of(&effect), effect) {
                (Some(record), Effect::Event { job, event }) => {
                    let events = record.task_events(event).into_iter();
                    effects.extend(events.map(|event| Effect::Event { job, event }));
                }
                (_, effect) => effects.push(effect),
            }
        }
    }
}

impl JobRecord {
    pub fn segments(&self) -> &Segments {
        &self.segments.added
    }

    /// The outcomes that wait for [`crate::Input::NextSegment`].
    pub fn waiting_checkpoints(&self) -> impl Iterator<Item = &Outcome> {
        self.segments.waiting.iter().filter_map(|segment| self.checkpoint(*segment))
    }

    /// The number of tasks, without their later segments.
    pub fn whole_tasks(&self) -> u32 {
        self.task_count() - self.segments.added.added()
    }

    /// As [`Self::progress`], but counts each task once.
    pub fn task_progress(&self) -> Progress {
        let SegmentState { added, waiting, unfinished, .. } = &self.segments;
        let waiting = waiting.len() as u32;
        Progress {
            running: self.progress.running + waiting,
            settled: self.progress.settled - added.added() - waiting - unfinished,
            unsettled: self.progress.unsettled + unfinished,
            ..self.progress
        }
    }

    /// As [`Self::status`] of a task's last segment, but a checkpoint is not a result.
    pub fn task_status(&self, task: TaskIndex) -> Option<TaskStatus<'_>> {
        let last = self.segments.added.last(task);
        Some(match self.status(last)? {
            status if self.checkpoint(last).is_none() => status,
            TaskStatus::Final(..) if !self.segments.waiting.contains(&last) => {
                TaskStatus::Unsettled(&NotAgreed::Unfinished)
            }
            _ => TaskStatus::Waiting,
        })
    }

    /// Turns an event about segments into events about tasks.
    pub fn task_events(&self, event: JobEvent) -> Vec<JobEvent> {
        if !self.order.payload.has_checkpoints() {
            return vec![event];
        }
        let waits = |segment| self.segments.waiting.contains(&segment);
        self.segments.added.task_events(event, |segment| self.checkpoint(segment), waits)
    }

    /// The agreed outcome of a segment that ended at a checkpoint.
    pub fn checkpoint(&self, segment: TaskIndex) -> Option<&Outcome> {
        self.order.payload.terms.checkpoints?;
        let (TaskStatus::Agreed(outcome) | TaskStatus::Final(outcome, _)) = self.status(segment)?
        else {
            return None;
        };
        (outcome.end == Checkpoints::END).then_some(outcome)
    }

    pub(crate) fn is_in_refuted_chain(&self, segment: TaskIndex) -> bool {
        self.segments.refuted.contains(&self.segments.added.task_of(segment))
    }

    /// Decides whether the task goes on after a segment that has just become final.
    pub(crate) fn note_final_segment(&mut self, segment: TaskIndex) {
        let Some(terms) = self.order.payload.terms.checkpoints else { return };
        let Some(Outcome { outputs, .. }) = self.checkpoint(segment) else { return };
        let added = &self.segments.added;
        let previous = added.of(added.task_of(segment)).nth_back(1);
        let before = previous.and_then(|at| self.checkpoint(at)).map(|state| &state.outputs);
        let mut stored: BTreeSet<_> = before.into_iter().flatten().map(|file| file.cid).collect();
        let new = outputs.iter().filter(|file| stored.insert(file.cid));
        let state_bytes =
            new.map(|file| file.size_bytes).fold(self.segments.state_bytes, u64::saturating_add);
        // An unchanged state would give the same segment again and again.
        let goes_on = before != Some(outputs)
            && added.number(segment) < terms.segments
            && state_bytes <= terms.state_bytes
            && !self.is_in_refuted_chain(segment)
            && self.segments.stopped.is_none();
        self.segments.state_bytes = state_bytes;
        if goes_on {
            self.segments.waiting.insert(segment);
        } else {
            self.segments.unfinished += 1;
        }
    }

    pub(crate) fn stop_segments(&mut self, why: &NotAgreed, step: &mut StepContext<'_>) {
        if self.order.payload.has_checkpoints() {
            self.segments.stopped = Some(why.clone());
        }
        for segment in std::mem::take(&mut self.segments.waiting) {
            self.leave_unfinished(segment, step);
        }
    }

    /// Whether a task ended at a checkpoint because the job was cancelled.
    pub(crate) fn has_cancelled_segments(&self) -> bool {
        self.segments.unfinished > 0 && self.segments.stopped == Some(NotAgreed::Cancelled)
    }

    fn leave_unfinished(&mut self, segment: TaskIndex, step: &mut StepContext<'_>) {
        self.segments.waiting.remove(&segment);
        self.segments.unfinished += 1;
        step.event(self.id, JobEvent::Unsettled { task: segment, why: NotAgreed::Unfinished });
        step.changed_jobs.insert(self.id);
    }
}
