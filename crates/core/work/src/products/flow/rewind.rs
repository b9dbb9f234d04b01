//! Rewinds a flow: removes the latest lines of a stream, and every step that has read them.

use super::{Flow, FlowRefusal, readers::step_number};
use protocol::flow::{DEAD, LATE, Offset, SinkAddress, TRIAL, side_name};
use std::collections::BTreeSet;

impl Flow {
    pub(super) fn rewind_source(&mut self, source: &str, end: Offset) -> Result<(), FlowRefusal> {
        self.rewind(|flow| flow.stream_mut(source).truncate(end))
    }

    /// Takes back the steps of a stage from this one on.
    pub(super) fn rewind_stage(&mut self, stage: &str, step: u64) -> Result<(), FlowRefusal> {
        self.rewind(|flow| flow.pop_steps(stage, |flow| flow.streams[stage].batches > step))
    }

    /// `begin` shortens some streams. The flow changes only if all their readers can follow.
    fn rewind(&mut self, begin: impl FnOnce(&mut Self) -> Option<()>) -> Result<(), FlowRefusal> {
        let mut rewound = self.clone();
        begin(&mut rewound).ok_or(FlowRefusal::OutOfReach)?;
        // Each round takes back at least one step, or drops a trial.
        while let Some(stage) = rewound.stages.keys().find(|name| rewound.is_ahead(name)).cloned() {
            if rewound.pop_steps(&stage, |flow| flow.is_ahead(&stage)).is_none() {
                if rewound.stages[&stage].trial.is_none() {
                    return Err(FlowRefusal::OutOfReach);
                }
                rewound.drop_trial(Self::original_of(&stage))?;
            }
        }
        let is_shorter = |name: &&String| rewound.streams[*name].end < self.streams[*name].end;
        let shorter: BTreeSet<String> =
            rewound.streams.keys().filter(is_shorter).cloned().collect();
        for name in &shorter {
            rewound.stream_mut(name).record_correction();
            let readers: Vec<String> = rewound.readers(name).map(|(name, _)| name.into()).collect();
            for reader in readers {
                match self.spec.sinks.get(&reader) {
                    Some(sink) => {
                        rewound.correct_sink(&reader, self.offered_lines(name, sink.wait))
                    }
                    None => rewound.next_epoch(&reader),
                }
            }
        }
        *self = rewound;
        Ok(())
    }

    /// Whether a stage has read past the end of an input, or a trial has read further than its
    /// original stage. Such a trial may have begun with the state of a step that is taken back.
    fn is_ahead(&self, name: &str) -> bool {
        let cursors = &self.stages[name].cursors;
        let ends =
            self.stage_spec(name).inputs.iter().map(|input| &self.streams[&input.stream].end);
        let original = &self.stages[Self::original_of(name)].cursors;
        ends.zip(original).zip(cursors).any(|((end, original), cursor)| cursor > end.min(original))
    }

    /// Takes back the latest step of a stage while `goes_on`. `None` if a step is out of reach.
    fn pop_steps(&mut self, name: &str, goes_on: impl Fn(&Self) -> bool) -> Option<()> {
        while goes_on(self) {
            let batch = self.stream_mut(name).pop()?;
            let (step, stage) = (batch.step()?, self.stage_mut(name));
            if batch.number < stage.first_reversible {
                return None;
            }
            stage.cursors = step.inputs.iter().map(|span| span.start).collect();
            for task in &step.tasks {
                stage.states[usize::from(task.shard)] = task.state_before;
                stage.watermarks[usize::from(task.shard)] = None;
            }
            stage.confirmed = stage.confirmed.min(batch.number);
            // The step runs again with the current code.
            if stage.current.first_step > batch.number {
                stage.current.first_step = batch.number;
                stage.current.lines_before = batch.span.start.lines;
                stage.earlier.retain(|version| version.first_step < batch.number);
            }
            for ending in [LATE, DEAD] {
                let side = self.stream_mut(&side_name(name, ending));
                // Older batches are merged into segments, which cannot be rewound and may hold
                // lines of this step.
                if side.recent.is_empty() && side.batches > 0 {
                    return None;
                }
                if side.recent.back().is_some_and(|last| step_number(last) == batch.number) {
                    side.pop()?;
                }
            }
        }
        self.next_epoch(name);
        let (steps, trial) = (self.streams[name].batches, side_name(name, TRIAL));
        if let Some(state) = self.stages.get_mut(&trial).and_then(|stage| stage.trial.as_mut()) {
            state.first_unread_step = state.first_unread_step.min(steps);
            self.next_epoch(&trial);
        }
        Some(())
    }

    /// Makes a sink take back any lines that it may have received beyond the end of its stream.
    fn correct_sink(&mut self, name: &str, offered_lines: u64) {
        let spec = &self.spec.sinks[name];
        let end = self.streams[&spec.input].end;
        let Some(sink) = self.sinks.get_mut(name) else { return };
        sink.offered_lines = sink.offered_lines.max(offered_lines).max(sink.cursor.lines);
        if sink.offered_lines <= end.lines {
            return;
        }
        sink.offered_lines = end.lines;
        sink.cursor = sink.cursor.min(end);
        sink.correction += 1;
        // A client learns of the correction when it reads on.
        if !matches!(spec.to, SinkAddress::Api {}) {
            sink.take_back = Some(sink.take_back.map_or(end.lines, |kept| kept.min(end.lines)));
        }
    }
}
