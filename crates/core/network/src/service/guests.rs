//! Admits guests and disconnects idle ones.

use super::driver::Driver;
use crate::names::printable;
use concurrency::lock;
use identity::PublicKey;
use libp2p::{PeerId, identify, swarm::ConnectionId};
use std::time::{Duration, Instant};

impl Driver {
    /// Handles a peer that belongs to no polity. It may stay if there are not too many guests.
    pub(super) fn on_guest(
        &mut self,
        id: PeerId,
        peer: PublicKey,
        connection: ConnectionId,
        info: &identify::Info,
    ) {
        let config = &self.shared.config.guests;
        let full = self.links.guest_count() >= config.max as usize;
        let Some(link) = self.links.get(&id, connection) else { return };
        if link.guest.is_some() {
            return;
        }
        if full {
            tracing::debug!(%peer, "refused a guest, because there are too many");
            lock(&self.shared.refused).too_many += 1;
            self.swarm.close_connection(connection);
            return;
        }
        link.guest = Some(Instant::now());
        let max_streams = config.max_streams_per_guest;
        self.swarm.behaviour_mut().streams.mark_guest(&id, connection, max_streams);
        lock(&self.shared.guests).arrived(peer);
        let agent = printable(&info.agent_version);
        tracing::debug!(%peer, agent, "a guest is here");
        self.open_waiting(id);
        self.neighbours.review_soon();
    }

    /// Closes connections to guests that had no stream for a while.
    pub(super) fn close_idle_guests(&mut self, now: Instant) {
        let idle = Duration::from_millis(self.shared.config.guests.idle_ms);
        let streams = &self.swarm.behaviour().streams;
        let mut expired = Vec::new();
        for (_, link) in self.links.guests() {
            if !streams.is_idle(link.id) {
                link.guest = Some(now);
            } else if link.guest.is_some_and(|since| now.saturating_duration_since(since) >= idle) {
                expired.push(link.id);
            }
        }
        for connection in expired {
            self.swarm.close_connection(connection);
        }
    }
}

#[cfg(test)]
#[path = "tests/guests.rs"]
mod tests;
