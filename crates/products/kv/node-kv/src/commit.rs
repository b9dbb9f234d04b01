//! Commits in two phases: the cluster prepares, a block decides, and the cluster finishes.
//!
//! The node that takes the request drives a commit. The leader drives every commit that stays
//! prepared, so none depends on that node.

use crate::{
    Kv, QUORUM_TIMEOUT, decision,
    errors::outcome_unknown,
    ledger_txs::{WRITE_TIMEOUT, outcome_of},
    random_id,
};
use api::ApiError;
use cluster::Leading;
use futures::future::{join_all, pending};
use identity::Digest;
use ledger::{Ledger, WriteStatus};
use protocol::{
    Height,
    kv::{Applied, KvTx, Operation, Rejection},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};
use work::kv::{Decision, Step};

/// A commit counts its expiry from a block that is at most this far from this node's clock. Otherwise
/// it first asks for a block, so that it holds no keys on a ledger that has stalled before.
const RECENT_MS: u64 = 5_000;
/// Pause between the leader's checks of prepared commits and leases.
const LEADER_PAUSE: Duration = Duration::from_millis(500);
/// How long the leader leaves the submission of a commit to the node that began it.
const GRACE_MS: u64 = 1_000;

/// What a write has done in each place.
#[derive(Default)]
pub(crate) struct Written {
    /// Also `None` if the cluster has yet to confirm its part of a commit.
    pub(crate) cluster: Option<Applied>,
    pub(crate) ledger: Option<Applied>,
    pub(crate) height: Option<Height>,
}

impl Kv {
    /// Applies one operation in the cluster and another on the ledger, or neither.
    pub(crate) async fn commit(
        &self,
        routes: u64,
        in_cluster: Operation,
        on_ledger: Operation,
    ) -> Result<Result<Written, Rejection>, ApiError> {
        let (owner, id, recent) = (self.owner()?, random_id()?, self.recent_ledger().await?);
        let write =
            self.cluster_table(|it| decision::ledger_part(&recent, it, &owner, id, on_ledger));
        let ledger = Box::new(write.clone());
        let prepare = Step::Prepare { routes, operation: in_cluster, ledger };
        let sums = match self.propose(prepare).await? {
            Ok(prepared) => prepared.sums,
            Err(rejection) => return Ok(Err(rejection)),
        };
        // The cluster has completed the write. If the leader has finished the commit already, the
        // ledger takes no write with its id any more.
        let logged = self.cluster_table(|it| it.prepared().get(&id).map(|it| it.ledger.clone()));
        let write = logged.unwrap_or(write);
        let status = self.submit_write(&write, WRITE_TIMEOUT).await;
        let status = status.map_err(|error| outcome_unknown(&error.message))?;
        if status == WriteStatus::Open {
            let cause = "the commit holds its keys until a block decides it, and none has come";
            return Err(outcome_unknown(cause).next("see why with: polity kv explain"));
        }
        let decided = decision::decide(&self.home().chain.ledger(), &owner, &write);
        let finished = match decided {
            Some(decision) => self.finish(id, decision).await,
            None => None,
        };
        let cluster = finished.map(|applied| Applied { sums, ..applied });
        let (outcome, height) = outcome_of(status)?;
        Ok(outcome.map(|applied| Written { cluster, ledger: Some(applied), height: Some(height) }))
    }

    async fn recent_ledger(&self) -> Result<Arc<Ledger>, ApiError> {
        let ledger = self.home().chain.ledger();
        if ledger.tip().time.0.abs_diff(self.home().clock.now().0) <= RECENT_MS {
            return Ok(ledger);
        }
        self.fresh_ledger().await
    }

    /// The cluster's part of the write, if it confirms that it has applied the commit.
    async fn finish(&self, id: Digest, decision: Decision) -> Option<Applied> {
        match self.propose(Step::Finish { id, decision }).await {
            Ok(outcome) => outcome.ok(),
            Err(error) => {
                tracing::info!(%error, commit = %id, "the next leader finishes a decided commit");
                None
            }
        }
    }

    pub(crate) fn cluster_has_holds(&self) -> bool {
        self.cluster_table(|it| !it.prepared().is_empty() || !it.view().state.locks.is_empty())
    }

    /// Finishes commits and ends leases while this node leads.
    pub(crate) async fn end_holds_regularly(self: Arc<Self>) -> anyhow::Result<()> {
        let cluster = &self.home().cluster;
        let (mut applied, mut leadership) = (cluster.watch_applied(), cluster.watch_leadership());
        loop {
            applied.mark_unchanged();
            if matches!(leadership.now(), Leading::Yes(_)) && self.cluster_has_holds() {
                self.end_leases().await;
                self.drive_commits().await;
            } else {
                let is_running = tokio::select! {
                    changed = applied.changed() => changed.is_ok(),
                    is_running = leadership.changed() => is_running,
                };
                if !is_running {
                    return pending().await;
                }
            }
            sleep(LEADER_PAUSE).await;
        }
    }

    /// The clock only says when to propose. The time of the entry decides which leases have ended.
    async fn end_leases(&self) {
        let now = self.home().clock.now();
        let is_due =
            self.cluster_table(|it| it.view().state.locks.values().any(|it| it.expires <= now));
        if is_due && let Err(error) = self.propose(Step::EndLeases).await {
            tracing::debug!(%error, "the next leader drops the locks whose leases have ended");
        }
    }

    async fn drive_commits(&self) {
        // A node outside the roster cannot tell whose commits these are, and will not lead for long.
        let Ok(owner) = self.owner() else { return };
        let (ledger, me) = (self.home().chain.ledger(), self.context.me());
        let now = self.home().clock.now();
        let prepared: Vec<_> = self.cluster_table(|table| {
            table.prepared().values().map(|it| (it.since, it.ledger.clone())).collect()
        });
        let (mut finishing, mut submitting, mut has_refresh) = (Vec::new(), Vec::new(), false);
        for (since, write) in prepared {
            if let Some(decision) = decision::decide(&ledger, &owner, &write) {
                if decision::may_be_dropped(&ledger, &owner, &write) {
                    tracing::warn!(
                        commit = %write.id,
                        ledger_keys = ?write.operation.keys(),
                        "aborts an old commit; if this cluster was restored from a backup, the \
                         ledger may have applied its part, so check these keys"
                    );
                }
                finishing.push(self.finish(write.id, decision));
            } else if now.0.abs_diff(since.0) >= GRACE_MS {
                let tx = decision::next_tx(&ledger, &me, &write, now);
                // One block serves all commits that have expired.
                if !matches!(tx, KvTx::Refresh(_)) || !std::mem::replace(&mut has_refresh, true) {
                    submitting.push(self.submit(tx));
                }
            }
        }
        join_all(finishing).await;
        if timeout(QUORUM_TIMEOUT, join_all(submitting)).await.is_err() {
            tracing::debug!("prepared commits wait for a validator");
        }
    }
}
