//! Checks and starts flows.

use crate::{Flows, handle::random_number, stage::failure_text};
use api::{ApiError, FlowInfo};
use node_core::errors::{refused, unavailable};
use protocol::{
    End, Limits,
    flow::{CSV_AND_REMARKS_RULES, FlowSpec, StageCode, StateFile, check_name},
};
use work::flow::FlowUpdate;

/// The exit code with which programs refuse their arguments.
const USAGE_EXIT: End = End::Exit(2);

impl Flows {
    /// Checks what can be known of a flow without its files.
    pub(crate) fn check(&self, name: &str, spec: &FlowSpec) -> Result<(), ApiError> {
        check_name(name).and(spec.check()).map_err(refused)?;
        for (name, source) in &spec.sources {
            dataflow::check_source(source).map_err(|e| refused(format!("source {name}: {e}")))?;
        }
        for (name, sink) in &spec.sinks {
            dataflow::check_sink(&sink.to).map_err(|e| refused(format!("sink {name}: {e}")))?;
        }
        for secret in spec.secrets() {
            if self.context.data.secret(secret).map_err(refused)?.is_none() {
                return Err(refused(format!("this node does not have the secret {secret}"))
                    .next(format!("store it with: polity secret set {secret}")));
            }
        }
        let longest_ms = self.home().chain.ledger().params().job_lifetime_ms;
        if spec.order_ms.is_some_and(|ms| ms > longest_ms) {
            let longest =
                offline::text::format_duration(std::time::Duration::from_millis(longest_ms));
            return Err(refused(format!("an order lasts {longest} at most in this network"))
                .next("leave 'order' out; the node renews orders by itself"));
        }
        Ok(())
    }

    /// A member with an older version would stop at a log entry with a CSV sink or remarks.
    pub(crate) fn members_read_csv_and_remarks(&self) -> bool {
        self.home().chain.ledger().rules_of_next_block() >= CSV_AND_REMARKS_RULES
            || self.home().cluster.status().members.len() == 1
    }

    /// The description that a flow of this name has now.
    pub(crate) async fn spec_of(&self, name: &str) -> Result<Option<FlowSpec>, ApiError> {
        let spec = self.home().cluster.read(|work| work.flow(name).map(|flow| flow.spec.clone()));
        spec.await.map_err(unavailable)
    }

    /// Starts a flow that has passed [`Self::check`], or lets the same one go on.
    pub(crate) async fn start(&self, name: &str, spec: FlowSpec) -> Result<FlowInfo, ApiError> {
        self.home().wait_for_members().await?;
        let has_newer_fields = spec.sinks.values().any(|sink| {
            sink.csv_columns.is_some() || sink.max_write_bytes.is_some() || !sink.skip.is_empty()
        });
        if has_newer_fields && !self.members_read_csv_and_remarks() {
            self.home().require_rules(CSV_AND_REMARKS_RULES).await?;
        }
        if spec.stages.values().any(|stage| stage.needs.asks_for_trust()) {
            self.home().require_rules(protocol::trust::TRUST_RULES).await?;
        }
        if spec.stages.values().any(|stage| stage.price.is_some()) {
            self.home().require_rules(protocol::accounts::ACCOUNT_RULES).await?;
        }
        if self.spec_of(name).await?.is_some() {
            let flow = self.find(name).await?;
            flow.tune(spec).await?;
            return flow.describe();
        }
        for (stage, spec) in &spec.stages {
            self.check_code(stage, &spec.code, spec.limits, None).await?;
        }
        let flow = self.handle(name, random_number()?);
        let machine = self.home().key.public();
        if let Err(fault) = flow.update(FlowUpdate::Start { spec: Box::new(spec), machine }).await {
            self.forget(flow.id);
            return Err(fault.into());
        }
        tracing::info!(flow = name, "started a flow");
        flow.describe()
    }

    /// Refuses code that refuses its arguments, rules or state, and copies its files to the cluster.
    /// Other failures say nothing: a script may need at least one line.
    pub(crate) async fn check_code(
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
        self.fetch(code.program).await?;
        Ok(self.replicate(&code.objects().collect::<Vec<_>>()).await?)
    }
}
