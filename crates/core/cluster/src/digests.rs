//! Hashes the entries of this member's log, for proofs.

use crate::Error;
use concurrency::block_in_place;
use identity::Digest;
use protocol::port::{Log, LogError};
use std::ops::Range;

/// Entries in memory at a time. One can have many megabytes.
const CHUNK: u64 = 16;

/// What a member has of a range of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogDigests {
    /// A digest for each entry, which also covers its index and term. All members get the same
    /// ones.
    Found(Vec<Digest>),
    /// A snapshot has replaced the entries before `first`.
    Replaced { first: u64 },
    /// The committed log ends with `last`.
    Uncommitted { last: u64 },
}

/// The entries of `range` must be committed and written.
pub(crate) async fn read(log: &dyn Log, range: Range<u64>) -> Result<LogDigests, Error> {
    let mut digests = Vec::new();
    for start in range.clone().step_by(CHUNK as usize) {
        let entries = match log.read(start..range.end.min(start + CHUNK)).await {
            Ok(entries) => entries,
            // A snapshot from the leader takes effect before the log is cut, so this can be its
            // end.
            Err(LogError::Missing(_)) => {
                return Ok(LogDigests::Replaced { first: log.range().start.max(start + 1) });
            }
            Err(error) => return Err(error.into()),
        };
        let hashed = entries.iter().map(|entry| Digest::of("polity cluster entry", &[&entry[..]]));
        block_in_place(|| digests.extend(hashed));
    }
    Ok(LogDigests::Found(digests))
}
