//! Moves the live pieces out of sparse and small segments, so that a state's snapshot stays near the
//! size of the state, however long it changes.
//!
//! Random writes thin out all segments at the same pace. So each snapshot moves a share in proportion to
//! its own changes, and a segment can take several snapshots to empty.

use crate::{
    Snapshot,
    create::{
        packer::{BUNDLE_BYTES, Packer},
        parent::Parent,
    },
    format::{FileContent, Item, SEGMENT_BYTES},
    snapshot::lost,
};
use bytes::Bytes;
use client::Failure;
use identity::Digest;
use std::collections::HashSet;

/// Dead bytes that are never worth moving pieces for.
const SLACK_BYTES: u64 = 1 << 20;
/// More small segments than this are merged. A file that only grows adds one with each snapshot.
const MAX_SMALL_SEGMENTS: usize = 32;

/// The bytes of a segment's pieces.
#[derive(Clone, Copy)]
struct Usage {
    live: u64,
    all: u64,
}

/// `items` and `index` are those of the new snapshot, whose files have `new_bytes` of new pieces.
pub(super) fn move_pieces(
    last: &Snapshot,
    parent: &Parent,
    items: &[Item],
    index: &[Digest],
    new_bytes: u64,
    packer: &Packer<'_>,
) -> Result<(), Failure> {
    let used = items.iter().filter_map(Item::file).flat_map(FileContent::pieces).chain(index);
    let used: HashSet<_> = used.filter(|id| parent.segment_of(id).is_some()).collect();
    let live = || last.pieces.iter().filter(|(id, _)| used.contains(id));
    let mut usage: Vec<_> = last.piece_bytes.iter().map(|&all| Usage { live: 0, all }).collect();
    for (_, location) in live() {
        usage[location.segment as usize].live += u64::from(location.length);
    }
    let mut shares = shares(&usage, new_bytes);
    let mut chosen: Vec<_> = live().filter(|(_, at)| shares[at.segment as usize] > 0).collect();
    chosen.sort_by_key(|(_, at)| (at.segment, at.chunk, at.offset));
    chosen.retain(|(_, at)| {
        let share = &mut shares[at.segment as usize];
        std::mem::replace(share, share.saturating_sub(at.length.into())) > 0
    });

    let (mut bundle, mut bytes) = (Vec::new(), 0);
    for pieces in chosen.chunk_by(|(_, a), (_, b)| (a.segment, a.chunk) == (b.segment, b.chunk)) {
        let sealed = last.blocks.get(&[last.chunk_of(*pieces[0].1)])?.remove(0).map_err(lost)?;
        let chunk = last.codec.open(sealed)?;
        for (id, location) in pieces {
            packer.stop_reusing(**id);
            bundle.push(Bytes::copy_from_slice(last.piece_in(&chunk, id)?));
            bytes += location.length as usize;
            if bytes >= BUNDLE_BYTES {
                packer.add_all(&std::mem::take(&mut bundle))?;
                bytes = 0;
            }
        }
    }
    packer.add_all(&bundle).map(drop)
}

/// How many live bytes to move out of each segment. Cleaning begins when the dead bytes exceed a third
/// of the live ones, and ignores its budget while they exceed half. With the garbage that packs
/// tolerate, a store then stays below three times the state.
fn shares(usage: &[Usage], new_bytes: u64) -> Vec<u64> {
    let mut shares = vec![0; usage.len()];
    let mut kept: Vec<_> =
        usage.iter().copied().enumerate().filter(|(_, it)| it.live > 0).collect();
    let live = new_bytes + kept.iter().map(|(_, it)| it.live).sum::<u64>();
    let mut dead: u64 = kept.iter().map(|(_, it)| it.all - it.live).sum();
    let mut budget = new_bytes + new_bytes / 2;
    kept.sort_by_key(|(_, it)| it.live * 1_000 / it.all);
    for (at, segment) in &kept {
        if dead <= live / 3 + SLACK_BYTES {
            break;
        }
        let is_urgent = dead > live / 2 + SLACK_BYTES;
        shares[*at] = if is_urgent { segment.live } else { segment.live.min(budget) };
        budget = budget.saturating_sub(shares[*at]);
        dead -= segment.all - segment.live;
    }

    let small_bytes = (live / 1_024).clamp(SLACK_BYTES, SEGMENT_BYTES / 2);
    kept.retain(|(_, it)| it.live < small_bytes);
    if kept.len() > MAX_SMALL_SEGMENTS {
        kept.sort_by_key(|(_, it)| it.live);
        let mut room = 2 * small_bytes;
        for (at, segment) in kept {
            let Some(left) = room.checked_sub(segment.live) else { break };
            (shares[at], room) = (segment.live, left);
        }
    }
    shares
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// Takes a snapshot, and returns the bytes that it adds.
    fn snapshot(segments: &mut Vec<Usage>, new_bytes: u64) -> u64 {
        let shares = shares(segments, new_bytes);
        let added = new_bytes + shares.iter().sum::<u64>();
        segments.iter_mut().zip(shares).for_each(|(segment, share)| segment.live -= share);
        segments.push(Usage { live: added, all: added });
        segments.retain(|segment| segment.live > 0);
        added
    }

    #[test]
    fn a_week_of_random_writes_needs_neither_much_space_nor_a_large_snapshot() {
        let mut segments = vec![Usage { live: 60 * MB, all: 60 * MB }; 10];
        for _ in 0..7 * 1_440 {
            let changed = segments.iter().map(|segment| segment.live / 100).sum();
            segments.iter_mut().for_each(|segment| segment.live -= segment.live / 100);
            assert!(snapshot(&mut segments, changed) <= 16 * MB);
            assert!(segments.iter().map(|segment| segment.all).sum::<u64>() < 900 * MB);
        }
    }

    #[test]
    fn a_week_of_appends_leaves_few_segments() {
        let mut segments = Vec::new();
        (0..7 * 1_440).for_each(|_| assert!(snapshot(&mut segments, 5_000) < 3 * MB));
        assert!(segments.len() < 100, "{}", segments.len());
    }

    /// A snapshot during a transaction has the database's journal, and the next one has no new bytes.
    #[test]
    fn a_deleted_journal_does_not_stay_in_the_snapshots_of_an_idle_database() {
        let mut segments = vec![Usage { live: 8 * MB, all: 15 * MB }];
        snapshot(&mut segments, 0);
        assert_eq!(segments.iter().map(|segment| segment.all).sum::<u64>(), 8 * MB);
    }

    #[test]
    fn a_large_deletion_is_cleaned_at_once() {
        let mut segments = vec![Usage { live: 2 * MB, all: 60 * MB }; 10];
        assert_eq!((snapshot(&mut segments, 0), segments.len()), (20 * MB, 1));
    }
}
