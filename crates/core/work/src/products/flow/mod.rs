//! The flows of a home: their streams, how far each part is, and their standing orders.
//!
//! The node reads sources, runs steps and writes sinks, and reports each result as a
//! [`FlowUpdate`]. An update names the state that it is based on, and the home refuses it if that
//! state has changed. So one entry of the cluster's log accepts a step with its output, its states
//! and its place in its inputs, and a former leader cannot add the same lines again.

mod control;
mod covers;
mod orders;
mod progress;
mod readers;
mod remarks;
mod retention;
mod rewind;
mod stage;
mod state;
mod stream;
mod update;

pub use orders::FlowOrder;
pub use remarks::Remarks;
pub use retention::SEGMENT_BATCHES;
pub use stage::{CodeVersion, Stage, Trial};
pub use state::{Flow, HISTORY_PART, ORDERS_PART, Problem, RunState, Sink, Source};
pub use stream::{Segment, Stream};
pub use update::{AcceptedStep, Append, Content, FlowInput, FlowRefusal, FlowUpdate, TrialStart};

use crate::{Effect, Work, step::StepContext};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Flows of one home.
const MAX_FLOWS: usize = 256;
/// Requests whose answers the home remembers. The sender reads its answer at once.
const MAX_ANSWERS: usize = 4_096;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Flows {
    by_name: BTreeMap<String, Flow>,
    /// The latest requests, each with its refusal.
    answers: VecDeque<(u64, Option<FlowRefusal>)>,
}

impl Flows {
    pub(crate) fn is_unused(&self) -> bool {
        self.answers.is_empty()
    }
}

impl Work {
    /// All flows, sorted by name.
    pub fn flows(&self) -> impl Iterator<Item = (&String, &Flow)> {
        self.flows.by_name.iter()
    }

    pub fn flow(&self, name: &str) -> Option<&Flow> {
        self.flows.by_name.get(name)
    }

    /// The answer to a recent [`FlowInput`].
    pub fn flow_answer(&self, request: u64) -> Option<Result<(), FlowRefusal>> {
        let (_, refusal) = self.flows.answers.iter().rev().find(|(id, _)| *id == request)?;
        Some(refusal.map_or(Ok(()), Err))
    }

    pub(crate) fn on_flow(&mut self, input: FlowInput, step: &mut StepContext<'_>) {
        let FlowInput { request, name, id, update } = input;
        // The cluster repeats a proposal whose answer was lost.
        if self.flow_answer(request).is_some() {
            return;
        }
        let answer = self.update_flow(&name, id, update, step);
        self.close_unneeded_orders(&name, step);
        if self.flows.answers.len() == MAX_ANSWERS {
            self.flows.answers.pop_front();
        }
        self.flows.answers.push_back((request, answer.err()));
        step.effect(Effect::FlowChanged);
    }

    fn update_flow(
        &mut self,
        name: &str,
        id: u64,
        update: FlowUpdate,
        step: &mut StepContext<'_>,
    ) -> Result<(), FlowRefusal> {
        let flows = &mut self.flows.by_name;
        if let FlowUpdate::Start { spec, machine } = update {
            if flows.contains_key(name) {
                return Err(FlowRefusal::Outdated);
            }
            if flows.len() >= MAX_FLOWS {
                return Err(FlowRefusal::TooManyFlows);
            }
            flows.insert(name.into(), Flow::new(id, *spec, machine, step.now));
            return Ok(());
        }
        if let FlowUpdate::Order { number, order } = update {
            return self.add_order(name, id, number, *order, step);
        }
        let flow = flows.get_mut(name).filter(|flow| flow.id == id).ok_or(FlowRefusal::NoFlow)?;
        if update != FlowUpdate::Remove {
            return flow.apply(update, step.now);
        }
        let orders = std::mem::take(&mut flow.orders);
        flows.remove(name);
        orders.iter().for_each(|order| self.on_cancel(order.job, step));
        Ok(())
    }
}

impl Flow {
    fn apply(&mut self, update: FlowUpdate, now: protocol::Time) -> Result<(), FlowRefusal> {
        match update {
            FlowUpdate::Start { .. } | FlowUpdate::Order { .. } | FlowUpdate::Remove => {
                unreachable!("the home handles updates that concern more than one flow's state")
            }
            FlowUpdate::Reopen { source } => {
                self.sources.get_mut(&source).ok_or(FlowRefusal::Outdated)?.appends += 1;
            }
            FlowUpdate::Append(append) => self.append(*append, now)?,
            FlowUpdate::Step(step) => self.accept_step(*step, now)?,
            FlowUpdate::Confirm { stage, epoch, first, steps } => {
                self.confirm(&stage, epoch, first, steps)?;
            }
            FlowUpdate::Refute { stage, epoch, step } => self.refute(&stage, epoch, step)?,
            FlowUpdate::Delivered { sink, correction, offset, closed } => {
                self.delivered(&sink, correction, offset, closed)?;
            }
            FlowUpdate::TakenBack { sink, correction } => self.taken_back(&sink, correction)?,
            FlowUpdate::Seal { stream, first, corrections, cid } => {
                self.seal(&stream, first, corrections, cid)?;
            }
            FlowUpdate::Trim => self.trim(now),
            FlowUpdate::Problem { part, problem } => self.set_problem(part, problem),
            FlowUpdate::SetState(state) => self.set_state(state),
            FlowUpdate::Tune(spec) => self.tune(*spec)?,
            FlowUpdate::SetCode { stage, version, code } => {
                self.set_code(&stage, version, *code)?
            }
            FlowUpdate::Try(start) => self.start_trial(*start)?,
            FlowUpdate::Swap { stage } => self.request_swap(&stage)?,
            FlowUpdate::DropTrial { stage } => self.drop_trial(&stage)?,
        }
        self.swap_ready_trials();
        Ok(())
    }
}
