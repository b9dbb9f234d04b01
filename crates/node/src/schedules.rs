//! Takes the snapshots that `polity snapshot schedule` has planned, one after the other.

use api::NodeApi;
use client::data::DataDir;
use protocol::port::Clock;
use snapshot::schedule::{self, Schedule};
use std::sync::Arc;

/// How often the node looks for new schedules, and whether one is due.
const CHECK_MS: u64 = 5_000;
/// The pause after schedules could not be read, so that the log does not fill up.
const FAILED_MS: u64 = 600_000;

pub(crate) async fn run(
    node: Arc<dyn NodeApi>,
    data: DataDir,
    clock: Arc<dyn Clock>,
) -> anyhow::Result<()> {
    loop {
        clock.pause(CHECK_MS).await;
        if let Err(error) = run_due(&node, &data, &*clock).await {
            tracing::warn!(%error, "scheduled snapshots cannot be taken");
            clock.pause(FAILED_MS).await;
        }
    }
}

async fn run_due(node: &Arc<dyn NodeApi>, data: &DataDir, clock: &dyn Clock) -> anyhow::Result<()> {
    let is_due = |schedule: &Schedule| schedule.next_run(clock.now()) <= clock.now();
    for schedule in schedule::all(data)?.into_iter().filter(is_due) {
        let run = schedule.run(node, data, clock.now()).await?;
        let name = &schedule.plan.name;
        match run.problem {
            None => tracing::info!(name, "took a scheduled snapshot"),
            Some(problem) => tracing::warn!(name, problem, "a scheduled snapshot has a problem"),
        }
    }
    Ok(())
}
