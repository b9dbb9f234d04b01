//! A map from digests to values that expire, for the parts of the state that grow with use. Copies
//! share everything that did not change, the root is computed only for changed parts, and expired
//! entries are found without visiting the others.
//!
//! The map is a radix tree with sixteen children for each branch. There is a branch only where two
//! keys differ, so the keys alone determine the shape: equal maps have equal roots, in whatever
//! order their entries were added.

use identity::{Digest, canonical};
use protocol::{
    Time,
    proofs::{
        TriePath,
        state_hash::{self, CHILDREN, child_index},
    },
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::{Arc, OnceLock};

/// A value that expires.
pub(crate) trait Expires: Clone + Serialize {
    /// When the value expires.
    fn expires(&self) -> Time;

    /// The bytes that stand for the value in the root.
    fn hashed_bytes(&self) -> Vec<u8> {
        canonical::encode(self)
    }
}

impl Expires for Time {
    fn expires(&self) -> Time {
        *self
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Trie<V> {
    root_node: Option<Node<V>>,
}

#[derive(Clone, Debug)]
enum Node<V> {
    Leaf(Arc<Leaf<V>>),
    Branch(Arc<Branch<V>>),
}

#[derive(Clone, Debug)]
struct Leaf<V> {
    key: Digest,
    value: V,
    root: OnceLock<Digest>,
}

#[derive(Clone, Debug)]
struct Branch<V> {
    children: [Option<Node<V>>; CHILDREN],
    /// The earliest expiry of all entries below.
    expires: Time,
    root: OnceLock<Digest>,
}

impl<V> Default for Trie<V> {
    fn default() -> Self {
        Self { root_node: None }
    }
}

impl<V: Expires> Trie<V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.root_node.is_none()
    }

    /// The value of a key.
    pub(crate) fn get(&self, key: &Digest) -> Option<&V> {
        let mut node = self.root_node.as_ref()?;
        for depth in 0.. {
            match node {
                Node::Leaf(leaf) => return (leaf.key == *key).then_some(&leaf.value),
                Node::Branch(branch) => node = branch.children[child_index(key, depth)].as_ref()?,
            }
        }
        None
    }

    /// The path that shows the value of a key, or its absence.
    pub(crate) fn path_to(&self, key: &Digest) -> TriePath {
        let (mut path, mut node) = (TriePath::default(), self.root_node.as_ref());
        while let Some(Node::Branch(branch)) = node {
            let index = child_index(key, path.branches.len());
            let mut roots = branch.roots();
            roots[index] = None;
            path.branches.push(roots);
            node = branch.children[index].as_ref();
        }
        if let Some(Node::Leaf(leaf)) = node
            && leaf.key != *key
        {
            path.neighbour = Some((leaf.key, leaf.value.hashed_bytes().into()));
        }
        path
    }

    /// Inserts or replaces the value of a key.
    pub(crate) fn insert(&mut self, key: Digest, value: V) {
        let leaf = Leaf { key, value, root: OnceLock::new() };
        match &mut self.root_node {
            Some(root_node) => root_node.insert(leaf, 0),
            None => self.root_node = Some(Node::Leaf(Arc::new(leaf))),
        }
    }

    /// Changes the value of a key, if there is one.
    pub(crate) fn update<R>(
        &mut self,
        key: &Digest,
        change: impl FnOnce(&mut V) -> R,
    ) -> Option<R> {
        // A missing key must not cause copies of the nodes on its path.
        self.get(key)?;
        self.root_node.as_mut().map(|root_node| root_node.update(key, 0, change))
    }

    pub(crate) fn remove(&mut self, key: &Digest) {
        if self.get(key).is_some() {
            self.root_node =
                self.root_node.as_ref().and_then(|root_node| root_node.without(key, 0));
        }
    }

    /// Drops all entries that expired before `time`.
    pub(crate) fn prune(&mut self, time: Time) {
        if self.root_node.as_ref().is_some_and(|root_node| root_node.expires() < time) {
            self.root_node = self.root_node.as_ref().and_then(|root_node| root_node.prune(time));
        }
    }

    /// All entries, sorted by key.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Digest, &V)> {
        let mut open: Vec<&Node<V>> = self.root_node.iter().collect();
        std::iter::from_fn(move || {
            loop {
                match open.pop()? {
                    Node::Leaf(leaf) => return Some((&leaf.key, &leaf.value)),
                    Node::Branch(branch) => open.extend(branch.children.iter().rev().flatten()),
                }
            }
        })
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        self.root_node.as_ref().map_or_else(state_hash::empty_trie, Node::root)
    }
}

impl<V: Expires> Node<V> {
    fn expires(&self) -> Time {
        match self {
            Self::Leaf(leaf) => leaf.value.expires(),
            Self::Branch(branch) => branch.expires,
        }
    }

    /// The node for these children: none, the only leaf itself, or a branch.
    fn of(children: [Option<Self>; CHILDREN]) -> Option<Self> {
        let mut present = children.iter().flatten();
        match (present.next(), present.next()) {
            (None, _) => None,
            (Some(leaf @ Self::Leaf(_)), None) => Some(leaf.clone()),
            _ => Some(Self::Branch(Arc::new(Branch::of(children)))),
        }
    }

    fn insert(&mut self, new: Leaf<V>, depth: usize) {
        match self {
            Self::Leaf(leaf) if leaf.key == new.key => *leaf = Arc::new(new),
            Self::Leaf(leaf) => {
                let mut children = [const { None }; CHILDREN];
                children[child_index(&leaf.key, depth)] = Some(Self::Leaf(leaf.clone()));
                let mut branch = Branch::of(children);
                branch.insert(new, depth);
                *self = Self::Branch(Arc::new(branch));
            }
            Self::Branch(branch) => Arc::make_mut(branch).insert(new, depth),
        }
    }

    /// Changes the value of a key that is below this node.
    fn update<R>(&mut self, key: &Digest, depth: usize, change: impl FnOnce(&mut V) -> R) -> R {
        match self {
            Self::Leaf(leaf) => {
                let leaf = Arc::make_mut(leaf);
                leaf.root = OnceLock::new();
                change(&mut leaf.value)
            }
            Self::Branch(branch) => {
                let branch = Arc::make_mut(branch);
                let child = branch.children[child_index(key, depth)].as_mut();
                let changed = child.expect("the caller has checked that the key is below").update(
                    key,
                    depth + 1,
                    change,
                );
                branch.refresh();
                changed
            }
        }
    }

    /// This node without a key that is below it.
    fn without(&self, key: &Digest, depth: usize) -> Option<Self> {
        let Self::Branch(branch) = self else { return None };
        let mut children = branch.children.clone();
        let child = &mut children[child_index(key, depth)];
        *child = child.as_ref().and_then(|child| child.without(key, depth + 1));
        Self::of(children)
    }

    /// This node without entries that expired before `time`.
    fn prune(&self, time: Time) -> Option<Self> {
        match self {
            _ if self.expires() >= time => Some(self.clone()),
            Self::Leaf(_) => None,
            Self::Branch(branch) => {
                let left = |child: &Option<Self>| child.as_ref().and_then(|c| c.prune(time));
                Self::of(branch.children.each_ref().map(left))
            }
        }
    }

    fn root(&self) -> Digest {
        match self {
            Self::Leaf(leaf) => {
                *leaf.root.get_or_init(|| state_hash::leaf(&leaf.key, &leaf.value.hashed_bytes()))
            }
            Self::Branch(branch) => {
                *branch.root.get_or_init(|| state_hash::branch(&branch.roots()))
            }
        }
    }
}

impl<V: Expires> Branch<V> {
    fn of(children: [Option<Node<V>>; CHILDREN]) -> Self {
        let mut branch = Self { children, expires: Time(u64::MAX), root: OnceLock::new() };
        branch.refresh();
        branch
    }

    fn insert(&mut self, new: Leaf<V>, depth: usize) {
        let expires = new.value.expires();
        match &mut self.children[child_index(&new.key, depth)] {
            Some(child) => {
                let before = child.expires();
                child.insert(new, depth + 1);
                // Only an entry that replaces the earliest one needs a look at the other children.
                if before == self.expires && child.expires() > before {
                    return self.refresh();
                }
            }
            free => *free = Some(Node::Leaf(Arc::new(new))),
        }
        (self.root, self.expires) = (OnceLock::new(), self.expires.min(expires));
    }

    /// Updates the cached root and expiry after a change below.
    fn refresh(&mut self) {
        self.root = OnceLock::new();
        let below = self.children.iter().flatten().map(Node::expires).min();
        self.expires = below.unwrap_or(Time(u64::MAX));
    }

    fn roots(&self) -> [Option<Digest>; CHILDREN] {
        self.children.each_ref().map(|child| child.as_ref().map(Node::root))
    }
}

impl<V: Expires + PartialEq> PartialEq for Trie<V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<V: Expires + Eq> Eq for Trie<V> {}

/// A snapshot has the list of entries, sorted by key.
impl<V: Expires> Serialize for Trie<V> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_seq(self.iter())
    }
}

impl<'de, V: Expires + Deserialize<'de>> Deserialize<'de> for Trie<V> {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let mut trie = Self::default();
        for (key, value) in Vec::<(Digest, V)>::deserialize(d)? {
            trie.insert(key, value);
        }
        Ok(trie)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use std::collections::BTreeMap;

    /// Keys with common prefixes, some of which differ in their last byte only.
    fn key(n: u16) -> Digest {
        let mut key = Digest([0; 32]);
        key.0[0] = (n >> 8) as u8;
        key.0[31] = n as u8;
        key
    }

    fn rebuilt(model: &BTreeMap<Digest, Time>) -> Trie<Time> {
        let mut trie = Trie::default();
        // In reverse, which is another order than that of the changes.
        model.iter().rev().for_each(|(key, value)| trie.insert(*key, *value));
        trie
    }

    fn apply(model: &mut BTreeMap<Digest, Time>, trie: &mut Trie<Time>, (what, n, time): Change) {
        let (key, time) = (key(n), Time(time));
        match what {
            0..5 => {
                model.insert(key, time);
                trie.insert(key, time);
            }
            5 => {
                model.remove(&key);
                trie.remove(&key);
            }
            6 => {
                let known = model.get_mut(&key).map(|value| *value = time);
                assert_eq!(trie.update(&key, |value| *value = time), known);
            }
            _ => {
                model.retain(|_, value| *value >= time);
                trie.prune(time);
            }
        }
    }

    type Change = (u8, u16, u64);

    proptest! {
        #[test]
        fn the_trie_matches_a_map_and_its_root_depends_only_on_the_content(
            changes in vec((0u8..8, prop_oneof![0u16..24, 0x300u16..0x340], 0u64..40), 0..120),
            look in 0usize..120,
        ) {
            let (mut model, mut trie) = (BTreeMap::new(), Trie::default());
            let mut copy = None;
            for (n, change) in changes.into_iter().enumerate() {
                if n == look {
                    copy = Some((model.clone(), trie.clone(), trie.root()));
                }
                // Cached roots must be updated by later changes below them.
                if n % 3 == 0 {
                    trie.root();
                }
                apply(&mut model, &mut trie, change);
                prop_assert!(trie.iter().eq(&model));
                prop_assert!(model.iter().all(|(key, value)| trie.get(key) == Some(value)));
                prop_assert_eq!(trie.root(), rebuilt(&model).root());
            }
            // A copy does not see later changes.
            if let Some((model, trie, root)) = copy {
                prop_assert!(trie.iter().eq(&model));
                prop_assert_eq!((trie.root(), rebuilt(&model).root()), (root, root));
            }
        }

        #[test]
        fn a_path_shows_the_value_or_the_absence_of_a_key_and_nothing_else(
            content in vec((prop_oneof![0u16..24, 0x300u16..0x310], 0u64..40), 0..12),
        ) {
            let all: Vec<_> = content.into_iter().map(|(n, time)| (key(n), Time(time))).collect();
            // Absent keys end in an empty trie, at a free child, or at another leaf.
            for count in [0, 1, all.len()] {
                let trie = rebuilt(&all.iter().copied().take(count).collect());
                let root = Some(trie.root());
                for wanted in [0, 7, 23, 0x305, 0x400, 0xf000].map(key) {
                    let (path, value) = (trie.path_to(&wanted), trie.get(&wanted));
                    let value = value.map(Expires::hashed_bytes);
                    prop_assert_eq!(path.root(&wanted, value.as_deref()), root);
                    prop_assert_ne!(path.root(&wanted, Some(b"other".as_slice())), root);
                    if let Some(value) = value {
                        prop_assert_ne!(path.root(&wanted, None), root);
                        let neighbour = Some((wanted, value.into()));
                        let own = TriePath { neighbour, ..path };
                        prop_assert_eq!(own.root(&wanted, None), None);
                    }
                }
            }
        }

        #[test]
        fn a_snapshot_restores_the_trie(
            content in vec((any::<u16>(), any::<u32>()), 0..60)
        ) {
            let pairs = content.into_iter().map(|(n, time)| (key(n), Time(time.into())));
            let trie = rebuilt(&pairs.collect());
            let bytes = canonical::encode(&trie);
            let back: Trie<Time> = canonical::decode(&bytes, usize::MAX).expect("the trie can read its own encoding");
            prop_assert_eq!(back.root(), trie.root());
            prop_assert_eq!(back, trie);
        }
    }

    #[test]
    fn the_root_covers_every_key_and_value() {
        let root = |pairs: &[(u16, u64)]| {
            let pairs = pairs.iter().map(|(n, time)| (key(*n), Time(*time)));
            rebuilt(&pairs.collect()).root()
        };
        let roots = [
            root(&[]),
            root(&[(1, 1)]),
            root(&[(1, 2)]),
            root(&[(2, 1)]),
            root(&[(1, 1), (2, 1)]),
            root(&[(1, 1), (0x301, 1)]),
        ];
        let distinct: std::collections::BTreeSet<_> = roots.iter().collect();
        assert_eq!(distinct.len(), roots.len());
    }
}
