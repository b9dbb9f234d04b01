//! The hashes between a key and the state root. The ledger and its proofs both use them.

use identity::Digest;

/// Children of a trie's branch: one for each value of four bits.
pub const CHILDREN: usize = 16;

/// The index of the child that leads to `key`, in a branch at this depth.
#[inline]
pub fn child_index(key: &Digest, depth: usize) -> usize {
    let byte = key.0[depth / 2];
    usize::from(if depth.is_multiple_of(2) { byte >> 4 } else { byte & 15 })
}

pub fn empty_trie() -> Digest {
    Digest::of("polity nothing", &[])
}

pub fn leaf(key: &Digest, value: &[u8]) -> Digest {
    Digest::of("polity leaf", &[key.as_bytes(), value])
}

pub fn branch(children: &[Option<Digest>; CHILDREN]) -> Digest {
    let (mut present, mut roots) = (0_u16, Vec::<u8>::with_capacity(CHILDREN * 32));
    for (index, child) in children.iter().enumerate() {
        let Some(root) = child else { continue };
        present |= 1 << index;
        roots.extend_from_slice(&root.0);
    }
    Digest::of("polity branch", &[&present.to_be_bytes(), &roots])
}

/// The value of one owner's leaf: the roots of its entries and prefixes, and a digest of the rest.
pub fn table_bytes(entries: Digest, prefixes: Digest, rest: Digest) -> Vec<u8> {
    [entries.0, prefixes.0, rest.0].concat()
}

/// The root of the key-value state, from the roots of its three tries.
pub fn kv(owners: Digest, outcomes: Digest, refreshes: Digest) -> Digest {
    Digest::of("polity kv state", &[&owners.0, &outcomes.0, &refreshes.0])
}

/// The root of a state that has keys. They come last, which keeps their proofs short.
pub fn with_kv(rest: Digest, kv: Digest) -> Digest {
    Digest::of("polity state and kv", &[&rest.0, &kv.0])
}

/// The state root of a block with a checkpoint. `content` is the digest of that checkpoint.
pub fn with_checkpoint(root: Digest, content: Digest) -> Digest {
    Digest::of("polity checkpoint", &[&root.0, &content.0])
}
