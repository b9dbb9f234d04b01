//! The nodes that were removed from a cluster and may not join again until a member allows it.

use crate::engine::{Member, Membership};
use identity::PublicKey;
use serde::{Deserialize, Serialize};

/// Maximum number of nodes that are remembered; the earliest removal is forgotten first.
const MAX_REMOVED: usize = 1_024;

/// The set follows from the log alone, so that all members have the same one.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Removed(Vec<PublicKey>);

impl Removed {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has(&self, node: &PublicKey) -> bool {
        self.0.contains(node)
    }

    /// Bars a node from joining, or allows it again.
    pub(crate) fn set(&mut self, node: PublicKey, removed: bool) {
        self.0.retain(|other| *other != node);
        if removed {
            self.0.push(node);
            let surplus = self.0.len().saturating_sub(MAX_REMOVED);
            self.0.drain(..surplus);
        }
    }

    /// Updates the set when the members change. A worker that stops following stays a member.
    pub(crate) fn change(
        &mut self,
        from: &Membership,
        to: &Membership,
        is_worker: impl Fn(&PublicKey) -> bool,
    ) {
        self.0.retain(|node| to.get_node(&Member(*node)).is_none());
        for (member, _) in from.nodes() {
            if to.get_node(member).is_none() && !is_worker(&member.0) {
                self.set(member.0, true);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn key(n: u64) -> PublicKey {
        Member::from(n).0
    }

    fn members(all: &[u64]) -> Membership {
        let voters: BTreeSet<_> = all.iter().copied().map(Member::from).collect();
        Membership::new_with_defaults(vec![voters], [])
    }

    #[test]
    fn a_removed_member_stays_removed_until_it_is_allowed_again() {
        let mut removed = Removed::default();
        removed.change(&members(&[1, 2, 3]), &members(&[1, 3]), |_| false);
        assert_eq!([1, 2, 3].map(|n| removed.has(&key(n))), [false, true, false]);
        removed.set(key(2), false);
        assert!(removed.is_empty());
        removed.change(&members(&[1, 3]), &members(&[1]), |_| false);
        removed.change(&members(&[1]), &members(&[1, 3]), |_| false);
        assert!(removed.is_empty(), "a member is not removed");
    }

    #[test]
    fn the_earliest_removals_are_forgotten_first() {
        let mut removed = Removed::default();
        for n in 0..=MAX_REMOVED as u64 {
            removed.set(key(n), true);
        }
        assert_eq!(removed.0.len(), MAX_REMOVED);
        assert!(!removed.has(&key(0)) && removed.has(&key(1)));
    }
}
