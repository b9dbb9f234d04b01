//! Reads and changes one flow in the cluster's state.

use crate::{Fault, Flows, FlowsState, id_text};
use api::{ApiError, Code};
use node_core::{errors::unavailable, home::Home};
use std::{path::PathBuf, sync::Arc};
use work::{
    Input, Work,
    flow::{Flow, FlowInput, FlowUpdate, Problem, RunState},
};

/// The first and the longest pause before a part tries again.
const RETRY_MS: (u64, u64) = (100, 5_000);
/// The pause after a problem that the owner has to solve, which may happen outside of Polity.
const FAILED_RETRY_MS: u64 = 30_000;

/// One flow; a later one of the same name is another. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FlowHandle {
    pub(crate) flows: Flows,
    pub(crate) name: Arc<str>,
    pub(crate) id: u64,
    pub(crate) shared: Arc<FlowsState>,
}

impl FlowHandle {
    pub(crate) fn home(&self) -> &Home {
        self.flows.home()
    }

    /// Reads this machine's copy of the flow, which may be behind.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Flow) -> T) -> Result<T, Fault> {
        self.read_with_jobs(|flow, _| read(flow))
    }

    pub(crate) fn read_with_jobs<T>(
        &self,
        read: impl FnOnce(&Flow, &Work) -> T,
    ) -> Result<T, Fault> {
        let find = |work: &Work| {
            work.flow(&self.name).filter(|flow| flow.id == self.id).map(|flow| read(flow, work))
        };
        self.home().cluster.read_local(find).0.ok_or(Fault::Outdated)
    }

    /// Waits until this machine's copy has every change that any machine has acknowledged.
    pub(crate) async fn catch_up(&self) -> Result<(), Fault> {
        Ok(self.home().cluster.read(|_| ()).await.map_err(unavailable)?)
    }

    /// Waits until `probe` finds something in the flow.
    pub(crate) async fn until<T>(
        &self,
        mut probe: impl FnMut(&Flow) -> Option<T>,
    ) -> Result<T, Fault> {
        let mut changes = self.home().watch_flows();
        loop {
            if let Some(found) = self.read(&mut probe)? {
                return Ok(found);
            }
            changes.changed().await.map_err(|_| Fault::Outdated)?;
        }
    }

    pub(crate) async fn until_running(&self) -> Result<(), Fault> {
        self.until(|flow| (flow.state == RunState::Running).then_some(())).await
    }

    /// Has the cluster apply an update, durably.
    pub(crate) async fn update(&self, update: FlowUpdate) -> Result<(), Fault> {
        let request = random_number()?;
        let input = FlowInput { request, name: self.name.to_string(), id: self.id, update };
        self.home().submit_input_with_timeout(Input::Flow(input)).await.map_err(unavailable)?;
        let (answer, _) = self.home().cluster.read_local(|work| work.flow_answer(request));
        let forgotten =
            || Fault::retrying("the cluster is too busy to tell whether it took a change");
        Ok(answer.ok_or_else(forgotten)??)
    }

    /// Shows the owner why a part does not work, or that it works again.
    pub(crate) async fn report(&self, part: &str, problem: Option<Problem>) -> Result<(), Fault> {
        if self.read(|flow| flow.problems.get(part) == problem.as_ref())? {
            return Ok(());
        }
        if let Some(Problem { message, .. }) = &problem {
            // Further lines are what a program printed, which may be the user's data.
            let reason = message.lines().next();
            tracing::warn!(flow = &*self.name, part, reason, "a part of a flow does not work");
        }
        self.update(FlowUpdate::Problem { part: part.into(), problem }).await
    }

    /// Runs the work of a part until it is done. After a fault it reports the problem, pauses, and runs
    /// the work again.
    pub(crate) async fn keep_trying<F>(&self, part: &str, mut work: impl FnMut() -> F)
    where
        F: Future<Output = Result<(), Fault>>,
    {
        let (clock, mut pause_ms) = (&self.home().clock, RETRY_MS.0);
        loop {
            let begun = std::time::Instant::now();
            let problem = match work().await {
                Ok(()) => return,
                Err(Fault::Outdated) if self.read(|_| ()).is_err() => return,
                Err(Fault::Outdated) => {
                    clock.pause(RETRY_MS.0 / 10).await;
                    continue;
                }
                Err(Fault::Problem(_, problem)) => problem,
            };
            let has_worked = begun.elapsed().as_millis() > u128::from(2 * RETRY_MS.1);
            pause_ms = if has_worked { RETRY_MS.0 } else { pause_ms };
            let wait_ms = if problem.is_permanent { FAILED_RETRY_MS } else { pause_ms };
            pause_ms = (pause_ms * 2).min(RETRY_MS.1);
            let is_reported = self.report(part, Some(problem)).await.is_ok();
            // The owner clears a problem by resuming the flow or by changing its code.
            let cleared = self.until(|flow| (!flow.problems.contains_key(part)).then_some(()));
            tokio::select! {
                () = clock.pause(wait_ms) => {}
                _ = cleared, if is_reported => clock.pause(RETRY_MS.0).await,
            }
        }
    }

    /// What the connector of a source or a sink needs on this machine.
    pub(crate) fn part(&self, name: &str, secret: Option<&str>) -> Result<dataflow::Part, Fault> {
        let value = |secret: &str| {
            let value =
                self.flows.context.data.secret(secret).map_err(|e| Fault::failed(e.to_string()))?;
            value.ok_or_else(|| {
                let node = self.home().key.public().short();
                Fault::retrying(format!("the node {node} does not have the secret {secret}")).next(
                    format!("type on each machine of the cluster: polity secret set {secret}"),
                )
            })
        };
        Ok(dataflow::Part {
            flow: self.name.to_string(),
            flow_id: id_text(self.id),
            name: name.into(),
            directory: self.flows.directory().join(id_text(self.id)).join(name),
            secret: secret.map(value).transpose()?,
        })
    }
}

impl Flows {
    /// Has a directory for each flow whose connectors keep something on this machine.
    pub(crate) fn directory(&self) -> PathBuf {
        self.context.data.root().join("flows")
    }
}

pub(crate) fn random_number() -> Result<u64, ApiError> {
    getrandom::u64()
        .map_err(|error| ApiError::new(Code::Internal, format!("no randomness: {error}")))
}
