//! A path through a trie of the ledger, which shows the value of a key or its absence.

use bytes::Bytes;
use identity::Digest;
use serde::{Deserialize, Serialize};

/// A key has this many parts of four bits.
const MAX_DEPTH: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TriePath {
    /// The roots of the children of each branch, from the top, without the child on the path.
    pub branches: Vec<[Option<Digest>; 16]>,
    /// The key and the hashed bytes of another leaf, if the path of an absent key ends there.
    pub neighbour: Option<(Digest, Bytes)>,
}

impl TriePath {
    /// The root of a trie in which `key` has these hashed bytes, or is absent. `None` if the path
    /// cannot show that.
    pub fn root(&self, key: &Digest, value: Option<&[u8]>) -> Option<Digest> {
        let leaf = |key: &Digest, value: &[u8]| Digest::of("polity leaf", &[key.as_bytes(), value]);
        let mut node = match (value, &self.neighbour) {
            _ if self.branches.len() > MAX_DEPTH => return None,
            (Some(value), None) => Some(leaf(key, value)),
            (None, Some((other, value))) if other != key => Some(leaf(other, &value[..])),
            (None, None) => None,
            _ => return None,
        };
        for (depth, mut children) in self.branches.iter().copied().enumerate().rev() {
            let byte = key.0[depth / 2];
            let index = usize::from(if depth.is_multiple_of(2) { byte >> 4 } else { byte & 15 });
            if children[index].is_some() {
                return None;
            }
            children[index] = node;
            node = Some(branch_root(&children));
        }
        Some(node.unwrap_or_else(|| Digest::of("polity nothing", &[])))
    }
}

fn branch_root(children: &[Option<Digest>; 16]) -> Digest {
    let present =
        children.iter().rev().fold(0_u16, |bits, it| (bits << 1) | u16::from(it.is_some()));
    let roots: Vec<u8> = children.iter().flatten().flat_map(|root| root.0).collect();
    Digest::of("polity branch", &[&present.to_be_bytes(), &roots])
}
