//! Collects garbage when a put finds the store full or the disk fills up, and says what is left.

use super::Maintenance;
use client::text::{duration_arg, format_size};
use std::{pin::pin, time::Duration};
use storage::{Cleanup, GcOptions, GcReport};
use tokio::time::{Instant, timeout};

/// The pause after a collection that freed nothing, in multiples of its duration.
const REST_FACTOR: u32 = 9;
/// How long puts wait for the writes to buckets to pause.
const PAUSE_TIMEOUT: Duration = Duration::from_millis(200);
const WATCH_PAUSE_MS: u64 = 5_000;
/// Room is made for this many further steps like the last one.
const STEPS_AHEAD: u64 = 6;
/// Smaller losses of free space add up until they make a step.
const MIN_STEP_BYTES: u64 = 16 << 20;

impl Maintenance {
    /// Makes room ahead of spill files, which fill the disk without any put.
    pub(super) async fn watch_disk(&self) {
        let (store, options) = (&self.home.store, self.config.gc_options(false, None));
        let mut capacity_bytes = 0;
        let mut rest_until = Instant::now();
        loop {
            self.home.clock.pause(WATCH_PAUSE_MS).await;
            // The regular check reports a store that cannot be read.
            let Ok(status) = store.status().await else { continue };
            let step = take_step(&mut capacity_bytes, status.free_bytes + status.pack_bytes);
            let wanted = status.reserve_bytes.saturating_add(step * STEPS_AHEAD);
            if step == 0 || status.free_bytes.saturating_sub(status.reserve_bytes) >= wanted {
                continue;
            }
            if Instant::now() >= rest_until {
                let _paused = self.pause_writes(&options).await;
                let began = Instant::now();
                let Cleanup { has_freed, contents } = self.clean_up(&options).await;
                tracing::info!(has_freed, %contents, "the disk is filling up");
                rest_until = Instant::now() + began.elapsed() * REST_FACTOR;
            }
            if let Some(tiers) = store.tiering()
                && let Err(error) = tiers.make_room(wanted).await
            {
                tracing::debug!(%error, "tiers cannot make room on the disk");
            }
        }
    }

    pub(super) async fn answer_shortages(&self) {
        let mut shortages = self.home.store.shortages();
        let options = self.config.gc_options(false, None);
        let mut waiting = Vec::new();
        let mut cleanup = Cleanup::default();
        let mut rest_until = Instant::now();
        while let Some(shortage) = shortages.recv().await {
            waiting.push(shortage);
            if Instant::now() >= rest_until {
                let mut pausing = pin!(self.pause_writes(&options));
                let _paused = loop {
                    if let Ok(paused) = timeout(PAUSE_TIMEOUT, &mut pausing).await {
                        break paused;
                    }
                    // A waiting put may belong to such a write. It fails, and is then repeated.
                    waiting.clear();
                    while shortages.try_recv().is_ok() {}
                };
                let began = Instant::now();
                cleanup = self.clean_up(&options).await;
                if !cleanup.has_freed {
                    rest_until = Instant::now() + began.elapsed() * REST_FACTOR;
                }
            }
            waiting.extend(std::iter::from_fn(|| shortages.try_recv().ok()));
            for shortage in waiting.drain(..) {
                // The put may have given up.
                drop(shortage.send(cleanup.clone()));
            }
        }
    }

    async fn clean_up(&self, options: &GcOptions) -> Cleanup {
        let collect = async {
            let roots = self.gc_roots().await?;
            anyhow::Ok(self.home.store.gc(roots, options.clone()).await?)
        };
        match collect.await {
            Ok(report) => Cleanup {
                contents: describe(&report, options.grace_ms),
                has_freed: report.freed_blobs > 0
                    || report.compaction.is_some_and(|compaction| compaction.packs > 0),
            },
            Err(error) => Cleanup {
                has_freed: false,
                contents: format!("Garbage cannot be collected: {error}"),
            },
        }
    }
}

/// The bytes that were lost since the last step, or 0 if they are too few.
fn take_step(before: &mut u64, now: u64) -> u64 {
    let lost = before.saturating_sub(now);
    if (1..MIN_STEP_BYTES).contains(&lost) {
        return 0;
    }
    *before = now;
    lost
}

fn describe(report: &GcReport, grace_ms: u64) -> String {
    if report.damaged > 0 {
        return "Damaged blocks keep garbage from being collected; run `polity storage repair`"
            .into();
    }
    let advice = if report.young_bytes > report.kept_bytes / 100 {
        "To free it now,"
    } else {
        "Give the store more space or a tier, or remove content. Then"
    };
    format!(
        "Pins, names, buckets and jobs take {}, and unused content takes {} until it is {} old. \
         {advice} run `polity storage gc --grace 0s` while no upload or task is under way",
        format_size(report.kept_bytes),
        format_size(report.young_bytes),
        duration_arg(Duration::from_millis(grace_ms)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_losses_of_space_add_up_to_a_step() {
        let mut before = 0;
        let steps = [100, 90, 80, 80, 200, 150].map(|mib| take_step(&mut before, mib << 20) >> 20);
        assert_eq!(steps, [0, 0, 20, 0, 0, 50]);
    }
}
