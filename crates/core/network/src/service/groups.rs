//! Keeps some neighbours near this node, and one in each farther group.
//!
//! A peer can fake its distance and its location, so these take few places and add to the random
//! neighbours.

use super::driver::Driver;
use concurrency::lock;
use identity::PublicKey;
use protocol::Distance;
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    time::Instant,
};

#[derive(Clone, Copy)]
enum Group {
    Distance(Distance),
    Location(PublicKey),
}

impl Driver {
    /// The places for each group. Fewer than four neighbours leave no room beside the ring.
    fn group_places(&self) -> Vec<(Group, usize)> {
        let local = self.shared.config.neighbours / 4;
        let locations = self.linked_locations.iter().take(local).copied().map(Group::Location);
        let far = locations.chain([Distance::Remote, Distance::Regional].map(Group::Distance));
        let far = far.map(|group| (group, local.min(1)));
        far.chain([(Group::Distance(Distance::Local), local)]).collect()
    }

    fn is_in(&self, group: Group, peer: &PublicKey) -> bool {
        match group {
            Group::Distance(distance) => self.round_trips.distance(peer) == Some(distance),
            Group::Location(location) => self.locations.of(peer) == Some(location),
        }
    }

    fn neighbours_in(&self, group: Group) -> impl Iterator<Item = PublicKey> {
        self.neighbours.agreed.iter().copied().filter(move |peer| self.is_in(group, peer))
    }

    /// The neighbours that their groups cannot spare, and that no newcomer displaces.
    pub(super) fn group_neighbours(&self) -> BTreeSet<PublicKey> {
        let groups = self.group_places().into_iter();
        let scarce = groups.filter(|(group, places)| self.neighbours_in(*group).count() <= *places);
        scarce.flat_map(|(group, _)| self.neighbours_in(group)).collect()
    }

    /// Once in each interval, fills one free place, and dials a member to measure it.
    pub(super) fn review_groups(&mut self, now: Instant) {
        if now - self.groups_reviewed_at < self.shared.config.measure_interval() {
            return;
        }
        self.groups_reviewed_at = now;
        self.round_trips.forget_old(now);
        self.forget_locations_of_lost_members();
        if !lock(&self.shared.book).is_sparse() || !self.may_dial() {
            return;
        }
        self.linked_locations = self.locations.assigned_locations();
        let mut members = lock(&self.shared.book).promising_members();
        members.retain(|peer| {
            self.may_be_neighbour(peer)
                && !self.neighbours.wants(peer)
                && !lock(&self.shared.offences).is_banned(peer)
        });
        let random = RandomState::new();
        let any = |fits: &dyn Fn(&PublicKey) -> bool| {
            members.iter().copied().filter(fits).min_by_key(|peer| random.hash_one(peer))
        };
        let mut open = self.group_places();
        open.retain(|(group, places)| self.neighbours_in(*group).count() < *places);
        let fitting = open.iter().find_map(|(group, _)| any(&|peer| self.is_in(*group, peer)));
        let in_doubt = self.locations.members_to_remeasure();
        let doubted = any(&|peer| in_doubt.contains(peer));
        let unmeasured = any(&|peer| self.round_trips.of(peer).is_none());
        if let Some(peer) = fitting {
            self.ask(peer, now);
        }
        for peer in doubted.into_iter().chain(unmeasured) {
            self.dial(peer);
        }
    }
}

#[cfg(test)]
#[path = "tests/groups.rs"]
mod tests;
