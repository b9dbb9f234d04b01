//! Finds packs that have lost acknowledged records, lists their lost blobs as damaged, and writes
//! their pins again.
//!
//! The index learns of a record only after its sync, so no crash leaves a pack shorter than the index
//! says.

use super::{
    index::Index,
    pack::{IntegrityCheck, OVERHEAD_BYTES, Packs, Tail},
    record::{Control, IndexUpdate, Position},
};
use std::{collections::BTreeMap, io};

/// Rows of the index that are read at a time.
const PAGE_ROWS: usize = 16_384;

/// The size of a pack; 0 if it is missing.
pub(super) fn length(packs: &Packs, pack: u32) -> io::Result<u64> {
    Ok(disk::if_present(packs.length(pack))?.unwrap_or_default())
}

/// Checks the packs before `tail`, and returns the new tail. A crash only makes it start again.
pub(super) fn record_losses(packs: &Packs, index: &Index, mut tail: Tail) -> io::Result<Tail> {
    find_restored(packs, index, tail)?;
    let mut lengths = BTreeMap::new();
    for usage in index.pack_usage()?.into_iter().filter(|usage| usage.pack < tail.pack) {
        // An index that was rebuilt, or written by an earlier version, lacks some ends.
        let live_bytes = usage.bytes.saturating_add(usage.blobs.saturating_mul(OVERHEAD_BYTES));
        let expected_bytes = index.pack_end(usage.pack)?.max(live_bytes);
        let bytes = length(packs, usage.pack)?;
        if bytes < expected_bytes {
            let path = packs.path(usage.pack);
            tracing::error!(path = %path.display(), bytes, expected_bytes,
                "a pack is missing or too short; see what is lost with: polity doctor");
            lengths.insert(usage.pack, bytes);
        }
    }
    if lengths.is_empty() {
        return Ok(tail);
    }
    for pack in lengths.keys() {
        tail = rewrite_pins(packs, index, *pack, tail)?;
    }
    let mut after = None;
    loop {
        let mut rows = index.list(after, PAGE_ROWS)?;
        let Some((last, _)) = rows.last() else { break };
        after = Some(*last);
        rows.retain(|(_, at)| {
            let end = at.offset.saturating_add(OVERHEAD_BYTES + u64::from(at.length));
            lengths.get(&at.pack).is_some_and(|bytes| *bytes < end)
        });
        index.forget(&rows)?;
        let lost: Vec<_> = rows.iter().map(|(cid, at)| IndexUpdate::Damaged(*cid, *at)).collect();
        index.add(&lost, tail, false)?;
    }
    for (pack, end) in lengths {
        index.set_pack_end(Tail { pack, end })?;
    }
    Ok(tail)
}

/// Takes back the damaged blobs of a pack that the owner has replaced with an intact copy.
/// Compaction would otherwise delete them as garbage.
fn find_restored(packs: &Packs, index: &Index, tail: Tail) -> io::Result<()> {
    let mut after = None;
    loop {
        let damaged = index.damaged(after, PAGE_ROWS)?;
        let Some(last) = damaged.last() else { return Ok(()) };
        after = Some(*last);
        let mut restored = Vec::new();
        for cid in damaged {
            // A blob that the disk cannot read stays damaged.
            if let Some(at) = index.damaged_at(&cid)?
                && at.offset.saturating_add(at.length.into()) <= length(packs, at.pack)?
                && let Ok(Some(_)) = packs.blob(&cid, at, IntegrityCheck::Cid)
                && let Ok(Some(_)) = packs.blob(&cid, at, IntegrityCheck::Checksum)
            {
                restored.push(IndexUpdate::Blob(cid, at));
            }
        }
        index.add(&restored, tail, false)?;
    }
}

fn rewrite_pins(packs: &Packs, index: &Index, pack: u32, mut tail: Tail) -> io::Result<Tail> {
    let framing = packs.pack(tail.pack)?.framing;
    loop {
        let mut frames = Vec::new();
        let mut rows = Vec::new();
        for row in index.pins_in(pack, PAGE_ROWS)? {
            let position = Position { pack: tail.pack, offset: tail.end + frames.len() as u64 };
            framing.put(&mut frames, &[&Control::Pin(row.pin.clone()).encode()]);
            rows.push(IndexUpdate::Pin(row.pin, position));
        }
        if rows.is_empty() {
            return Ok(tail);
        }
        packs.write(tail, &[&frames])?;
        tail.end += frames.len() as u64;
        index.add(&rows, tail, false)?;
    }
}
