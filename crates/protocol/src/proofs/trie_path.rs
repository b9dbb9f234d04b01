//! A path through a trie of the ledger, which shows the value of a key or its absence.

use super::state_hash::{self, CHILDREN, child_index, leaf};
use bytes::Bytes;
use identity::Digest;
use serde::{Deserialize, Serialize};

/// A key has this many parts of four bits.
const MAX_DEPTH: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TriePath {
    /// The roots of the children of each branch, from the top, without the child on the path.
    pub branches: Vec<[Option<Digest>; CHILDREN]>,
    /// The key and the hashed bytes of another leaf, if the path of an absent key ends there.
    pub neighbour: Option<(Digest, Bytes)>,
}

impl TriePath {
    /// The root of a trie in which `key` has these hashed bytes, or is absent. `None` if the path
    /// cannot show that.
    pub fn root(&self, key: &Digest, value: Option<&[u8]>) -> Option<Digest> {
        let mut node = match (value, &self.neighbour) {
            _ if self.branches.len() > MAX_DEPTH => return None,
            (Some(value), None) => Some(leaf(key, value)),
            (None, Some((other, value))) if other != key => Some(leaf(other, &value[..])),
            (None, None) => None,
            _ => return None,
        };
        for (depth, mut children) in self.branches.iter().copied().enumerate().rev() {
            let index = child_index(key, depth);
            if children[index].is_some() {
                return None;
            }
            children[index] = node;
            node = Some(state_hash::branch(&children));
        }
        Some(node.unwrap_or_else(state_hash::empty_trie))
    }
}
