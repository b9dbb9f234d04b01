//! Filecoin's piece commitment, and its CID as FRC-0069 defines it.

use data_encoding::BASE32_NOPAD;
use sha2::{Digest, Sha256};
use std::fmt;
use unsigned_varint::{decode, encode};

type Node = [u8; 32];

/// Four leaves of 254 bits each.
const QUAD_BYTES: usize = 127;
const QUAD_HEIGHT: u8 = 2;
/// CIDv1, the raw codec, and the multihash `fr32-sha256-trunc254-padbintree`.
const CID_PREFIX: [u8; 4] = [0x01, 0x55, 0x91, 0x20];

/// The name under which Filecoin providers store, prove and serve some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PieceCid {
    size_bytes: u64,
    root: Node,
}

impl PieceCid {
    pub fn of(bytes: &[u8]) -> Self {
        let size_bytes = bytes.len() as u64;
        Self { size_bytes, root: subtree(bytes, height_for(size_bytes)) }
    }

    /// Reads the form `bafkzcib…`.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = BASE32_NOPAD.decode(text.strip_prefix('b')?.to_uppercase().as_bytes()).ok()?;
        let (padding, rest) = decode::u64(bytes.get(CID_PREFIX.len() + 1..)?).ok()?;
        // The largest sector, of 64 GiB, has the height 31.
        let (&height, root) = rest.split_first().filter(|it| (QUAD_HEIGHT..=31).contains(it.0))?;
        let piece = Self {
            size_bytes: capacity(height).checked_sub(padding)?,
            root: root.try_into().ok()?,
        };
        (piece.to_string() == text).then_some(piece)
    }

    /// The size of the content, without padding.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }
}

impl fmt::Display for PieceCid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (height, mut buffer) = (height_for(self.size_bytes), encode::u64_buffer());
        let padding = encode::u64(capacity(height) - self.size_bytes, &mut buffer);
        let digest = [padding, &[height], &self.root].concat();
        let cid = [&CID_PREFIX[..], &[digest.len() as u8], &digest].concat();
        write!(out, "b{}", BASE32_NOPAD.encode(&cid).to_lowercase())
    }
}

fn height_for(size_bytes: u64) -> u8 {
    QUAD_HEIGHT + size_bytes.div_ceil(QUAD_BYTES as u64).next_power_of_two().ilog2() as u8
}

fn capacity(height: u8) -> u64 {
    (QUAD_BYTES as u64) << (height - QUAD_HEIGHT)
}

/// The root over `bytes` and the zeros that fill the tree.
fn subtree(bytes: &[u8], height: u8) -> Node {
    if bytes.is_empty() {
        return (0..height).fold([0; 32], |zero, _| parent(zero, zero));
    }
    if height == QUAD_HEIGHT {
        let mut quad = [0; QUAD_BYTES + 1];
        quad[..bytes.len()].copy_from_slice(bytes);
        let [a, b, c, d] = [0, 254, 508, 762].map(|bit| leaf(&quad[bit / 8..], bit % 8));
        return parent(parent(a, b), parent(c, d));
    }
    let (left, right) = bytes.split_at(bytes.len().min(capacity(height - 1) as usize));
    parent(subtree(left, height - 1), subtree(right, height - 1))
}

/// The 254 bits after the first `shift`, least significant first.
fn leaf(bytes: &[u8], shift: usize) -> Node {
    truncated(std::array::from_fn(|at| {
        (u16::from_le_bytes([bytes[at], bytes[at + 1]]) >> shift) as u8
    }))
}

fn parent(left: Node, right: Node) -> Node {
    truncated(Sha256::digest([left, right].as_flattened()).into())
}

/// Every node must be an element of the scalar field of BLS12-381.
fn truncated(mut node: Node) -> Node {
    node[31] &= 0x3f;
    node
}
