//! Keeps the directory equal to those of the neighbours, and applies its changes.

use super::driver::Driver;
use crate::{
    address::{is_loopback, peer_id, plausible_addresses},
    control::{MAX_RECORDS, Message},
    directory::Record,
};
use concurrency::lock;
use identity::PublicKey;
use libp2p::Multiaddr;
use protocol::port::Offence;
use std::time::{Duration, Instant};

/// How often this node compares its directory with that of one neighbour, to repair any loss.
const COMPARE_PAUSE: Duration = Duration::from_secs(15);
/// The pause while this node has no work. A summary has 1 KiB.
const RESTING_COMPARE_PAUSE: Duration = Duration::from_secs(120);

impl Driver {
    /// Brings the record of this node up to date.
    pub(super) fn announce_addresses(&mut self) {
        let listening = self.channels.listening.borrow().clone();
        // On other machines a loopback address leads to the wrong node.
        let is_local = listening.addresses.iter().all(is_loopback);
        let announced = self.shared.config.announce.iter().filter_map(|text| text.parse().ok());
        let all = announced.chain(listening.external).chain(listening.addresses);
        let at = plausible_addresses(all, is_local);
        self.directory.announce(at.iter().map(Multiaddr::to_string).collect());
        self.neighbours.review_soon();
    }

    /// Passes new records on to the neighbours.
    pub(super) fn spread_records(&mut self, now: Instant) {
        let changes = self.directory.take_changes();
        if changes.is_empty() && now < self.compare_at {
            return;
        }
        let neighbours = self.neighbours.all();
        for peer in &neighbours {
            let lacked = changes.iter().filter(|(_, holders)| !holders.contains(peer));
            self.send_records(peer, &lacked.map(|(record, _)| record.clone()).collect::<Vec<_>>());
        }
        if now >= self.compare_at {
            let pause = if self.activity.is_busy() { COMPARE_PAUSE } else { RESTING_COMPARE_PAUSE };
            self.compare_at = now + pause;
            let next = neighbours.iter().find(|peer| Some(**peer) > self.compared);
            self.compared = next.or(neighbours.first()).copied();
            if let Some(peer) = &self.compared {
                self.send(peer, Message::Summary(self.directory.summary()));
            }
        }
    }

    fn send_records(&self, peer: &PublicKey, records: &[Record]) {
        for part in records.chunks(MAX_RECORDS) {
            self.send(peer, Message::Records(part.to_vec()));
        }
    }

    pub(super) fn on_summary(&mut self, peer: PublicKey, summary: &[u8]) {
        let now = Instant::now();
        if let Some(contact) = self.contacts.get_mut(&peer)
            && contact.summaries.ready() <= now
        {
            contact.summaries.take(now);
            let records = match self.shared.gate.admits(&peer) {
                true => self.directory.missing_from(summary),
                false => self.directory.missing_from_stranger(summary, now),
            };
            self.send_records(&peer, &records);
        }
    }

    pub(super) fn on_records(&mut self, sender: PublicKey, records: &[Record]) {
        if records.len() > MAX_RECORDS {
            return self.shared.penalise(sender, Offence::Oversized);
        }
        let now = Instant::now();
        for record in records {
            match self.directory.add(record, sender, |node| self.shared.gate.admits(node), now) {
                Ok(true) => self.apply_record(record, now),
                Ok(false) => {}
                Err(offence) => return self.shared.penalise(sender, offence),
            }
        }
    }

    /// Handles the news that a member has started or moved.
    pub(super) fn apply_record(&mut self, record: &Record, now: Instant) {
        let peer = record.by;
        let at = record.payload.at.iter().filter_map(|text| text.parse().ok());
        let at = plausible_addresses(at, self.links.has_met_loopback());
        lock(&self.shared.book).set_signed(peer, at, now);
        lock(&self.shared.outages).end(&peer);
        if let Some(contact) = self.contacts.get_mut(&peer)
            && contact.run.is_some_and(|run| run < record.payload.run)
        {
            tracing::debug!(%peer, "a connection leads to an earlier run of its peer");
            contact.is_closing = true;
            self.disconnect(peer_id(&peer));
        }
        self.resume_dial(peer);
        self.neighbours.review_soon();
    }
}
