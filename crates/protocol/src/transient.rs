//! The trailer of transient blocks, which a store frees as soon as nothing needs them.
//!
//! The trailer is part of the content, so it travels with a block, and nobody can declare the
//! blocks of others transient. It includes the block's size, so an archive that ends with such a
//! block is not one.

const TAG: &[u8; 16] = b"polity transient";
pub const TRAILER_BYTES: usize = TAG.len() + size_of::<u64>();

/// How often the reader of a transient object asks for its root, to keep the object in a store.
pub const RENEW_MS: u64 = 1_000;

/// The last bytes of a transient block of this size.
pub fn trailer(block_bytes: usize) -> [u8; TRAILER_BYTES] {
    let mut trailer = [0; TRAILER_BYTES];
    trailer[..TAG.len()].copy_from_slice(TAG);
    trailer[TAG.len()..].copy_from_slice(&(block_bytes as u64).to_be_bytes());
    trailer
}

pub fn is_transient(block: &[u8]) -> bool {
    block.ends_with(&trailer(block.len()))
}
