//! Sends the leader's heartbeats.
//!
//! Openraft has one setting for both the pause between two heartbeats and the time for which it
//! waits for an answer. If a majority takes longer, the leader accepts no input, and nobody replaces
//! it, because the heartbeats still arrive. So the engine gets the longest setting that it allows,
//! and this task asks for each heartbeat.

use crate::{Replicated, role::Engine};
use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use std::time::Duration;

/// Runs until the engine stops.
pub(crate) async fn run<M: Replicated>(engine: Engine<M>, pause: Duration) {
    let mut metrics = engine.server_metrics();
    loop {
        let is_needed = {
            let metrics = metrics.borrow_watched();
            let members = metrics.membership_config.membership().nodes().count();
            metrics.state == ServerState::Leader && members > 1
        };
        // Both errors mean that the engine has stopped, which the driver reports.
        if is_needed && engine.trigger().heartbeat().await.is_err() {
            return;
        }
        tokio::select! {
            biased;
            changed = metrics.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause), if is_needed => {}
        }
    }
}
