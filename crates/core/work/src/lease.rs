//! Leases: how long a replica may be silent.

use crate::{
    Config, JobRecord, Work,
    state::{NodeActivity, NodeClass, Replica, RuntimeStats},
};
use identity::PublicKey;
use protocol::{Job, Time};

/// The time between two reports about a node's replicas in the log: less than the shortest lease.
pub const REPORT_INTERVAL_MS: u64 = 3_000;
/// A replica may be silent for this multiple of the longest run time of its program, if that is
/// known.
const LONGEST_FACTOR: u64 = 4;
/// The same for the mean run time. The longer of the two times counts.
const MEAN_FACTOR: u64 = 20;

impl Work {
    /// How long a replica of this job may be silent on a node.
    pub(crate) fn lease_ms(&self, record: &JobRecord, node: &PublicKey) -> u64 {
        let class = self.workers.class_of(node);
        lease_ms(&self.config, &self.runtime_stats, &class, &record.order.payload)
    }
}

/// How long a replica of this job may be silent on a node of this class: its wall time plus a
/// margin, or less if the program is known to finish much sooner. Too short a lease only costs an
/// additional replica, because the home still accepts late answers.
pub(crate) fn lease_ms(
    config: &Config,
    runtime_stats: &RuntimeStats,
    class: &NodeClass,
    job: &Job,
) -> u64 {
    let max_ms = job.limits.bounded().wall_ms.saturating_add(config.lease_ms);
    let mean = runtime_stats.expected_ms(&job.program, class);
    let longest = runtime_stats.longest_ms(&job.program, class);
    let (Some(mean), Some(longest)) = (mean, longest) else { return max_ms };
    let expected_ms = mean.saturating_mul(MEAN_FACTOR).max(longest.saturating_mul(LONGEST_FACTOR));
    expected_ms.saturating_add(config.lease_ms).min(max_ms)
}

/// When the lease of a replica ends if its node sends nothing more.
pub(crate) fn lease_end(
    config: &Config,
    lease_ms: u64,
    replica: &Replica,
    activity: NodeActivity,
) -> Time {
    if replica.shown.is_some() {
        return replica.started.max(activity.connected_since).after_ms(config.reveal_ms);
    }
    // The node may first finish everything that it got earlier, but not without a limit.
    let latest = replica.heartbeat_deadline.unwrap_or_else(|| {
        let most = lease_ms.saturating_mul(u64::from(config.slots()) + 1);
        replica.started.after_ms(most)
    });
    let latest = activity.progress_due.map_or(latest, |due| due.min(latest));
    replica.started.max(activity.last_message).after_ms(lease_ms).min(latest)
}
