//! Adds the tasks of steps to a standing order, and waits for their results.

use super::{
    input::{Stdin, StepInput},
    plan::StepPlan,
};
use crate::{Fault, FlowHandle, Flows, notices::RENEWAL_ADVICE};
use api::{ApiError, Code};
use bytes::Bytes;
use identity::{Digest, canonical};
use node_core::home::{Files, table_block};
use objects::Cid;
use offline::text::{reason_text, short_id};
use protocol::{
    Common, Input, JobId, NotAgreed, Outcome, TaskIndex, TaskSpec, TaskTable,
    flow::{END_VARIABLE, OrderTerms, RULES_FILE, STATE_FILE, StageCode, StateFile, StepTask},
};
use std::time::Duration;
use work::{TaskStatus, Work, flow::Problem};

/// How long a step waits for its tasks before the owner is told.
const SLOW: Duration = Duration::from_secs(15);

/// The run of a program for one shard.
pub(crate) struct ShardRun {
    /// The number of the step.
    pub(crate) step: u64,
    pub(crate) shard: u16,
    pub(crate) stdin: Cid,
    pub(crate) state: Option<StateFile>,
}

pub(super) struct TaskResult {
    /// Without its lines, which only the output tells.
    pub(super) task: StepTask,
    pub(super) outcome: Outcome,
    /// The limit of the task. A node that lies can name larger files.
    output_bytes: u64,
}

impl TaskResult {
    /// Reads a file that the task has written.
    pub(super) async fn load(&self, flows: &Flows, file: Cid) -> Result<Bytes, Fault> {
        flows.load_from(file, &self.task.signers, self.output_bytes).await
    }
}

/// A task has ended without a result.
pub(super) struct NoAgreement {
    pub(super) job: JobId,
    pub(super) why: NotAgreed,
}

impl From<NoAgreement> for Fault {
    fn from(NoAgreement { job, why }: NoAgreement) -> Self {
        Fault::retrying(format!("a step runs again, because it was {}", reason_text(&why)))
            .next(format!("see why with: polity job explain {}", short_id(job)))
    }
}

/// The results of some runs, in their order.
pub(super) type Results = Result<Vec<TaskResult>, NoAgreement>;

impl FlowHandle {
    /// Runs the program for each shard that has lines, or in the last step for each that has a state.
    pub(super) async fn run_step(
        &self,
        plan: &StepPlan,
        input: &StepInput,
    ) -> Result<Results, Fault> {
        let runs = self.shard_runs(plan, input).await?;
        let epoch = |flow: &work::flow::Flow| Some(flow.stages.get(&plan.stage)?.epoch);
        tokio::select! {
            results = self.run_tasks(&plan.stage, &plan.code, &plan.terms, &runs, input.is_last) => results,
            // New code does not wait for a step of the old one, which may never end.
            _ = self.until(|flow| (epoch(flow) != Some(plan.epoch)).then_some(())) => Err(Fault::Outdated),
        }
    }

    async fn shard_runs(&self, plan: &StepPlan, input: &StepInput) -> Result<Vec<ShardRun>, Fault> {
        let texts = match &input.stdin {
            Stdin::Texts(texts) => texts,
            Stdin::Batch { file, .. } => {
                let (step, state) = (plan.number, plan.states[0]);
                return Ok(vec![ShardRun { step, shard: 0, stdin: *file, state }]);
            }
        };
        let shards = (0u16..).zip(texts.iter().zip(&plan.states));
        let has_work = |stdin: &[u8], state: &Option<_>| {
            if input.is_last { state.is_some() } else { !stdin.is_empty() }
        };
        let shards: Vec<_> = shards.filter(|(_, (stdin, state))| has_work(stdin, state)).collect();
        let texts = shards.iter().map(|(_, (stdin, _))| (*stdin).clone()).collect();
        let files = self.flows.store(texts).await?;
        let run = |((shard, (_, state)), stdin): ((u16, (_, &Option<_>)), Cid)| ShardRun {
            step: plan.number,
            shard,
            stdin,
            state: *state,
        };
        Ok(shards.into_iter().zip(files).map(run).collect())
    }

    pub(super) async fn run_tasks(
        &self,
        stage: &str,
        code: &StageCode,
        terms: &OrderTerms,
        runs: &[ShardRun],
        is_last: bool,
    ) -> Result<Results, Fault> {
        if runs.is_empty() {
            return Ok(Ok(Vec::new()));
        }
        let table = self.flows.table(stage, code, runs, is_last).await?;
        let (job, first) = self.add_to_order(terms, &table).await?;
        let mut ended = std::pin::pin!(self.results(job, first, runs));
        if let Ok(results) = tokio::time::timeout(SLOW, &mut ended).await {
            return results;
        }
        let problem = Problem {
            is_permanent: false,
            message: format!("step {} takes long, or waits for nodes", runs[0].step + 1),
            next: Some(format!("see why with: polity job explain {}", short_id(job))),
        };
        self.report(stage, Some(problem)).await?;
        ended.await
    }

    /// Returns the order, and the index of the first task in it.
    async fn add_to_order(
        &self,
        terms: &OrderTerms,
        table: &TaskTable,
    ) -> Result<(JobId, u32), Fault> {
        let job = self.until_order(terms).await?;
        let _permit = self.shared.adding_tasks.acquire().await.map_err(|_| Fault::Outdated)?;
        let cover = self.read_with_jobs(|_, work| work.job(&job)?.next_cover())?;
        let table = table.clone().with_common(Common { cover, ..table.common().clone() });
        let build = |_| Ok((table.clone(), table_block(&table)?));
        match self.home().add_tasks(job, None, Files::Present, build).await {
            Ok(added) => Ok((job, added.first.0)),
            // Another order has taken its place.
            Err(_)
                if self.read(|flow| flow.order(terms).is_none_or(|order| order.job != job))? =>
            {
                Err(Fault::Outdated)
            }
            Err(error) if error.code == Code::Refused => Err(error.next(RENEWAL_ADVICE).into()),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits for an order with these terms that has time for a step.
    async fn until_order(&self, terms: &OrderTerms) -> Result<JobId, Fault> {
        let find = |flow: &work::flow::Flow| match flow.order(terms) {
            Some(order) => (self.home().clock.now() < order.last_use()).then_some(Ok(order.job)),
            None => (!flow.needed_terms().contains(terms)).then_some(Err(Fault::Outdated)),
        };
        self.until(find).await?
    }

    async fn results(&self, job: JobId, first: u32, runs: &[ShardRun]) -> Result<Results, Fault> {
        let mut changes = self.home().watch_tasks();
        let mut results = Vec::with_capacity(runs.len());
        for (task, run) in (first..).map(TaskIndex).zip(runs) {
            let result = loop {
                match self.read_with_jobs(|_, work| result_of(work, (job, task), run))?? {
                    Some(result) => break result,
                    None => changes.changed().await.map_err(|_| Fault::Outdated)?,
                }
            };
            match result {
                Ok(result) => results.push(result),
                Err(why) => return Ok(Err(NoAgreement { job, why })),
            }
        }
        Ok(Ok(results))
    }
}

/// `None` while the task runs.
fn result_of(
    work: &Work,
    (job, task): (JobId, TaskIndex),
    run: &ShardRun,
) -> Result<Option<Result<TaskResult, NotAgreed>>, Fault> {
    // An order that was replaced can finish before the runner looks. The step then runs again.
    let record = work.job(&job).ok_or(Fault::Outdated)?;
    let outcome = match record.status(task).ok_or(Fault::Outdated)? {
        TaskStatus::Waiting | TaskStatus::Running { .. } => return Ok(None),
        // The flow has stopped, or needs another order.
        TaskStatus::Unsettled(NotAgreed::Cancelled) => return Err(Fault::Outdated),
        TaskStatus::Unsettled(why) => return Ok(Some(Err(why.clone()))),
        TaskStatus::Agreed(outcome) | TaskStatus::Final(outcome, _) => outcome.clone(),
    };
    let written = outcome.outputs.iter().find(|output| output.path == STATE_FILE);
    let written =
        written.map(|output| StateFile { cid: output.cid, size_bytes: output.size_bytes });
    let result = (outcome.end, &outcome.outputs, outcome.stdout, outcome.stderr);
    let task = StepTask {
        shard: run.shard,
        job,
        task,
        signers: record.executors(task),
        stdin: run.stdin,
        state_before: run.state,
        state_after: written.or(run.state),
        result: Digest::of("polity step result", &[&canonical::encode(&result)]),
        lines: 0,
    };
    Ok(Some(Ok(TaskResult {
        task,
        outcome,
        output_bytes: record.order().payload.limits.output_bytes,
    })))
}

impl Flows {
    /// The table of some runs. Afterwards this machine has all files that it names.
    pub(crate) async fn table(
        &self,
        stage: &str,
        code: &StageCode,
        runs: &[ShardRun],
        is_last: bool,
    ) -> Result<TaskTable, Fault> {
        let rules = code.rules.map(|cid| (RULES_FILE.to_string(), cid));
        let mut inputs = Vec::new();
        for (name, cid) in code.files.clone().into_iter().chain(rules) {
            inputs.push(Input { name, cid, size_bytes: self.fetch(cid).await? });
        }
        let mut tasks = Vec::with_capacity(runs.len());
        for run in runs {
            let mut inputs = Vec::new();
            if let Some(StateFile { cid, size_bytes }) = run.state {
                self.fetch(cid).await?;
                inputs.push(Input { name: STATE_FILE.into(), cid, size_bytes });
            }
            self.fetch(run.stdin).await?;
            let name = format!("{stage}-{}-{}", run.step + 1, run.shard);
            tasks.push(TaskSpec { name, inputs, stdin: Some(run.stdin), params: Vec::new() });
        }
        let end = is_last.then(|| (END_VARIABLE.to_string(), "1".to_string()));
        let env = code.environment.clone().into_iter().chain(end).collect();
        let literal_args = (0..).take(code.arguments.len()).collect();
        let table = TaskTable::of(code.arguments.clone(), tasks);
        let table = table.with_common(Common { inputs, env, literal_args, ..Common::default() });
        table.check().map_err(|error| ApiError::new(Code::Refused, error.to_string()))?;
        Ok(table)
    }
}
