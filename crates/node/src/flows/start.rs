//! Checks and starts flows, and changes them for their owner.

use super::{
    Fault, FlowHandle, Flows, describe, handle::random_number, no_part, stage::failure_text,
};
use crate::home::unavailable;
use api::{ApiError, Code, FlowChange, FlowInfo};
use objects::Cid;
use protocol::{
    End, Limits,
    flow::{FlowSpec, SinkAddress, SourceAddress, StageCode, StateFile, check_name},
};
use work::flow::{Flow, FlowUpdate, RunState};

/// The exit code with which programs refuse their arguments.
const USAGE_EXIT: End = End::Exit(2);

fn refused(error: impl ToString) -> ApiError {
    ApiError::new(Code::Refused, error.to_string())
}

impl Flows {
    /// Checks what can be known of a flow without its files.
    pub(crate) fn check(&self, name: &str, spec: &FlowSpec) -> Result<(), ApiError> {
        check_name(name).and(spec.check()).map_err(refused)?;
        let sources =
            spec.sources.iter().filter(|(_, source)| source.from != SourceAddress::Api {});
        for (name, source) in sources {
            dataflow::check_source(source).map_err(|e| refused(format!("source {name}: {e}")))?;
        }
        for (name, sink) in spec.sinks.iter().filter(|(_, sink)| sink.to != SinkAddress::Api {}) {
            dataflow::check_sink(&sink.to).map_err(|e| refused(format!("sink {name}: {e}")))?;
        }
        let secrets = spec.sources.values().map(|source| source.from.secret());
        for secret in secrets.chain(spec.sinks.values().map(|sink| sink.to.secret())).flatten() {
            if self.data.secret(secret).map_err(refused)?.is_none() {
                return Err(refused(format!("this node does not have the secret {secret}"))
                    .next(format!("store it with: polity secret set {secret}")));
            }
        }
        let longest_ms = self.home.chain.ledger().params().job_lifetime_ms;
        if spec.order_ms.is_some_and(|ms| ms > longest_ms) {
            let longest =
                client::text::format_duration(std::time::Duration::from_millis(longest_ms));
            return Err(refused(format!("an order lasts {longest} at most in this network"))
                .next("leave 'order' out; the node renews orders by itself"));
        }
        self.home.check_members()
    }

    /// The description that a flow of this name has now.
    pub(crate) async fn spec_of(&self, name: &str) -> Result<Option<FlowSpec>, ApiError> {
        let spec = self.home.cluster.read(|work| work.flow(name).map(|flow| flow.spec.clone()));
        spec.await.map_err(unavailable)
    }

    /// Starts a flow that has passed [`Self::check`], or lets the same one go on.
    pub(crate) async fn start(&self, name: &str, spec: FlowSpec) -> Result<FlowInfo, ApiError> {
        if self.spec_of(name).await?.is_some() {
            let flow = self.find(name).await?;
            flow.tune(spec).await?;
            return flow.describe();
        }
        for (stage, spec) in &spec.stages {
            self.check_code(stage, &spec.code, spec.limits, None).await?;
        }
        let flow = self.handle(name, random_number()?);
        let machine = self.home.key.public();
        if let Err(fault) = flow.update(FlowUpdate::Start { spec: Box::new(spec), machine }).await {
            self.forget(flow.id);
            return Err(fault.into());
        }
        tracing::info!(flow = name, "started a flow");
        flow.describe()
    }

    /// Refuses code that refuses its arguments, rules or state, and copies its files to the cluster.
    /// Other failures say nothing: a script may need at least one line.
    pub(super) async fn check_code(
        &self,
        stage: &str,
        code: &StageCode,
        limits: Limits,
        state: Option<StateFile>,
    ) -> Result<(), ApiError> {
        code.check().map_err(refused)?;
        let run = self.run_without_lines(code, limits, state).await?;
        if run.end == USAGE_EXIT {
            let reason = failure_text(run.end, &run.stderr);
            return Err(refused(format!("stage {stage}: {} does not start: {reason}", code.label)));
        }
        self.fetch(code.program, &[]).await?;
        Ok(self.replicate(&code.objects().collect::<Vec<_>>()).await?)
    }
}

/// A stage as it runs now.
pub(super) struct RunningStage {
    pub(super) version: u32,
    pub(super) code: StageCode,
    pub(super) limits: Limits,
    /// That of some shard.
    pub(super) state: Option<StateFile>,
}

impl FlowHandle {
    pub(crate) fn describe(&self) -> Result<FlowInfo, ApiError> {
        let now = self.home().clock.now();
        Ok(self.read_with_jobs(|flow, work| describe(work, &self.name, flow, now))?)
    }

    pub(crate) async fn remove(&self) -> Result<(), ApiError> {
        Ok(self.update(FlowUpdate::Remove).await?)
    }

    async fn tune(&self, spec: FlowSpec) -> Result<(), ApiError> {
        let name = &self.name;
        if let Some(conflict) = self.read(|flow| flow.conflict_with(&spec))? {
            let message = format!("another flow is named {name}: {conflict}");
            return Err(ApiError::new(Code::Duplicate, message).next(format!(
                "give this one another name with --name, or begin anew with --restart. To change \
                 code and keep the state: polity stream swap {name} --stage STAGE --run FILE"
            )));
        }
        Ok(self.update(FlowUpdate::Tune(Box::new(spec))).await?)
    }

    pub(crate) async fn change(&self, change: FlowChange) -> Result<(), ApiError> {
        let update = match change {
            FlowChange::Pause {} => FlowUpdate::SetState(RunState::Paused),
            FlowChange::Resume {} => FlowUpdate::SetState(RunState::Running),
            FlowChange::Stop {} => FlowUpdate::SetState(RunState::Stopped),
            FlowChange::Rules { stage, rules } => self.rules_update(stage, rules).await?,
            FlowChange::Upgrade { stage, code } => {
                let RunningStage { version, limits, state, .. } = self.unended_stage(&stage)?;
                self.flows.check_code(&stage, &code, limits, state).await?;
                FlowUpdate::SetCode { stage, version, code: Box::new(code) }
            }
            FlowChange::Try { stage, code, since, fresh } => {
                return self.start_trial(stage, code, since, fresh).await;
            }
            FlowChange::Swap { stage } => {
                self.unended_stage(&stage)?;
                self.require_trial(&stage)?;
                FlowUpdate::Swap { stage }
            }
            FlowChange::DropTrial { stage } => {
                self.require_trial(&stage)?;
                FlowUpdate::DropTrial { stage }
            }
            FlowChange::Acknowledge { sink, lines } => return self.acknowledge(&sink, lines).await,
        };
        Ok(self.update(update).await?)
    }

    async fn rules_update(&self, stage: String, rules: Cid) -> Result<FlowUpdate, ApiError> {
        let RunningStage { version, code: old, limits, state } = self.unended_stage(&stage)?;
        let code = StageCode { rules: Some(rules), ..old.clone() };
        let failure = async |code: &StageCode| {
            let run = self.flows.run_without_lines(code, limits, state).await?;
            Ok::<_, Fault>((!run.end.is_success()).then(|| failure_text(run.end, &run.stderr)))
        };
        // A program that needs a line fails alike with the rules that work.
        if let Some(reason) = failure(&code).await?
            && failure(&old).await?.as_ref() != Some(&reason)
        {
            return Err(refused(format!("{} refuses the rules: {reason}", code.label))
                .next("correct them and send them again; the stage keeps the rules that it has"));
        }
        self.flows.replicate(&[rules]).await?;
        Ok(FlowUpdate::SetCode { stage, version, code: Box::new(code) })
    }

    pub(super) fn running_stage(&self, name: &str) -> Result<RunningStage, ApiError> {
        self.read(|flow: &Flow| {
            let stages = &flow.spec.stages;
            let spec = stages.get(name).ok_or_else(|| no_part("stage", name, stages.keys()))?;
            let stage = &flow.stages[name];
            Ok(RunningStage {
                version: stage.current.number,
                code: stage.current.code.clone(),
                limits: spec.limits,
                state: stage.states.iter().flatten().next().copied(),
            })
        })?
    }

    fn unended_stage(&self, name: &str) -> Result<RunningStage, ApiError> {
        let stage = self.running_stage(name)?;
        if self.read_stream(name, |output| output.ended)? {
            return Err(refused(format!("the stage {name} has read all its lines and has ended"))
                .next("begin the flow again with: polity stream run --restart FILE"));
        }
        Ok(stage)
    }
}
