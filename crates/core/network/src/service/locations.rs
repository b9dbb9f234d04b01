//! Finds the nodes that are near each other, such as those of one city.
//!
//! A node names its location by the lowest key among itself and its local members, and tells its
//! peers. For each other location, one node of a location keeps a neighbour there.

use super::driver::Driver;
use crate::control::{MESH_WITH_LOCATIONS, Message};
use concurrency::lock;
use identity::{Digest, PublicKey};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Locations {
    me: PublicKey,
    /// The members that were local when they were last measured.
    local: BTreeSet<PublicKey>,
    /// The location that each member last stated.
    stated: BTreeMap<PublicKey, PublicKey>,
}

impl Locations {
    pub(super) fn new(me: PublicKey) -> Self {
        Self { me, local: BTreeSet::new(), stated: BTreeMap::new() }
    }

    fn own(&self) -> PublicKey {
        self.local.first().map_or(self.me, |lowest| self.me.min(*lowest))
    }

    /// The location of a peer. One that is not local cannot join this node's by naming it.
    pub(super) fn of(&self, peer: &PublicKey) -> Option<PublicKey> {
        let stated = *self.stated.get(peer)?;
        Some(if stated == self.own() && !self.local.contains(peer) { *peer } else { stated })
    }

    /// If a local peer names another location, one of the two nodes is wrong about the lower key. It
    /// may not have met that member, may have measured it under load, or may have missed its death.
    pub(super) fn members_to_remeasure(&self) -> BTreeSet<PublicKey> {
        let named = self.local.iter().filter_map(|peer| self.of(peer));
        named.filter(|node| *node != self.own()).map(|node| node.min(self.own())).collect()
    }

    /// The other locations in which this node must keep a neighbour. Locations of one node are left
    /// out. Local nodes reach the same assignment if they agree on which nodes are alive.
    pub(super) fn assigned_locations(&self) -> Vec<PublicKey> {
        let is_far = |node: &PublicKey| *node != self.me && !self.local.contains(node);
        let others =
            self.stated.iter().filter(|(peer, to)| peer != to && is_far(peer) && is_far(to));
        let others: BTreeSet<_> = others.map(|(_, location)| *location).collect();
        let rank = |node: &PublicKey, to: &PublicKey| Digest::of("polity link", &[&node.0, &to.0]);
        let is_mine =
            |to: &PublicKey| self.local.iter().all(|it| rank(&self.me, to) < rank(it, to));
        let mut mine: Vec<_> = others.into_iter().filter(is_mine).collect();
        mine.sort_by_cached_key(|to| rank(&self.me, to));
        mine
    }
}

impl Driver {
    /// Marks a member as local or not, from its latest round trips.
    pub(super) fn locate(&mut self, peer: PublicKey) {
        match self.round_trips.is_local(&peer) {
            Some(true) => self.locations.local.insert(peer),
            Some(false) => self.locations.local.remove(&peer),
            None => return,
        };
        self.publish_own_location();
        self.publish_location_of(peer);
    }

    pub(super) fn on_location(&mut self, peer: PublicKey, location: PublicKey) {
        if self.shared.gate.admits(&peer) {
            self.locations.stated.insert(peer, location);
            self.publish_location_of(peer);
        }
    }

    /// Forgets the nodes that have left the network, or cannot be dialled.
    pub(super) fn forget_locations_of_lost_members(&mut self) {
        let book = lock(&self.shared.book);
        let stays = |node: &PublicKey| self.shared.gate.admits(node) && !book.has_failed(node);
        self.locations.local.retain(stays);
        self.locations.stated.retain(|node, _| stays(node));
        lock(&self.shared.locations).retain(|node, _| *node == self.shared.me || stays(node));
        drop(book);
        self.publish_own_location();
    }

    fn publish_location_of(&self, peer: PublicKey) {
        lock(&self.shared.locations).extend(self.locations.of(&peer).map(|it| (peer, it)));
    }

    fn publish_own_location(&self) {
        let own = self.locations.own();
        if lock(&self.shared.locations).insert(self.shared.me, own) != Some(own) {
            self.contacts.keys().for_each(|peer| self.tell_location(peer));
        }
    }

    pub(super) fn tell_location(&self, peer: &PublicKey) {
        let protocol = self.shared.names.protocol(MESH_WITH_LOCATIONS);
        let can_read =
            lock(&self.shared.protocols).get(peer).is_some_and(|it| it.contains(&protocol));
        if can_read && self.shared.gate.admits(peer) {
            self.send(peer, Message::Location(self.locations.own()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> PublicKey {
        PublicKey([n; 32])
    }

    /// A node of three cities whose keys begin at 10, 20 and 30. The node 40 is alone.
    fn view_of(me: u8) -> Locations {
        let mut view = Locations::new(key(me));
        for peer in (10..14).chain(20..24).chain(30..34).chain([40]).filter(|peer| *peer != me) {
            view.stated.insert(key(peer), key(peer / 10 * 10));
            view.local.extend((peer / 10 == me / 10).then_some(key(peer)));
        }
        view
    }

    #[test]
    fn one_living_node_of_a_city_links_it_to_each_other_city() {
        let linking = |to: u8, dead: u8| -> Vec<u8> {
            let links = |me: &u8| {
                let mut view = view_of(*me);
                view.local.remove(&key(dead));
                *me != dead && view.assigned_locations().contains(&key(to))
            };
            (20..24).filter(links).collect()
        };
        for to in [10, 30] {
            let [first] = linking(to, 0)[..] else { panic!("not one link to {to}") };
            assert_eq!(linking(to, first).len(), 1);
        }
        assert!(linking(20, 0).is_empty() && linking(40, 0).is_empty());
    }

    #[test]
    fn both_sides_of_a_disagreement_measure_the_lower_key_again() {
        let mut view = view_of(22);
        assert_eq!(view.members_to_remeasure(), BTreeSet::new());
        view.stated.insert(key(23), key(21));
        assert_eq!(view.members_to_remeasure(), BTreeSet::from([key(20)]));
        view.local.remove(&key(20));
        assert_eq!((view.own(), view.members_to_remeasure()), (key(21), BTreeSet::from([key(20)])));
    }

    #[test]
    fn a_far_peer_cannot_claim_this_location() {
        let mut view = view_of(22);
        view.stated.insert(key(31), key(20));
        assert_eq!([21, 31].map(|peer| view.of(&key(peer))), [20, 31].map(|it| Some(key(it))));
    }
}
