//! Runs the steps of a stage, one after the other.
//!
//! A step takes the lines that wait, so steps are small while a stream is quiet and large under load.
//! When a step fails, the next try takes half as many lines, until one line fails alone. That line goes
//! to the dead ones.

mod confirm;
mod input;
mod output;
mod plan;
mod tasks;

pub(super) use output::failure_text;
pub(super) use plan::EARLY_STEPS;
pub(super) use tasks::ShardRun;

use super::{Fault, FlowHandle};
use client::text::format_size;
use dataflow::DeadLine;
use input::StepInput;
use output::StepOutput;
use plan::{Next, StepPlan};
use protocol::{End, NotAgreed, flow::StageStep};
use std::time::{Duration, Instant};
use tasks::{NoAgreement, TaskResult};
use work::flow::{AcceptedStep, FlowUpdate};

/// Lines that may fail in a row before the stage stands, if its code has never read a line well.
const FIRST_FAILURES: u32 = 10;
/// The same, if it has.
const FAILURES: u32 = 1_000;

/// The runner of one stage, with what it has learned from the latest steps.
struct StageRunner<'a> {
    flow: &'a FlowHandle,
    name: &'a str,
    /// The most lines of the next step, while the runner looks for a line that fails.
    most_lines: Option<u64>,
    /// The version of the code for which the next two fields count.
    version: u32,
    has_read_lines: bool,
    failures_in_a_row: u32,
    previous_step: Option<Instant>,
}

impl FlowHandle {
    /// Runs a stage until its inputs have ended.
    pub(super) async fn run_stage(&self, name: &str) -> Result<(), Fault> {
        let mut runner = StageRunner {
            flow: self,
            name,
            most_lines: None,
            version: 0,
            has_read_lines: false,
            failures_in_a_row: 0,
            previous_step: None,
        };
        loop {
            let is_searching = runner.most_lines.is_some();
            let plan = match self.until(|flow| plan::next(flow, name, is_searching)).await? {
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
        let pause =
            Duration::from_millis(if self.most_lines.is_some() { 0 } else { plan.pause_ms });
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
            (self.version, self.failures_in_a_row) = (plan.version, 0);
            self.has_read_lines = plan.has_printed;
        }
        let input = self.flow.step_input(&plan, self.most_lines).await?;
        let lines = input.lines();
        let results = match self.flow.run_step(&plan, &input).await? {
            Ok(results) => results,
            // The nodes may lack time or memory for so many lines.
            Err(NoAgreement { why: NotAgreed::Poison, .. }) if lines > 1 => {
                return self.try_again_with(lines / 2);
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
        if !results.is_empty() {
            (self.has_read_lines, self.failures_in_a_row) = (true, 0);
        }
        self.most_lines = self.most_lines.filter(|most| lines >= *most).map(|most| most * 2);
        Ok(())
    }

    /// The next try has no early result, and at most so many lines.
    fn try_again_with(&mut self, lines: u64) -> Result<(), Fault> {
        self.most_lines = Some(lines.max(1));
        Ok(())
    }

    /// Handles a step that fails although it has at most one line.
    async fn put_aside(
        &mut self,
        plan: &StepPlan,
        input: StepInput,
        failed: &TaskResult,
    ) -> Result<(), Fault> {
        let stderr = self.flow.flows.load(failed.outcome.stderr, &failed.task.signers).await?;
        let (end, reason) = (failed.outcome.end, failure_text(failed.outcome.end, &stderr));
        let stands = |what: &str| {
            let (flow, stage) = (&self.flow.name, work::flow::Flow::original_of(self.name));
            Fault::failed(format!("{} {what}: {reason}", plan.code.label)).next(format!(
                "correct it, then: polity stream swap {flow} --stage {stage} --run FILE"
            ))
        };
        let Some(line) = input.only_line() else {
            return Err(stands("fails in its last step, which has no lines"));
        };
        if self.failures_in_a_row >= if self.has_read_lines { FAILURES } else { FIRST_FAILURES } {
            return Err(stands(&format!(
                "has failed on {} lines in a row",
                self.failures_in_a_row
            )));
        }
        // A program that cannot start, or cannot hold its state, fails on every line.
        if !self.has_read_lines || !matches!(end, End::Exit(_) | End::Trap(_)) {
            let state = failed.task.state_before;
            let empty =
                self.flow.flows.run_without_lines(&plan.code, plan.spec.limits, state).await?;
            if !empty.end.is_success() && failure_text(empty.end, &empty.stderr) == reason {
                return Err(stands("fails with and without lines"));
            }
        }
        let output = self.flow.step_output(&[], &[DeadLine::new(&line, reason.clone())]).await?;
        self.accept(plan, &input, output).await?;
        (self.failures_in_a_row, self.most_lines) = (self.failures_in_a_row + 1, Some(1));
        Ok(())
    }

    async fn accept(
        &self,
        plan: &StepPlan,
        input: &StepInput,
        output: StepOutput,
    ) -> Result<(), Fault> {
        let StepOutput { tasks, streams: [output, late, dead], watermarks, fuel } = output;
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
            follows: input.follows,
        };
        self.flow.update(FlowUpdate::Step(Box::new(step))).await
    }
}

fn state_too_large(plan: &StepPlan, size_bytes: u64) -> Fault {
    let (size, limit) = (format_size(size_bytes), format_size(plan.spec.state_bytes));
    Fault::failed(format!("the state of a shard would have {size}, and may have {limit}")).next(
        "let the program forget old keys, or raise 'state' in the flow's file and run that again",
    )
}
