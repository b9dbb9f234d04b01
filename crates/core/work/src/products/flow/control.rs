//! The owner's changes to a flow: whether it runs, its limits, and the code of its stages.

use super::{Flow, FlowRefusal, RunState, Stage, Stream, Trial, TrialStart, progress::require};
use protocol::flow::{DEAD, FlowSpec, LATE, SinkSpec, StageCode, TRIAL, side_name};

impl Flow {
    pub(super) fn set_state(&mut self, state: RunState) {
        self.state = state;
        // The parts try again, and report what is still wrong.
        self.problems.clear();
    }

    /// Reuses this flow's programs for the unchanged ready-made stages of `spec`. A client of
    /// another release bundles different programs, which must not count as a conflict.
    pub fn reuse_ready_made_programs(&self, spec: &mut FlowSpec) {
        for (name, stage) in spec.stages.iter_mut().filter(|(_, it)| it.code.is_ready_made()) {
            let Some(started) = self.spec.stages.get(name) else { continue };
            let mut known = [&started.code, &self.stages[name].current.code].into_iter();
            let with = |program| StageCode { program, ..stage.code.clone() };
            if let Some(kept) = known.find(|old| **old == with(old.program)) {
                stage.code.program = kept.program;
            }
        }
    }

    /// Why another description conflicts with this flow. It may differ in limits, times and
    /// verification, may have other sinks, and may name the code that a stage runs now.
    pub fn conflict_with(&self, other: &FlowSpec) -> Option<String> {
        let own = &self.spec;
        if !own.sources.keys().eq(other.sources.keys())
            || !own.stages.keys().eq(other.stages.keys())
        {
            return Some("it has other sources or stages".into());
        }
        for ((name, own), other) in own.sources.iter().zip(other.sources.values()) {
            if (&own.from, own.format, &own.undo) != (&other.from, other.format, &other.undo) {
                return Some(format!("its source {name} reads something else"));
            }
        }
        for ((name, own), other) in own.stages.iter().zip(other.stages.values()) {
            if (&own.inputs, own.shards) != (&other.inputs, other.shards) {
                return Some(format!("its stage {name} has other inputs, keys or shards"));
            }
            if other.code != own.code && other.code != self.stages[name].current.code {
                let running = &self.stages[name].current.code;
                let what = if other.code.arguments != running.arguments {
                    "arguments or options"
                } else if other.code.rules != running.rules {
                    "rules"
                } else {
                    "code"
                };
                return Some(format!("its stage {name} has other {what}"));
            }
        }
        let reads_other = |(name, sink): &(&String, &SinkSpec)| {
            other.sinks.get(*name).is_some_and(|other| other.input != sink.input)
        };
        let (name, _) = own.sinks.iter().find(reads_other)?;
        Some(format!("its sink {name} reads another stream"))
    }

    /// A new sink that reads a stream whose first lines are gone, if there is one. A sink counts
    /// lines from the first one.
    pub fn too_late_sink<'a>(&self, spec: &'a FlowSpec) -> Option<&'a str> {
        let has_dropped = |input| self.streams.get(input).is_some_and(|kept| kept.start.lines > 0);
        let mut new = spec.sinks.iter().filter(|(name, _)| !self.sinks.contains_key(*name));
        new.find(|(_, sink)| has_dropped(&sink.input)).map(|(name, _)| name.as_str())
    }

    pub(super) fn tune(&mut self, spec: FlowSpec) -> Result<(), FlowRefusal> {
        require(self.conflict_with(&spec).is_none() && self.too_late_sink(&spec).is_none())?;
        let sink = |(name, new): (&String, &SinkSpec)| {
            let mut sink = self.sinks.get(name).copied().unwrap_or_default();
            if let Some(old) = self.spec.sinks.get(name).filter(|old| *old != new) {
                sink.offered_lines =
                    sink.offered_lines.max(self.offered_lines(&old.input, old.wait));
                sink.closed = false;
            }
            let is_new = self.spec.sinks.get(name).is_none_or(|old| old.to != new.to);
            sink.has_new_address = (sink.has_new_address || is_new) && new.to.is_exactly_once();
            (name.clone(), sink)
        };
        self.sinks = spec.sinks.iter().map(sink).collect();
        self.spec = spec;
        self.set_state(RunState::Running);
        Ok(())
    }

    pub(super) fn set_code(
        &mut self,
        name: &str,
        version: u32,
        code: StageCode,
    ) -> Result<(), FlowRefusal> {
        require(self.stages.get(name).is_some_and(|stage| stage.current.number == version))?;
        self.push_version(name, code);
        Ok(())
    }

    fn push_version(&mut self, name: &str, code: StageCode) {
        let (step, lines) = (self.streams[name].batches, self.streams[name].end.lines);
        self.stage_mut(name).push_version(code, step, lines);
        self.next_epoch(name);
        self.problems.remove(name);
    }

    pub(super) fn start_trial(&mut self, start: TrialStart) -> Result<(), FlowRefusal> {
        let TrialStart { stage, epoch, code, step, cursors, states } = start;
        require(self.stage_in_epoch(&stage, epoch)?.trial.is_none())?;
        let mut inputs = self.stage_spec(&stage).inputs.iter().zip(&cursors);
        let is_kept = inputs.all(|(input, cursor)| *cursor >= self.streams[&input.stream].start);
        if !is_kept || step < self.streams[&stage].first_batch() {
            return Err(FlowRefusal::OutOfReach);
        }
        let name = side_name(&stage, TRIAL);
        self.streams.extend(streams_of(&name).map(|name| (name, Stream::default())));
        let trial = Some(Trial { first_unread_step: step, swaps: false });
        self.stages.insert(name.clone(), Stage { trial, ..Stage::new(code, cursors, states) });
        self.problems.remove(&name);
        self.next_epoch(&name);
        Ok(())
    }

    pub(super) fn drop_trial(&mut self, stage: &str) -> Result<(), FlowRefusal> {
        self.take_trial(stage).map(drop).ok_or(FlowRefusal::Outdated)
    }

    pub(super) fn take_trial(&mut self, stage: &str) -> Option<Stage> {
        let name = side_name(stage, TRIAL);
        let trial = self.stages.remove(&name)?;
        streams_of(&name).for_each(|name| drop(self.streams.remove(&name)));
        self.problems.remove(&name);
        Some(trial)
    }

    pub(super) fn request_swap(&mut self, stage: &str) -> Result<(), FlowRefusal> {
        require(self.streams.get(stage).is_some_and(|output| !output.ended))?;
        let trial = self.stages.get_mut(&side_name(stage, TRIAL));
        trial.and_then(|stage| stage.trial.as_mut()).ok_or(FlowRefusal::Outdated)?.swaps = true;
        Ok(())
    }

    /// Whether a stage begins no step, so that its trial can catch up.
    pub fn awaits_swap(&self, stage: &str) -> bool {
        let swaps = self.trial_of(stage).and_then(|stage| stage.trial).is_some_and(|t| t.swaps);
        swaps && !self.problems.get(&side_name(stage, TRIAL)).is_some_and(|why| why.is_permanent)
    }

    pub(super) fn swap_ready_trials(&mut self) {
        let is_ready = |name: &&String| {
            let output = &self.streams[*name];
            self.awaits_swap(name)
                && self.trial_of(name).is_some_and(|trial| trial.cursors == self.stages[*name].cursors)
                && !output.ended
                // Nothing before the swap can be corrected afterwards.
                && self.agreed_steps(name) == output.batches
        };
        for name in self.spec.stages.keys().filter(is_ready).cloned().collect::<Vec<_>>() {
            let Some(trial) = self.take_trial(&name) else { continue };
            self.push_version(&name, trial.current.code);
            let stage = self.stage_mut(&name);
            stage.first_reversible = stage.current.first_step;
            (stage.states, stage.watermarks) = (trial.states, trial.watermarks);
        }
    }
}

/// The streams that a stage writes. A source has no late lines.
pub(super) fn streams_of(stage: &str) -> impl Iterator<Item = String> {
    [stage.to_string(), side_name(stage, LATE), side_name(stage, DEAD)].into_iter()
}
