//! A member without a leader asks the other members whether the cluster was recovered without it.

use crate::{Replicated, log_client::LogClient, role::Role, wire::MemberStream};
use identity::PublicKey;
use openraft::async_runtime::watch::WatchReceiver;
use protocol::port::Clock;
use std::sync::Arc;

/// Pause between two rounds.
const PAUSE_MS: u64 = 5_000;
/// Maximum number of members that one round asks; the next round asks other ones.
const MAX_ASKED: usize = 8;

/// Probes until a member has answered, and after that whenever there is no leader. A member that
/// restarts still believes in its old leader, so it must probe once in any case. The caller drops
/// this future when the cluster ends.
pub(crate) async fn run<M: Replicated>(log_client: LogClient<M>, clock: Arc<dyn Clock>) {
    let (mut offset, mut has_answered) = (0, false);
    // An election takes less time.
    let mut pause_ms = log_client.voter_policy.silence_ms;
    loop {
        clock.pause(pause_ms).await;
        if log_client.wire.superseded().is_some() {
            return;
        }
        pause_ms = PAUSE_MS;
        // A worker learns the same when it asks for the log.
        if log_client.is_worker() {
            continue;
        }
        if has_answered && *log_client.role.borrow() != Role::Follows(None) {
            continue;
        }
        for member in members_to_ask(&log_client, offset) {
            match MemberStream::open(&log_client.wire, member).await {
                Ok(_) => has_answered = true,
                Err(error) => {
                    tracing::debug!(member = %member.short(), %error, "a probe failed")
                }
            }
        }
        offset += MAX_ASKED;
    }
}

/// The members for the round that begins at `offset`.
fn members_to_ask<M: Replicated>(log_client: &LogClient<M>, offset: usize) -> Vec<PublicKey> {
    let metrics = log_client.engine.metrics().borrow_watched().clone();
    let nodes = metrics.membership_config.membership().nodes();
    let others: Vec<_> =
        nodes.map(|(member, _)| member.0).filter(|member| *member != log_client.wire.me).collect();
    let count = others.len();
    others.into_iter().cycle().skip(offset % count.max(1)).take(count.min(MAX_ASKED)).collect()
}
