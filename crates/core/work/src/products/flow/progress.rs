//! Records the progress of sources, stages and sinks.

use super::{AcceptedStep, Append, Flow, FlowRefusal, Problem, RunState, Sink, Stage};
use protocol::{
    Time,
    flow::{DEAD, LATE, Offset, Origin, StepTask, side_name},
};

pub(super) fn require(holds: bool) -> Result<(), FlowRefusal> {
    if holds { Ok(()) } else { Err(FlowRefusal::Outdated) }
}

impl Flow {
    pub(super) fn append(&mut self, append: Append, now: Time) -> Result<(), FlowRefusal> {
        let Append { source: name, number, rewind, lines, dead, position, origin, ended } = append;
        let is_next = self.sources.get(&name).is_some_and(|source| source.appends == number);
        require(is_next && self.state == RunState::Running && !self.streams[&name].ended)?;
        if let Some(end) = rewind {
            self.rewind_source(&name, end)?;
        }
        for (stream, content) in [(side_name(&name, DEAD), dead), (name.clone(), lines)] {
            let stream = self.stream_mut(&stream);
            stream.push_lines(content, now, Origin::Source(origin.clone()));
            stream.ended = ended;
        }
        self.problems.remove(&name);
        self.sources.insert(name, super::Source { appends: number + 1, position: Some(position) });
        Ok(())
    }

    pub(super) fn accept_step(&mut self, new: AcceptedStep, now: Time) -> Result<(), FlowRefusal> {
        let AcceptedStep { stage: name, number, step, is_early, .. } = new;
        let stage = self.stage_in_epoch(&name, new.epoch)?;
        let output = &self.streams[&name];
        require(self.state == RunState::Running && output.batches == number && !output.ended)?;
        require(step.inputs.iter().map(|span| &span.start).eq(&stage.cursors))?;
        // So the agreed steps come first, and the end of a stream is never taken back.
        require(if is_early { !step.is_last } else { stage.confirmed == number })?;

        let stage = self.stage_mut(&name);
        stage.cursors = step.inputs.iter().map(|span| span.end).collect();
        for task in &step.tasks {
            stage.states[usize::from(task.shard)] = task.state_after;
        }
        for (shard, watermark) in new.watermarks {
            stage.watermarks[usize::from(shard)] = Some(watermark);
        }
        stage.fuel = stage.fuel.saturating_add(new.fuel);
        stage.ignored_file = new.ignored_file.or(stage.ignored_file.take());
        if !step.tasks.is_empty() {
            stage.remarks = match number == stage.current.first_step {
                true => new.remarks,
                false => std::mem::take(&mut stage.remarks).merged(new.remarks),
            };
        }
        stage.confirmed += u64::from(!is_early);
        if let (Some(trial), Some(first_unread_step)) = (&mut stage.trial, new.first_unread_step) {
            trial.first_unread_step = first_unread_step;
        }
        for (ending, content) in [(LATE, new.late), (DEAD, new.dead)] {
            let side = self.stream_mut(&side_name(&name, ending));
            side.push_lines(content, now, Origin::Side(number));
            side.ended = step.is_last;
        }
        let output = self.stream_mut(&name);
        output.ended = step.is_last;
        output.push(new.output, now, Origin::Step(Box::new(step)));
        self.problems.remove(&name);
        Ok(())
    }

    pub(super) fn confirm(
        &mut self,
        name: &str,
        epoch: u64,
        first: u64,
        steps: Vec<Vec<StepTask>>,
    ) -> Result<(), FlowRefusal> {
        let end = first + steps.len() as u64;
        let stage = self.stage_in_epoch(name, epoch)?;
        require(stage.confirmed == first && end <= self.streams[name].batches)?;
        self.stage_mut(name).confirmed = end;
        let recent = &mut self.stream_mut(name).recent;
        let at = recent.partition_point(|batch| batch.number < first);
        for (batch, tasks) in recent.range_mut(at..).zip(steps) {
            if let Origin::Step(step) = &mut batch.origin {
                step.tasks = tasks;
            }
        }
        self.problems.remove(name);
        Ok(())
    }

    pub(super) fn refute(&mut self, name: &str, epoch: u64, step: u64) -> Result<(), FlowRefusal> {
        let stage = self.stage_in_epoch(name, epoch)?;
        require(stage.confirmed == step && step < self.streams[name].batches)?;
        self.rewind_stage(name, step)?;
        self.stage_mut(name).refuted = Some(step);
        Ok(())
    }

    pub(super) fn delivered(
        &mut self,
        name: &str,
        correction: u64,
        offset: Offset,
        closed: bool,
    ) -> Result<(), FlowRefusal> {
        let input = self.spec.sinks.get(name).map(|sink| &self.streams[&sink.input]);
        let input = input.filter(|input| offset <= input.end).ok_or(FlowRefusal::Outdated)?;
        let has_all = input.ended && offset == input.end;
        let sink = self.sink_in_correction(name, correction)?;
        // New lines may still come from a write to the previous address.
        sink.has_new_address &= offset != sink.cursor;
        sink.cursor = sink.cursor.max(offset);
        sink.closed |= closed && has_all;
        self.problems.remove(name);
        Ok(())
    }

    pub(super) fn taken_back(&mut self, sink: &str, correction: u64) -> Result<(), FlowRefusal> {
        self.sink_in_correction(sink, correction)?.take_back = None;
        Ok(())
    }

    pub(super) fn set_problem(&mut self, part: String, problem: Option<Problem>) {
        let exists = [super::ORDERS_PART, super::HISTORY_PART].contains(&part.as_str())
            || self.streams.contains_key(&part)
            || self.sinks.contains_key(&part);
        match problem.filter(|_| exists) {
            Some(problem) => self.problems.insert(part, problem),
            None => self.problems.remove(&part),
        };
    }

    pub(super) fn stage_in_epoch(&self, name: &str, epoch: u64) -> Result<&Stage, FlowRefusal> {
        self.stages.get(name).filter(|stage| stage.epoch == epoch).ok_or(FlowRefusal::Outdated)
    }

    fn sink_in_correction(
        &mut self,
        name: &str,
        correction: u64,
    ) -> Result<&mut Sink, FlowRefusal> {
        let sink = self.sinks.get_mut(name);
        sink.filter(|sink| sink.correction == correction).ok_or(FlowRefusal::Outdated)
    }
}
