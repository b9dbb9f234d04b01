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

    pub(super) fn of(&self, peer: &PublicKey) -> Option<PublicKey> {
        self.stated.get(peer).copied()
    }

    /// The members after which local peers name their location, although this node has not found
    /// them local. It may not have met them yet, or may have measured them under load.
    pub(super) fn in_doubt(&self) -> BTreeSet<PublicKey> {
        let named = self.local.iter().filter_map(|peer| self.of(peer));
        named.filter(|node| *node < self.own()).collect()
    }

    /// The other locations of several nodes to which this node keeps the link. The nodes of one
    /// location agree on that without a message, as far as they agree on who `is_alive`.
    pub(super) fn to_link(&self, is_alive: impl Fn(&PublicKey) -> bool) -> Vec<PublicKey> {
        let is_far = |node: &PublicKey| *node != self.me && !self.local.contains(node);
        let others = self.stated.iter().filter(|(peer, location)| {
            peer != location && is_far(peer) && is_far(location) && is_alive(peer)
        });
        let others: BTreeSet<_> = others.map(|(_, location)| *location).collect();
        let rank = |node: &PublicKey, to: &PublicKey| Digest::of("polity link", &[&node.0, &to.0]);
        let mates: Vec<_> = self.local.iter().filter(|peer| is_alive(peer)).collect();
        let is_mine = |to: &PublicKey| mates.iter().all(|it| rank(&self.me, to) < rank(it, to));
        let mut mine: Vec<_> = others.into_iter().filter(is_mine).collect();
        mine.sort_by_cached_key(|to| rank(&self.me, to));
        mine
    }
}

impl Driver {
    /// Sorts a member by its latest round trips.
    pub(super) fn locate(&mut self, peer: PublicKey) {
        match self.round_trips.is_local(&peer) {
            Some(true) => self.locations.local.insert(peer),
            Some(false) => self.locations.local.remove(&peer),
            None => return,
        };
        self.publish_own_location();
    }

    pub(super) fn on_location(&mut self, peer: PublicKey, location: PublicKey) {
        if self.shared.gate.admits(&peer) {
            self.locations.stated.insert(peer, location);
            lock(&self.shared.locations).insert(peer, location);
        }
    }

    pub(super) fn forget_locations_of_former_members(&mut self) {
        let is_member = |node: &PublicKey| self.shared.gate.admits(node);
        self.locations.local.retain(is_member);
        self.locations.stated.retain(|node, _| is_member(node));
        lock(&self.shared.locations).retain(|node, _| *node == self.shared.me || is_member(node));
        self.publish_own_location();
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
            let is_alive = |node: &PublicKey| *node != key(dead);
            let links = |me: &u8| *me != dead && view_of(*me).to_link(is_alive).contains(&key(to));
            (20..24).filter(links).collect()
        };
        for to in [10, 30] {
            let [first] = linking(to, 0)[..] else { panic!("not one link to {to}") };
            assert_eq!(linking(to, first).len(), 1);
        }
        assert!(linking(20, 0).is_empty() && linking(40, 0).is_empty());
    }

    #[test]
    fn a_node_doubts_the_member_after_which_its_local_peers_name_their_location() {
        let mut view = view_of(22);
        assert_eq!((view.own(), view.in_doubt()), (key(20), BTreeSet::new()));
        view.local.remove(&key(20));
        assert_eq!((view.own(), view.in_doubt()), (key(21), BTreeSet::from([key(20)])));
    }
}
