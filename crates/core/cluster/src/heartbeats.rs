//! Sends the leader's heartbeats.
//!
//! Openraft uses one setting as both the pause between heartbeats and the timeout for their
//! answers. If a majority answers after that timeout, the leader accepts no input. The followers
//! still receive heartbeats, so they elect no other leader. `Config::engine` therefore sets the
//! longest timeout that Openraft allows, and this task triggers each heartbeat.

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
