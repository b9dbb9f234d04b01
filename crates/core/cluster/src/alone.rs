//! The leader of a cluster of one has nobody to watch, so its regular checks wait for a second
//! member.

use crate::{Replicated, engine::Types, log_client::LogClient};
use openraft::{ServerState, async_runtime::watch::WatchReceiver, metrics::RaftServerMetrics};

/// Whether this node leads, no other node gets the log, and no change of members is in progress.
pub(crate) fn leads_alone(metrics: &RaftServerMetrics<Types>) -> bool {
    metrics.state == ServerState::Leader
        && metrics.membership_config.membership().nodes().count() == 1
        && metrics.membership_config.log_id() == metrics.committed_membership_config.log_id()
}

impl<M: Replicated> LogClient<M> {
    /// Also returns when the engine stops.
    pub(crate) async fn wait_while_alone(&self) {
        let mut metrics = self.engine.server_metrics();
        while leads_alone(&metrics.borrow_watched()) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}
