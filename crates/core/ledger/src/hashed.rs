//! A copy-on-write value with a cached digest, which is computed once after each change.

use identity::Digest;
use protocol::Roster;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    ops::{Deref, DerefMut},
    sync::{Arc, OnceLock},
};

/// A value with a digest that goes into the state root.
pub(crate) trait Rooted {
    /// A digest of the whole value.
    fn root(&self) -> Digest;
}

/// A value that copies of the state share until one of them changes it, with its cached digest.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hashed<T> {
    value: Arc<T>,
    root: OnceLock<Digest>,
}

impl<T: Rooted> Hashed<T> {
    /// The digest of the value, which is computed again only after a change.
    pub(crate) fn root(&self) -> Digest {
        *self.root.get_or_init(|| self.value.root())
    }
}

impl<T> Hashed<T> {
    /// The shared value.
    pub(crate) fn shared(&self) -> &Arc<T> {
        &self.value
    }
}

impl<T> From<T> for Hashed<T> {
    fn from(value: T) -> Self {
        Self { value: Arc::new(value), root: OnceLock::new() }
    }
}

impl Rooted for Roster {
    fn root(&self) -> Digest {
        Roster::root(self)
    }
}

impl<T> Deref for Hashed<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Clone> DerefMut for Hashed<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.root = OnceLock::new();
        Arc::make_mut(&mut self.value)
    }
}

impl<T: PartialEq> PartialEq for Hashed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Eq> Eq for Hashed<T> {}

impl<T: Serialize> Serialize for Hashed<T> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(s)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Hashed<T> {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        T::deserialize(d).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Rooted for u64 {
        fn root(&self) -> Digest {
            Digest::of("test", &[&self.to_be_bytes()])
        }
    }

    #[test]
    fn a_change_updates_the_root_and_leaves_copies_unchanged() {
        let mut part = Hashed::<u64>::default();
        let (copy, before) = (part.clone(), part.root());
        *part = 5;
        assert_ne!(part.root(), before);
        assert_eq!(part.root(), 5_u64.root());
        assert_eq!((*copy, copy.root()), (0, before));
        *part = 0;
        assert_eq!((part.root(), part), (before, copy));
    }
}
