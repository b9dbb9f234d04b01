//! Runs the steps of a stage, one after the other.
//!
//! A step takes the lines that wait, so steps are small while a stream is quiet and large under load.
//! When a step fails, the next attempt takes half as many lines, until one line fails alone. That
//! line becomes a dead line.

mod confirm;
mod input;
mod output;
mod plan;
mod tasks;

pub(crate) use output::failure_text;
pub(crate) use plan::EARLY_STEPS;
pub(crate) use tasks::ShardRun;

use crate::{Fault, FlowHandle, notices::STATE_ADVICE};
use dataflow::DeadLine;
use input::StepInput;
use offline::text::{format_size, short_id};
use output::{Outputs, StepOutput};
use plan::{Next, StepPlan};
use protocol::{
    NotAgreed,
    flow::{StageStep, StateFile},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tasks::{NoAgreement, TaskResult};
use work::flow::{AcceptedStep, FlowUpdate};

/// Lines that may fail in a row in one shard before the stage fails, if its code has never read a line well.
const FIRST_FAILURES: u32 = 10;
/// The same, if it has.
const FAILURES: u32 = 1_000;

/// The runner of one stage, with what it has learned from the latest steps.
struct StageRunner<'a> {
    flow: &'a FlowHandle,
    name: &'a str,
    /// The maximum number of lines in the next step, while the runner looks for a line that fails.
    max_lines: Option<u64>,
    /// The version of the code for which the next three fields count.
    version: u32,
    has_succeeded: bool,
    /// By shard.
    failures_in_a_row: BTreeMap<u16, u32>,
    /// The latest state that was found not to be the cause of a failure.
    sound_state: Option<StateFile>,
    previous_step: Option<Instant>,
}

impl FlowHandle {
    /// Runs a stage until its inputs have ended.
    pub(crate) async fn run_stage(&self, name: &str) -> Result<(), Fault> {
        let mut runner = StageRunner {
            flow: self,
            name,
            max_lines: None,
            version: 0,
            has_succeeded: false,
            failures_in_a_row: BTreeMap::new(),
            sound_state: None,
            previous_step: None,
        };
        loop {
            let needs_agreement = runner.max_lines.is_some();
            let plan = match self.until(|flow| plan::next(flow, name, needs_agreement)).await? {
                Next::Step(plan) => plan,
                Next::Ended => return Ok(()),
            };
            if runner.waited_for_more(&plan).await {
                continue;
            }
            match runner.step(*plan).await {
                Ok(()) => {}
                // Lines were taken back, or the code has changed.
                Err(Fault::Outdated) if self.read(|flow| flow.stages.contains_key(name))? => {
                    tokio::task::yield_now().await;
                }
                Err(fault) => return Err(fault),
            }
        }
    }
}

impl StageRunner<'_> {
    /// Lets lines gather if the previous step began a moment ago.
    async fn waited_for_more(&mut self, plan: &StepPlan) -> bool {
        let pause = Duration::from_millis(if self.max_lines.is_some() { 0 } else { plan.pause_ms });
        let since = self.previous_step.map_or(pause, |begun| begun.elapsed());
        let Some(rest) = pause.checked_sub(since).filter(|rest| !rest.is_zero()) else {
            self.previous_step = Some(Instant::now());
            return false;
        };
        let is_urgent =
            |flow: &work::flow::Flow| (plan::pause_ms(flow, self.name)? == 0).then_some(());
        // Whichever comes first, the caller looks at the flow again.
        let _ = tokio::time::timeout(rest, self.flow.until(is_urgent)).await;
        true
    }

    async fn step(&mut self, plan: StepPlan) -> Result<(), Fault> {
        if self.version != plan.version {
            (self.version, self.sound_state) = (plan.version, None);
            self.failures_in_a_row.clear();
            self.has_succeeded = plan.has_succeeded;
        }
        let input = self.flow.step_input(&plan, self.max_lines).await?;
        let lines = input.lines();
        let results = match self.flow.run_step(&plan, &input).await? {
            Ok(results) => results,
            // The nodes may lack time or memory for that many lines.
            Err(NoAgreement { why: NotAgreed::Poison, .. }) if lines > 1 => {
                return self.try_again_with(lines / 2);
            }
            Err(NoAgreement { why: NotAgreed::Poison, .. }) if plan.is_early => {
                return self.try_again_with(1);
            }
            Err(NoAgreement { why: NotAgreed::Poison, job }) => {
                let (label, job) = (&plan.code.label, short_id(job));
                return Err(Fault::failed(format!("no node has finished {label} for one line"))
                    .next(format!("see why with: polity job explain {job}; then correct the program, or raise its limits")));
            }
            Err(no_agreement) => return Err(no_agreement.into()),
        };
        let failed = results.iter().find(|result| !result.outcome.end.is_success());
        let too_large = results.iter().filter_map(|result| result.task.state_after);
        let too_large =
            too_large.map(|state| state.size_bytes).find(|size| *size > plan.spec.state_bytes);
        match (failed, too_large) {
            (None, None) => {}
            // One node's word does not put a line aside or stop a stage.
            _ if plan.is_early => return self.try_again_with(lines),
            (Some(_), _) if lines > 1 => return self.try_again_with(lines / 2),
            (Some(failed), _) => return self.put_aside(&plan, input, failed).await,
            (None, Some(size_bytes)) => return Err(state_too_large(&plan, size_bytes)),
        }
        let output = match self.flow.step_output(&results, &input.dead).await {
            Err(Fault::Problem(..)) if plan.is_early => return self.try_again_with(lines),
            output => output?,
        };
        self.accept(&plan, &input, output).await?;
        for result in &results {
            self.has_succeeded = true;
            self.failures_in_a_row.remove(&result.task.shard);
        }
        self.max_lines = self.max_lines.filter(|max| lines >= *max).map(|max| max * 2);
        Ok(())
    }

    /// The next attempt has no early result, and at most that many lines.
    fn try_again_with(&mut self, lines: u64) -> Result<(), Fault> {
        self.max_lines = Some(lines.max(1));
        Ok(())
    }

    /// Handles a step that fails although it has at most one line.
    async fn put_aside(
        &mut self,
        plan: &StepPlan,
        input: StepInput,
        failed: &TaskResult,
    ) -> Result<(), Fault> {
        let stderr = failed.load(&self.flow.flows, failed.outcome.stderr).await?;
        let reason = failure_text(failed.outcome.end, &stderr);
        let fails = |how: &str| {
            let (flow, stage) = (&self.flow.name, work::flow::Flow::original_of(self.name));
            let verb = if plan.first_unread_step.is_some() { "try" } else { "swap" };
            Fault::failed(format!("{} {how}: {reason}", plan.code.label)).next(format!(
                "correct it, then: polity stream {verb} {flow} --stage {stage} --run FILE"
            ))
        };
        let Some(line) = input.only_line() else {
            return Err(fails("fails in its last step, which has no lines"));
        };
        let failures = self.failures_in_a_row.get(&failed.task.shard).copied().unwrap_or(0);
        if failures >= if self.has_succeeded { FAILURES } else { FIRST_FAILURES } {
            return Err(fails(&format!("has failed on {failures} lines in a row")));
        }
        // To a program that needs a line, a blank one is like none.
        if !line.trim_ascii().is_empty() && self.fails_on_every_line(plan, failed, &reason).await? {
            return Err(fails("fails with and without lines"));
        }
        let output = self.flow.step_output(&[], &[DeadLine::new(&line, reason.clone())]).await?;
        self.accept(plan, &input, output).await?;
        self.failures_in_a_row.insert(failed.task.shard, failures + 1);
        self.try_again_with(1)
    }

    /// Whether the program cannot start, or cannot go on from its state.
    async fn fails_on_every_line(
        &mut self,
        plan: &StepPlan,
        failed: &TaskResult,
        reason: &str,
    ) -> Result<bool, Fault> {
        let state = failed.task.state_before;
        if self.has_succeeded && (state.is_none() || state == self.sound_state) {
            return Ok(false);
        }
        let flows = &self.flow.flows;
        let fails_alike = async |state| {
            let run = flows.run_without_lines(&plan.code, plan.spec.limits, state).await?;
            Ok::<_, Fault>(failure_text(run.end, &run.stderr) == reason)
        };
        // A program that has worked, and fails alike without a state, only needs a line.
        let is_broken =
            fails_alike(state).await? && !(self.has_succeeded && fails_alike(None).await?);
        self.sound_state = state.filter(|_| !is_broken);
        Ok(is_broken)
    }

    async fn accept(
        &self,
        plan: &StepPlan,
        input: &StepInput,
        output: StepOutput,
    ) -> Result<(), Fault> {
        let StepOutput {
            tasks,
            streams: Outputs { output, late, dead },
            watermarks,
            fuel,
            ignored_file,
            remarks,
        } = output;
        let (inputs, is_last) = (input.spans.clone(), input.is_last);
        let step = AcceptedStep {
            stage: self.name.into(),
            epoch: plan.epoch,
            number: plan.number,
            step: StageStep { inputs, version: plan.version, tasks, is_last },
            is_early: plan.is_early,
            output,
            late,
            dead,
            watermarks,
            fuel,
            ignored_file,
            remarks,
            first_unread_step: input.first_unread_step,
        };
        self.flow.update(FlowUpdate::Step(Box::new(step))).await
    }
}

fn state_too_large(plan: &StepPlan, size_bytes: u64) -> Fault {
    let (size, limit) = (format_size(size_bytes), format_size(plan.spec.state_bytes));
    Fault::failed(format!("the state of a shard would have {size}, and may have {limit}"))
        .next(STATE_ADVICE)
}
