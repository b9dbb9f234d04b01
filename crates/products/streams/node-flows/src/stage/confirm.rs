//! Confirms a single node's early results by running their steps again on replicas.

use super::tasks::{NoAgreement, ShardRun};
use crate::{Fault, FlowHandle};
use protocol::{
    NotAgreed,
    flow::{OrderTerms, StageCode, StepTask},
};
use work::flow::{Flow, FlowUpdate, RunState};

/// Tasks that are added to the order together.
const ROUND_TASKS: usize = 256;
/// The minimum time between two rounds, so that many steps share the writes to the cluster's log.
const ROUND_MS: u64 = 100;

/// Early steps in a row that ran the same code.
struct EarlySteps {
    epoch: u64,
    first: u64,
    code: StageCode,
    terms: OrderTerms,
    steps: Vec<Vec<StepTask>>,
}

impl EarlySteps {
    /// `None` if there are none to confirm now.
    fn of(flow: &Flow, name: &str) -> Option<Self> {
        let stage = flow.stages.get(name).filter(|_| flow.state == RunState::Running)?;
        let recent = &flow.streams[name].recent;
        let early = recent.range(recent.partition_point(|batch| batch.number < stage.confirmed)..);
        let mut early = early.filter_map(|batch| batch.step()).peekable();
        let version = early.peek()?.version;
        let same_code = early.take_while(|step| step.version == version);
        let max_steps = ROUND_TASKS / stage.states.len();
        let steps = same_code.take(max_steps).map(|step| step.tasks.clone()).collect();
        let code = stage.version(version)?.code.clone();
        let terms = flow.terms(name, code.program, false);
        Some(Self { epoch: stage.epoch, first: stage.confirmed, code, terms, steps })
    }

    fn runs(&self) -> Vec<ShardRun> {
        let of_step = |(step, tasks): (u64, &Vec<StepTask>)| {
            let run = |task: &StepTask| ShardRun {
                step,
                shard: task.shard,
                stdin: task.stdin,
                state: task.state_before,
            };
            tasks.iter().map(run).collect::<Vec<_>>()
        };
        (self.first..).zip(&self.steps).flat_map(of_step).collect()
    }
}

impl FlowHandle {
    /// Confirms or refutes the early results of a stage, for as long as the flow exists.
    pub(crate) async fn confirm_stage(&self, name: &str) -> Result<(), Fault> {
        loop {
            let early = self.until(|flow| EarlySteps::of(flow, name)).await?;
            let round = self.home().clock.pause(ROUND_MS);
            let results = match self
                .run_tasks(name, &early.code, &early.terms, &early.runs(), false)
                .await?
            {
                Ok(results) => results,
                // The replicas cannot finish what one node says that it has. The steps run again.
                Err(NoAgreement { why: NotAgreed::Poison, .. }) => Vec::new(),
                Err(no_agreement) => return Err(no_agreement.into()),
            };
            let mut results = results.into_iter().map(|result| result.task);
            let confirm = |tasks: &Vec<StepTask>| {
                let confirmed = |early: &StepTask| {
                    let agreed = results.next().filter(|agreed| agreed.result == early.result)?;
                    Some(StepTask { lines: early.lines, ..agreed })
                };
                tasks.iter().map(confirmed).collect::<Option<Vec<_>>>()
            };
            let steps: Vec<_> = early.steps.iter().map_while(confirm).collect();
            let (stage, epoch, first) = (name.to_string(), early.epoch, early.first);
            let refuted = (steps.len() < early.steps.len()).then_some(first + steps.len() as u64);
            self.update(FlowUpdate::Confirm { stage: stage.clone(), epoch, first, steps }).await?;
            if let Some(step) = refuted {
                self.update(FlowUpdate::Refute { stage, epoch, step }).await?;
                tracing::warn!(
                    flow = &*self.name,
                    stage = name,
                    step = step + 1,
                    "the replicas refuted an early result, which is corrected"
                );
            }
            round.await;
        }
    }
}
