//! Logs the bytes that peers send, so that tests can search them for secrets.
//!
//! Only a debug build can do this, with `POLITY_LOG=received=trace`.

/// `channel` tells open streams apart, and is 0 for gossip.
pub(crate) fn trace(channel: usize, bytes: &[u8]) {
    if cfg!(debug_assertions) {
        tracing::trace!(target: "received", "received on {channel}: {}", bytes.escape_ascii());
    }
}
