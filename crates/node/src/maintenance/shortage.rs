//! Collects garbage when a put finds the store full, and says what is left in it.

use super::Maintenance;
use client::text::{duration_arg, format_size};
use std::{pin::pin, time::Duration};
use storage::{Cleanup, GcOptions, GcReport};
use tokio::time::{Instant, timeout};

/// The pause after a collection that freed nothing, in multiples of its duration.
const REST_FACTOR: u32 = 9;
/// How long puts wait for the writes to buckets to pause.
const PAUSE_TIMEOUT: Duration = Duration::from_millis(200);

impl Maintenance {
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

fn describe(report: &GcReport, grace_ms: u64) -> String {
    if report.damaged > 0 {
        return "Damaged blocks keep garbage from being collected; run `polity storage repair`"
            .into();
    }
    let advice = if report.young_bytes > report.kept_bytes / 100 {
        "To free it now,"
    } else {
        "Give the store more space, or remove content. Then"
    };
    format!(
        "Pins, names, buckets and jobs take {}, and unused content takes {} until it is {} old. \
         {advice} run `polity storage gc --grace 0s` while no upload or task is under way",
        format_size(report.kept_bytes),
        format_size(report.young_bytes),
        duration_arg(Duration::from_millis(grace_ms)),
    )
}
