//! Records this node's load, speed and traffic by the hour, for `polity doctor` and for estimates of
//! how long a job waits.

mod hours;
mod usage;

use anyhow::Context;
use api::{HourlyLoad, SchedulingStatus};
use concurrency::lock;
use disk::{Disk, RealDisk};
use execution::Engine;
use hours::{Hours, MINUTE_MS, Minute};
use node_core::NodeContext;
use protocol::{Speed, Time};
use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
};
use tokio::task::spawn_blocking;

const FILE: &str = "load-history.json";
/// The file is written this often, so a restart loses at most that many minutes.
const SAVE_MINUTES: u64 = 10;
/// A busier machine would seem slower than it is.
const MAX_CPU_PERMILLE_TO_MEASURE: u64 = 500;
const MIN_FREE_BYTES_TO_MEASURE: u64 = 1 << 30;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LoadHistory(Arc<Mutex<Hours>>);

impl LoadHistory {
    /// The history only gives advice, so a damaged one does not stop the node.
    pub(crate) fn open(dir: &Path) -> Self {
        let read = || -> anyhow::Result<Hours> {
            let bytes = disk::if_present(fs::read(dir.join(FILE)))?;
            Ok(bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose()?.unwrap_or_default())
        };
        Self(Arc::new(Mutex::new(read().unwrap_or_else(|error| {
            tracing::warn!(%error, "{FILE} cannot be read, so the history starts again");
            Hours::default()
        }))))
    }

    pub(crate) fn hours(&self, now: Time) -> Vec<HourlyLoad> {
        lock(&self.0).until(now).cloned().collect()
    }

    /// Estimates the wait of a queued job. The queue's own estimate assumes that the tasks ahead
    /// resemble those of the job, so a recent rate replaces it.
    pub(crate) fn estimate_wait(&self, now: Time, tasks_ahead: u64, status: &mut SchedulingStatus) {
        let max_age_ms = status.wait_ms.map_or(u64::MAX, |_| 2 * HourlyLoad::HOUR_MS);
        if status.ahead.is_some_and(|jobs| jobs > 0)
            && let Some(wait_ms) = lock(&self.0).wait_ms(now, tasks_ahead, max_age_ms)
        {
            (status.wait_ms, status.wait_from_history) = (Some(wait_ms), true);
        }
    }

    /// Takes a sample every minute, until the node ends.
    pub(crate) async fn record(
        self,
        context: NodeContext,
        engine: Arc<Engine>,
    ) -> anyhow::Result<()> {
        let clock = &context.home.clock;
        let mut before = Counters::read(&context);
        for count in 1_u64.. {
            clock.pause(MINUTE_MS).await;
            let (now, counters) = (clock.now(), Counters::read(&context));
            let mut minute = counters.since(&before);
            before = counters;
            let (history, engine) = (self.clone(), engine.clone());
            let dir = context.data.root().to_path_buf();
            let add = move || {
                let is_quiet = minute.cpu_permille <= MAX_CPU_PERMILLE_TO_MEASURE;
                let is_due = count.is_multiple_of(SAVE_MINUTES);
                if is_due && is_quiet && !lock(&history.0).has_speed(now) {
                    minute.speed = measure(&engine, &dir);
                }
                lock(&history.0).record(now, minute);
                if is_due && let Err(error) = history.save(&dir) {
                    tracing::warn!(%error, "{FILE} cannot be written");
                }
            };
            spawn_blocking(add).await.context("recording the load")?;
        }
        Ok(())
    }

    fn save(&self, dir: &Path) -> anyhow::Result<()> {
        let bytes = serde_json::to_vec(&*lock(&self.0))?;
        Ok(RealDisk.replace(dir, FILE, &bytes)?)
    }
}

fn measure(engine: &Engine, dir: &Path) -> Option<Speed> {
    let has_space = RealDisk.free_bytes(dir).is_ok_and(|free| free >= MIN_FREE_BYTES_TO_MEASURE);
    let speed = engine.measure(has_space.then_some(dir));
    speed.inspect_err(|error| tracing::warn!(%error, "this machine cannot be measured")).ok()
}

/// Totals at one moment.
struct Counters {
    /// Idle ticks and all ticks of the processors; zero where /proc is hidden.
    cpu_ticks: (u64, u64),
    received_bytes: u64,
    tasks: u64,
    has_backlog: bool,
}

impl Counters {
    fn read(context: &NodeContext) -> Self {
        let cluster = &context.home.cluster;
        let totals = cluster.read_if_attached(work::Work::totals);
        let leads = cluster.status().leader == Some(context.me());
        Self {
            cpu_ticks: fs::read_to_string("/proc/stat").map_or((0, 0), |text| cpu_ticks(&text)),
            received_bytes: context.network.received_bytes(),
            tasks: context.home.agreed_tasks(),
            has_backlog: leads && totals.running > 0 && totals.queued.iter().any(|it| *it > 0),
        }
    }

    fn since(&self, before: &Self) -> Minute {
        let idle = self.cpu_ticks.0.saturating_sub(before.cpu_ticks.0);
        let all = self.cpu_ticks.1.saturating_sub(before.cpu_ticks.1);
        Minute {
            cpu_permille: 1_000 * all.saturating_sub(idle) / all.max(1),
            received_bytes: self.received_bytes.saturating_sub(before.received_bytes),
            tasks: self.tasks - before.tasks,
            has_backlog: self.has_backlog && before.has_backlog,
            speed: None,
        }
    }
}

/// Reads the first line of /proc/stat. Its columns 4 and 5 are idle and waiting for a disk, and the
/// columns after the eighth repeat earlier ones (proc_stat(5)).
fn cpu_ticks(stat: &str) -> (u64, u64) {
    let ticks = stat.split_whitespace().skip(1).take(8).map_while(|it| it.parse::<u64>().ok());
    (ticks.clone().skip(3).take(2).sum(), ticks.sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_guests_counts_once() {
        assert_eq!(cpu_ticks("cpu  50 1 9 30 5 1 2 2 40 1\ncpu0 1 2 3\n"), (35, 100));
    }

    #[test]
    fn a_saved_history_estimates_waits_and_a_damaged_one_is_empty() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Time(MINUTE_MS));
        let history = LoadHistory::open(dir.path());
        lock(&history.0).record(now, Minute { tasks: 60, has_backlog: true, ..Minute::default() });
        history.save(dir.path()).unwrap();
        let mut status = SchedulingStatus { ahead: Some(1), ..SchedulingStatus::default() };
        LoadHistory::open(dir.path()).estimate_wait(now, 5, &mut status);
        assert_eq!((status.wait_ms, status.wait_from_history), (Some(5_000), true));
        fs::write(dir.path().join(FILE), "{\"hours\":[").unwrap();
        assert_eq!(LoadHistory::open(dir.path()).hours(now), []);
    }
}
