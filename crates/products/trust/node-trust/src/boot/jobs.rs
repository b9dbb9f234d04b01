//! Tells `work` which nodes may run the jobs that ask for measured boot.

use super::MeasuredBoot;
use api::BootState;
use cluster::Leading;
use identity::PublicKey;
use protocol::JobId;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep_until};
use work::{Input, Work};

/// The pause between checks while such a job is unfinished.
const RECHECK: Duration = Duration::from_secs(20);

impl MeasuredBoot {
    pub(super) async fn check_for_jobs(self: Arc<Self>) -> anyhow::Result<()> {
        let home = &self.context.home;
        let (mut leadership, mut admissions) =
            (home.cluster.watch_leadership(), home.watch_admissions());
        let mut due = Instant::now();
        loop {
            let jobs = match leadership.now() {
                // A new leader may not have applied its whole log yet.
                Leading::Yes(_) => home.cluster.read(Work::measured_jobs).await,
                _ => Ok(Vec::new()),
            };
            let is_idle = jobs.as_ref().is_ok_and(Vec::is_empty);
            let has_new = jobs.iter().flatten().any(|(_, nodes)| nodes.is_none());
            if !is_idle && (has_new || due <= Instant::now()) {
                if let Err(error) = async { self.allow_nodes(jobs?).await }.await {
                    tracing::debug!(%error, "the cluster did not get the result of a boot check");
                }
                due = Instant::now() + RECHECK;
            }
            tokio::select! {
                true = leadership.changed() => due = Instant::now(),
                () = self.changed.notified() => due = Instant::now(),
                Ok(()) = admissions.changed() => {}
                () = sleep_until(due), if !is_idle => {}
            }
        }
    }

    /// The nonces are drawn after the jobs were read, so no job relies on a quote older than itself.
    async fn allow_nodes(
        &self,
        jobs: Vec<(JobId, Option<BTreeSet<PublicKey>>)>,
    ) -> Result<(), cluster::Error> {
        let results = self.check(None).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "a boot check cannot be recorded, so no node passes it");
            Vec::new()
        });
        let passed = results.iter().filter(|info| info.state == BootState::Verified);
        let nodes: BTreeSet<_> = passed.map(|info| info.node).collect();
        for (job, allowed) in jobs {
            if allowed.as_ref() != Some(&nodes) {
                self.context
                    .home
                    .cluster
                    .propose(Input::Boot { job, nodes: nodes.clone() })
                    .await?;
            }
        }
        Ok(())
    }
}
