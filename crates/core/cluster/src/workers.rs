//! The workers of a cluster: members that follow the log only while they need it.

use crate::{
    engine::{Command, Member, Membership, Payload, Tags},
    removed::Removed,
};
use identity::PublicKey;
use std::collections::BTreeMap;

/// Derived from the log alone. A worker is among the engine's learners only while it follows.
/// `None` until the first worker, after which older versions cannot read the log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Workers(pub(crate) Option<BTreeMap<PublicKey, Tags>>);

impl Workers {
    pub(crate) fn are_enabled(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn get(&self, node: &PublicKey) -> Option<&Tags> {
        self.0.as_ref()?.get(node)
    }

    pub(crate) fn has(&self, node: &PublicKey) -> bool {
        self.get(node).is_some()
    }

    /// Whether a node joined as a temporary one. Such a node may only read the log.
    pub(crate) fn is_temporary(&self, node: &PublicKey) -> bool {
        self.get(node).is_some_and(|tags| protocol::temporary_until(&tags.0).is_some())
    }

    pub(crate) fn count(&self) -> usize {
        self.0.as_ref().map_or(0, BTreeMap::len)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&PublicKey, &Tags)> {
        self.0.iter().flatten()
    }

    /// Applies an entry to the workers and the removed nodes. `members` are those before it.
    pub(crate) fn apply(&mut self, entry: &Payload, members: &Membership, removed: &mut Removed) {
        match entry {
            Payload::Membership(next) => removed.change(members, next, |node| self.has(node)),
            Payload::Normal(Command::Removed { node, removed: is_removed }) => {
                removed.set(*node, *is_removed);
                if *is_removed {
                    self.remove(node);
                }
            }
            Payload::Normal(Command::Worker { node, tags }) => {
                // As with any member, a removal that was cut short does not count.
                removed.set(*node, false);
                self.0.get_or_insert_default().insert(*node, tags.clone());
            }
            Payload::Normal(Command::Spare { node })
                if members.get_node(&Member(*node)).is_some() =>
            {
                self.remove(node);
            }
            Payload::Normal(_) | Payload::Blank => {}
        }
    }

    fn remove(&mut self, node: &PublicKey) {
        if let Some(all) = &mut self.0 {
            all.remove(node);
        }
    }
}
