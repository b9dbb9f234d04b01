//! Starts a trial beside a stage, and compares their outputs.

use crate::{Fault, FlowHandle, history::Seek};
use api::{ApiError, Code, StepDifference, TrialComparison};
use bytes::Bytes;
use protocol::{
    Time,
    flow::{Batch, StageCode, TRIAL, side_name},
};
use std::collections::BTreeMap;
use work::flow::{FlowUpdate, SEGMENT_BATCHES, TrialStart};

/// The latest steps of a trial that are compared.
const COMPARED_STEPS: u64 = 4_096;
/// Differing steps whose lines are shown, and lines of each side for each.
const SHOWN: usize = 5;
/// Characters of a shown line.
const LINE_CHARS: usize = 1_000;

impl FlowHandle {
    pub(crate) fn require_trial(&self, stage: &str) -> Result<(), ApiError> {
        self.running_stage(stage)?;
        if self.read(|flow| flow.trial_of(stage).is_some())? {
            return Ok(());
        }
        let next =
            format!("start one with: polity stream try {} --stage {stage} --run FILE", self.name);
        Err(ApiError::new(Code::NotFound, format!("the stage {stage} has no trial")).next(next))
    }

    pub(crate) async fn start_trial(
        &self,
        stage: String,
        code: StageCode,
        since: Option<Time>,
        fresh: bool,
    ) -> Result<(), ApiError> {
        let running = self.running_stage(&stage)?;
        self.flows
            .check_code(&stage, &code, running.limits, running.state.filter(|_| !fresh))
            .await?;
        let (mut start, sealed_steps) = self.read(|flow| {
            let (now, output) = (&flow.stages[&stage], &flow.streams[&stage]);
            let start = TrialStart {
                stage: stage.clone(),
                epoch: now.epoch,
                code,
                step: output.batches,
                cursors: now.cursors.clone(),
                states: now.states.clone(),
            };
            (start, output.batches - output.recent.len() as u64)
        })?;
        let first = match since {
            Some(time) => self.batch(&stage, Seek::Time(time)).await?.map(|batch| batch.number),
            None => None,
        };
        match first {
            // Of a segment the cluster keeps only the states before its first step.
            Some(step) if step < sealed_steps => {
                self.go_back(&mut start, step - step % SEGMENT_BATCHES as u64).await?;
            }
            Some(step) => self.go_back(&mut start, step).await?,
            None if self.read_stream(&stage, |output| output.ended)? => {
                let message = format!("the stage {stage} has ended, so a trial gets no new lines");
                return Err(ApiError::new(Code::Refused, message)
                    .next("repeat its earlier steps with --since, such as --since 1h"));
            }
            None => {}
        }
        if fresh {
            start.states.fill(None);
        }
        Ok(self.update(FlowUpdate::Try(Box::new(start))).await.map_err(|fault| {
            fault.next("choose a later time with --since, or let the stage's inputs keep more")
        })?)
    }

    /// Moves the start of a trial to an earlier step. Each shard had the state then that its next task
    /// has read.
    async fn go_back(&self, start: &mut TrialStart, step: u64) -> Result<(), Fault> {
        let (mut next, mut states) = (step, BTreeMap::new());
        while next < start.step && states.len() < start.states.len() {
            let batches = self.batches(&start.stage, Seek::Number(next), SEGMENT_BATCHES).await?;
            if batches.first().is_none_or(|first| first.number != next) {
                return Err(Fault::Outdated);
            }
            for later in batches.iter().take((start.step - next) as usize).filter_map(Batch::step) {
                if next == step {
                    start.cursors = later.inputs.iter().map(|span| span.start).collect();
                }
                for task in &later.tasks {
                    states.entry(task.shard).or_insert(task.state_before);
                }
                next += 1;
            }
        }
        states.into_iter().for_each(|(shard, state)| start.states[usize::from(shard)] = state);
        start.step = step.min(start.step);
        Ok(())
    }

    pub(crate) async fn compare_trial(&self, stage: &str) -> Result<TrialComparison, ApiError> {
        self.require_trial(stage)?;
        let trial = side_name(stage, TRIAL);
        let (first_unread_step, trial_steps, behind_lines) = self
            .read(|flow| {
                let beside = flow.trial_of(stage)?;
                let cursors = flow.stages[stage].cursors.iter().zip(&beside.cursors);
                let behind = cursors.map(|(own, trial)| own.since(*trial).lines).sum::<u64>();
                Some((beside.trial?.first_unread_step, flow.streams[&trial].batches, behind))
            })?
            .ok_or(Fault::Outdated)?;
        // The trial has at least one step for each of the stage, and more where lines failed.
        let count = trial_steps.min(COMPARED_STEPS);
        let tried = self.steps(&trial, trial_steps - count, trial_steps).await?;
        let ran =
            self.steps(stage, first_unread_step.saturating_sub(count), first_unread_step).await?;

        let read = |batch: &Batch| {
            let step = batch.step().map_or(&[][..], |step| &step.inputs);
            step.iter().fold((0, 0), |sum, span| (sum.0 + span.start.lines, sum.1 + span.end.lines))
        };
        let mut comparison =
            TrialComparison { steps: 0, differing_steps: 0, behind_lines, differences: Vec::new() };
        for batch in ran {
            let (start, end) = read(&batch);
            let from = tried.partition_point(|other| read(other).0 < start);
            let same_lines =
                tried[from..].iter().take_while(|other| read(other).0 < end.max(start + 1));
            let same_lines: Vec<_> = same_lines.collect();
            let spans = same_lines.first().zip(same_lines.last());
            if spans.is_none_or(|(first, last)| (read(first).0, read(last).1) != (start, end)) {
                continue;
            }
            comparison.steps += 1;
            if matches!(same_lines[..], [only] if only.content == batch.content) {
                continue;
            }
            let (own, other) = (self.text_of(&[&batch]).await?, self.text_of(&same_lines).await?);
            comparison.differing_steps += u64::from(own != other);
            if own != other && comparison.differences.len() < SHOWN {
                comparison.differences.push(StepDifference {
                    step: batch.number + 1,
                    only_running: only_in(&own, &other),
                    only_trial: only_in(&other, &own),
                });
            }
        }
        Ok(comparison)
    }

    /// The steps of a stage with these numbers, as far as the cluster keeps them.
    async fn steps(&self, stage: &str, mut from: u64, until: u64) -> Result<Vec<Batch>, Fault> {
        let mut steps = Vec::new();
        while from < until {
            let batches = self.batches(stage, Seek::Number(from), SEGMENT_BATCHES).await?;
            from = batches.last().map_or(until, |last| last.number + 1);
            steps.extend(batches.into_iter().filter(|batch| batch.number < until));
        }
        Ok(steps)
    }

    async fn text_of(&self, batches: &[&Batch]) -> Result<Vec<u8>, Fault> {
        let mut texts: Vec<Bytes> = Vec::new();
        for batch in batches {
            texts.push(self.flows.load(batch.content).await?);
        }
        Ok(texts.concat())
    }
}

/// The first lines that a text has more often than another one.
fn only_in(text: &[u8], other: &[u8]) -> Vec<String> {
    let (text, other) = (String::from_utf8_lossy(text), String::from_utf8_lossy(other));
    let mut unmatched = BTreeMap::<&str, u64>::new();
    other.lines().for_each(|line| *unmatched.entry(line).or_default() += 1);
    let is_extra = |line: &&str| match unmatched.get_mut(*line) {
        Some(count @ 1..) => {
            *count -= 1;
            false
        }
        _ => true,
    };
    text.lines()
        .filter(is_extra)
        .take(SHOWN)
        .map(|line| line.chars().take(LINE_CHARS).collect())
        .collect()
}
