//! Takes the snapshots that `polity snapshot schedule` has planned. A hung one delays no other.

use api::NodeApi;
use client::data::DataDir;
use concurrency::block_in_place;
use futures::{StreamExt, stream::FuturesUnordered};
use node_core::metrics::MetricsText;
use protocol::{Time, port::Clock};
use snapshot::schedule::{self, Schedule};
use std::{collections::BTreeSet, sync::Arc};

/// How often the node looks for new schedules, and whether one is due.
const CHECK_MS: u64 = 5_000;
/// The pause after the files of schedules could not be read or written, so that the log does not fill up.
const FAILED_MS: u64 = 600_000;
/// Each snapshot takes memory and all cores.
const RUNS_AT_ONCE: usize = 3;

pub(crate) async fn run(
    node: Arc<dyn NodeApi>,
    data: DataDir,
    clock: Arc<dyn Clock>,
) -> anyhow::Result<()> {
    let mut runs = FuturesUnordered::new();
    let mut running = BTreeSet::new();
    let mut pause_ms = CHECK_MS;
    loop {
        tokio::select! {
            () = clock.pause(pause_ms) => pause_ms = CHECK_MS,
            Some(name) = runs.next() => drop(running.take(&name)),
        }
        let all = schedule::all(&data).unwrap_or_else(|error| {
            tracing::warn!(%error, "scheduled snapshots cannot be taken");
            pause_ms = FAILED_MS;
            Vec::new()
        });
        for schedule in all.into_iter().filter(|it| it.next_run(clock.now()) <= clock.now()) {
            if running.len() < RUNS_AT_ONCE && running.insert(schedule.plan.name.clone()) {
                runs.push(take(schedule, &node, &data, &*clock));
            }
        }
    }
}

/// Returns the name of the schedule.
async fn take(
    schedule: Schedule,
    node: &Arc<dyn NodeApi>,
    data: &DataDir,
    clock: &dyn Clock,
) -> String {
    let name = &schedule.plan.name;
    let run = schedule.run(node, data, clock.now()).await;
    for note in schedule.changes().iter().chain(run.iter().flat_map(|run| &run.notes)) {
        tracing::warn!(name, note, "a scheduled snapshot has a note");
    }
    match run.map(|run| run.problem) {
        Ok(None) => tracing::info!(name, "took a scheduled snapshot"),
        Ok(Some(problem)) => tracing::warn!(name, problem, "a scheduled snapshot has a problem"),
        Err(error) => {
            tracing::warn!(name, %error, "the run of a schedule cannot be noted");
            clock.pause(FAILED_MS).await;
        }
    }
    schedule.plan.name
}

pub(crate) fn metrics(data: &DataDir, now: Time) -> String {
    let (all, mut text) = (block_in_place(|| schedule::all(data)), MetricsText::default());
    let help = "1 if the schedules cannot be read, so that none of them runs";
    text.gauge("polity_snapshot_schedules_unreadable", help, u8::from(all.is_err()));
    let all = all.unwrap_or_default();
    let failing = all.iter().map(|it| (it.plan.name.as_str(), u8::from(it.problem(now).is_some())));
    let help = "1 if the last run of a schedule had a problem, or the next one is overdue";
    text.gauges("polity_snapshot_schedule_failing", help, "snapshot", failing);
    let started = all
        .iter()
        .filter_map(|it| Some((it.plan.name.as_str(), it.last_run.as_ref()?.started.0 / 1_000)));
    let help = "When the last run of a schedule began";
    text.gauges("polity_snapshot_last_run_timestamp_seconds", help, "snapshot", started);
    text.into_string()
}
