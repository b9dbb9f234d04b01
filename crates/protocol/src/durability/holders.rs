//! Chooses the nodes that hold shards, and computes how many of them may be lost.

use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap, fmt};

/// A node that could hold shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub node: PublicKey,
    /// Its owner, or the owner that vouches for its owner: either could take the node away.
    pub owner: PublicKey,
    /// The space that it still lends.
    pub free_bytes: u64,
    /// Whether it can be reached, as far as is known.
    pub is_connected: bool,
}

/// How many owners, or how many nodes, may be lost at the same time while the whole object stays
/// readable. It holds for whichever of them are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tolerance {
    /// Owners with all their nodes.
    pub owners: u16,
    pub nodes: u16,
}

impl Tolerance {
    /// The tolerance of a group whose shards are on `holders` (node and owner of each), if any
    /// `need` shards restore the group. `None` if there are fewer shards than that.
    pub fn of(holders: &[(PublicKey, PublicKey)], need: usize) -> Option<Self> {
        let spare = holders.len().checked_sub(need)?;
        let worst = |key: fn(&(PublicKey, PublicKey)) -> PublicKey| {
            let mut shares: BTreeMap<PublicKey, usize> = BTreeMap::new();
            holders.iter().for_each(|holder| *shares.entry(key(holder)).or_default() += 1);
            let mut shares: Vec<usize> = shares.into_values().collect();
            shares.sort_unstable_by_key(|share| Reverse(*share));
            let mut lost = 0;
            let fits = |share: &&usize| {
                lost += **share;
                lost <= spare
            };
            u16::try_from(shares.iter().take_while(fits).count()).unwrap_or(u16::MAX)
        };
        Some(Self { owners: worst(|(_, owner)| *owner), nodes: worst(|(node, _)| *node) })
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = |count: u16| if count == 1 { "" } else { "s" };
        let Self { owners, nodes } = *self;
        if nodes == 0 {
            return f.write_str("no node may be lost: there are too few to spread it over");
        }
        if owners == 0 {
            let s = s(nodes);
            return write!(f, "any {nodes} node{s} may be lost, and no owner with all its nodes");
        }
        write!(f, "any {nodes} node{} or {owners} owner{} may be lost", s(nodes), s(owners))
    }
}

/// Assigns a connected node with room for `slot_bytes` to every empty slot: a node of the owner
/// with the fewest slots, among these the node with the fewest slots, and among these the one with
/// the most room. So slots go to different owners while there are enough, then to different nodes,
/// and only then does one node hold more slots than others. `None` if no node has room.
///
/// A node that is in a slot already, but is not among the candidates, counts as an owner of its
/// own.
pub fn fill_slots(
    slots: &[Option<PublicKey>],
    candidates: &[Candidate],
    slot_bytes: u64,
) -> Option<Vec<PublicKey>> {
    let owner_of = |node: &PublicKey| {
        candidates
            .iter()
            .find(|candidate| candidate.node == *node)
            .map_or(*node, |candidate| candidate.owner)
    };
    let mut by_node: BTreeMap<PublicKey, usize> = BTreeMap::new();
    let mut by_owner: BTreeMap<PublicKey, usize> = BTreeMap::new();
    for node in slots.iter().flatten() {
        *by_node.entry(*node).or_default() += 1;
        *by_owner.entry(owner_of(node)).or_default() += 1;
    }
    let mut room: Vec<Candidate> =
        candidates.iter().filter(|candidate| candidate.is_connected).copied().collect();
    let mut filled = Vec::with_capacity(slots.len());
    for slot in slots {
        if let Some(node) = slot {
            filled.push(*node);
            continue;
        }
        let best = room
            .iter_mut()
            .filter(|candidate| candidate.free_bytes >= slot_bytes)
            .min_by_key(|candidate| {
                let uses = (
                    by_owner.get(&candidate.owner).copied(),
                    by_node.get(&candidate.node).copied(),
                );
                (uses, Reverse(candidate.free_bytes), candidate.node)
            })?;
        best.free_bytes -= slot_bytes;
        *by_node.entry(best.node).or_default() += 1;
        *by_owner.entry(best.owner).or_default() += 1;
        filled.push(best.node);
    }
    Some(filled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn key(seed: u8) -> PublicKey {
        PublicKey([seed; 32])
    }

    fn candidate(node: u8, owner: u8) -> Candidate {
        Candidate { node: key(node), owner: key(owner), free_bytes: 100, is_connected: true }
    }

    fn tolerance(filled: &[PublicKey], candidates: &[Candidate], need: usize) -> Tolerance {
        let owner = |node| {
            candidates.iter().find(|candidate| candidate.node == node).expect("chosen").owner
        };
        let holders: Vec<_> = filled.iter().map(|node| (*node, owner(*node))).collect();
        Tolerance::of(&holders, need).expect("enough")
    }

    #[test]
    fn owners_differ_as_long_as_there_are_enough() {
        let candidates: Vec<_> = (0..12).map(|node| candidate(node, 100 + node / 2)).collect();
        let filled = fill_slots(&[None; 6], &candidates, 10).expect("room");
        let owners: BTreeSet<_> = filled.iter().map(|node| node.0[0] / 2).collect();
        assert_eq!(owners.len(), 6);
        let found = tolerance(&filled, &candidates, 4);
        assert_eq!(found, Tolerance { owners: 2, nodes: 2 });
        assert_eq!(found.to_string(), "any 2 nodes or 2 owners may be lost");
    }

    #[test]
    fn then_nodes_differ_and_the_tolerance_counts_all_nodes_of_an_owner() {
        let candidates: Vec<_> = (0..6).map(|node| candidate(node, 100 + node % 3)).collect();
        let filled = fill_slots(&[None; 6], &candidates, 10).expect("room");
        assert_eq!(filled.iter().collect::<BTreeSet<_>>().len(), 6);
        assert_eq!(tolerance(&filled, &candidates, 4), Tolerance { owners: 1, nodes: 2 });
        let found = tolerance(&filled, &candidates, 5);
        assert_eq!(found, Tolerance { owners: 0, nodes: 1 });
        assert_eq!(found.to_string(), "any 1 node may be lost, and no owner with all its nodes");
        let none = Tolerance { owners: 0, nodes: 0 };
        assert_eq!(none.to_string(), "no node may be lost: there are too few to spread it over");
    }

    #[test]
    fn then_nodes_repeat_and_the_tolerance_assumes_the_worst_loss() {
        let candidates: Vec<_> = (0..4).map(|node| candidate(node, node)).collect();
        let filled = fill_slots(&[None; 6], &candidates, 10).expect("room");
        assert_eq!(tolerance(&filled, &candidates, 4), Tolerance { owners: 1, nodes: 1 });
    }

    #[test]
    fn filled_slots_stay_and_count() {
        let candidates: Vec<_> = (0..4).map(|node| candidate(node, 100 + node / 2)).collect();
        let slots = [Some(key(0)), None, Some(key(77))];
        let filled = fill_slots(&slots, &candidates, 10).expect("room");
        assert_eq!((filled[0], filled[2]), (key(0), key(77)));
        assert!([key(2), key(3)].contains(&filled[1]), "of the other owner");
    }

    #[test]
    fn nodes_without_room_or_connection_are_left_out() {
        let mut candidates: Vec<_> = (0..3).map(|node| candidate(node, node)).collect();
        candidates[0].free_bytes = 5;
        candidates[1].is_connected = false;
        assert_eq!(fill_slots(&[None; 2], &candidates, 10), Some(vec![key(2); 2]));
        assert_eq!(fill_slots(&[None; 2], &candidates, 60), None);
    }

    #[test]
    fn fewer_shards_than_needed_have_no_tolerance() {
        assert_eq!(Tolerance::of(&[(key(1), key(1))], 2), None);
        let two = [(key(1), key(1)), (key(2), key(2))];
        assert_eq!(Tolerance::of(&two, 2), Some(Tolerance { owners: 0, nodes: 0 }));
    }
}
