//! Stops the flows of an owner that has revoked its keys, because a thief may have started them.
//!
//! A flow carries no signature. So each machine notes on its disk how many revocations it has acted
//! on, and signs no order for a flow before it has acted on all.

use crate::{Fault, Flows};
use api::ApiError;
use concurrency::blocking;
use data_dir::whole_file;
use node_core::errors::{internal, unavailable};
use std::{fs, io, time::Duration};
use work::{
    Work,
    flow::{Flow, FlowUpdate, ORDERS_PART, Problem, RunState},
};

/// The problem of a flow that was stopped here.
pub(crate) const STOPPED: &str = "the flow was stopped, because its owner's key was revoked";
/// The file in the data directory that has the count.
const COUNT_FILE: &str = "key-revocations";
const RETRY_PAUSE: Duration = Duration::from_secs(2);

impl Flows {
    /// Runs as long as the node does.
    pub(crate) async fn watch_keys(self) -> anyhow::Result<()> {
        let (mut head, mut handled) = (self.home().chain.head(), None);
        loop {
            let count = self.key_revocations();
            if count == handled {
                head.changed().await?;
            } else if let Err(error) = self.stop_revoked().await {
                tracing::warn!(%error, "the flows of a revoked key are not stopped yet");
                tokio::time::sleep(RETRY_PAUSE).await;
            } else {
                handled = count;
            }
        }
    }

    /// `None` while this node is not admitted.
    fn key_revocations(&self) -> Option<usize> {
        let ledger = self.home().chain.ledger();
        Some(ledger.key_revocations(&ledger.roster().node(&self.context.me())?.owner))
    }

    /// Acts on the revocations that are new to this machine.
    pub(crate) async fn stop_revoked(&self) -> Result<(), ApiError> {
        let _permit = self.stopping.acquire().await.map_err(internal)?;
        let Some(count) = self.key_revocations() else { return Ok(()) };
        let path = self.context.data.root().join(COUNT_FILE);
        let failed = |error: io::Error| internal(format!("{}: {error}", path.display()));
        match fs::read_to_string(&path) {
            Ok(text) if text.trim().parse().is_ok_and(|seen: usize| seen >= count) => return Ok(()),
            Ok(_) if count > 0 => self.stop_suspects().await?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            // A new machine begins with the present count.
            _ => {}
        }
        let target = path.clone();
        let write = move || whole_file::replace(&target, format!("{count}\n").as_bytes(), 0o644);
        blocking(write).await.map_err(internal)?.map_err(failed)
    }

    async fn stop_suspects(&self) -> Result<(), ApiError> {
        let (me, cluster) = (self.context.me(), &self.home().cluster);
        let has_key = !matches!(self.context.data.owner_key(), Ok(None));
        if !has_key && cluster.is_detached() {
            return Ok(());
        }
        let ledger = self.home().chain.ledger();
        // This machine may be late, and the owner may have resumed a flow on another one.
        let is_resumed = |flow: &Flow, work: &Work| {
            let mut jobs = flow.orders.iter().filter_map(|order| work.job(&order.job));
            jobs.any(|job| ledger.check_signer(&job.order().by, job.order().payload.issued).is_ok())
        };
        let suspects = |work: &Work| -> Vec<_> {
            let is_suspect = |flow: &Flow| {
                flow.state != RunState::Stopped && !flow.is_finished() && !is_resumed(flow, work)
            };
            let flows = work.flows().filter(|(_, flow)| is_suspect(flow));
            flows.map(|(name, flow)| (name.clone(), flow.id, flow.machine)).collect()
        };
        for (name, id, machine) in cluster.read(suspects).await.map_err(unavailable)? {
            // Other machines neither sign nor run anything for the flow.
            if has_key || machine == me || cluster.leader() == Some(me) {
                match self.stop_flow(&name, id).await {
                    Ok(()) | Err(Fault::Outdated) => {}
                    Err(fault) => return Err(fault.into()),
                }
            }
        }
        Ok(())
    }

    async fn stop_flow(&self, name: &str, id: u64) -> Result<(), Fault> {
        let flow = self.handle(name, id);
        flow.update(FlowUpdate::SetState(RunState::Stopped)).await?;
        let next = format!("if it is yours, let it go on with: polity stream resume {name}");
        let problem = Problem { is_permanent: true, message: STOPPED.into(), next: Some(next) };
        flow.report(ORDERS_PART, Some(problem)).await
    }
}
