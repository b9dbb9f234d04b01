//! Opens a journal: finds its segments and the end of the last complete entry.

use super::{
    LostEnd, entry::Prefix, segment::Segment, table::Table, values::Values, watermark::Watermark,
};
use crate::{
    Error,
    frame::{FILE_HEADER_BYTES, HEADER_BYTES},
};
use disk::{Disk, DiskFile, OpenMode};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Bytes that are rewritten at a time.
const PIECE_BYTES: u64 = 1 << 20;

pub(super) struct Recovered {
    pub(super) table: Table,
    pub(super) active: Option<ActiveSegment>,
}

/// The last segment, open for writing.
#[derive(Debug)]
pub(super) struct ActiveSegment {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) batch: u64,
    /// Whether the last entry does not end its batch. Then the next entry has to go into a new
    /// segment.
    pub(super) is_cut: bool,
}

/// Opens the journal in `dir`. All data that it holds is durable afterwards.
pub(super) fn open(
    disk: Arc<dyn Disk>,
    dir: &Path,
    values: &Values,
    watermark: &mut Watermark,
    lost_end: LostEnd,
) -> Result<Recovered, Error> {
    let value_count = values.count().map_err(Error::io(dir))?;
    if value_count < watermark.values {
        let reason = "one of its files is missing".into();
        return Err(Error::Damaged { path: dir.join("values"), reason });
    }
    let dir = &dir.join("segments");
    disk.make_dir(dir).map_err(Error::io(dir))?;
    let start = values.start()?;
    let mut files = list(&*disk, dir)?;
    drop_unfinished(&disk, &mut files)?;
    // A killed process may have created or removed segments without a sync. Removed segments must
    // not reappear after the entries that are written from now on.
    disk.sync_dir(dir).map_err(Error::io(dir))?;
    let mut segments = Vec::new();
    for (at, (first, path)) in files.iter().enumerate() {
        let end = files.get(at + 1).map_or(*first, |(next, _)| *next);
        let damaged = || Error::Damaged { path: path.clone(), reason: "it has no header".into() };
        segments.push(Segment::open(&disk, path, *first..end)?.ok_or_else(damaged)?);
    }
    let first = segments.first().map_or(0, |segment| segment.range.start);
    let start = start.unwrap_or(first);
    if start < first {
        let reason = format!("the file with entry {start} is missing");
        return Err(Error::Damaged { path: dir.clone(), reason });
    }
    let mut table = Table { disk, dir: dir.to_path_buf(), segments, start };
    let scanned = table.segments.last_mut().map(scan_last).transpose()?;
    let end = table.range().end;
    let lost = watermark.end.saturating_sub(end);
    if lost > 0 {
        let path = table.segments.last().map_or(dir, |last| &last.path).clone();
        match lost_end {
            LostEnd::Refuse => return Err(Error::Shortened { path, lost }),
            LostEnd::Accept => watermark.lower(end).map_err(Error::io(dir))?,
        }
    }
    if let Some((last, (active, batch_at))) = table.segments.last().zip(scanned.as_ref()) {
        let io = Error::io(&last.path);
        let file = &*active.file;
        let bytes = file.length().map_err(&io)?.saturating_sub(last.end);
        if bytes > 0 {
            if lost == 0 {
                tracing::warn!(segment = %last.path.display(), bytes, "cut off a torn end of a journal");
            }
            file.set_length(last.end).map_err(&io)?;
        }
        rewrite(file, *batch_at, last.end).and_then(|()| file.sync()).map_err(&io)?;
    }
    watermark.set(end, value_count).map_err(Error::io(dir))?;
    Ok(Recovered { table, active: scanned.map(|(active, _)| active) })
}

/// The segments in `dir`, ordered by the index of their first entry.
fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<(u64, PathBuf)>, Error> {
    let mut files = Vec::new();
    for name in disk.names(dir).map_err(Error::io(dir))? {
        let first = name.strip_suffix(".log").and_then(|first| first.parse::<u64>().ok());
        files.extend(first.map(|first| (first, dir.join(&name))));
    }
    files.sort();
    Ok(files)
}

/// Removes the last segment if its header was never written, because of a crash while it was
/// created.
fn drop_unfinished(disk: &Arc<dyn Disk>, files: &mut Vec<(u64, PathBuf)>) -> Result<(), Error> {
    let Some((first, path)) = files.last() else { return Ok(()) };
    let length = disk.open(path, OpenMode::Existing).and_then(|file| file.length());
    let length = length.map_err(Error::io(path))?;
    if length <= FILE_HEADER_BYTES && Segment::open(disk, path, *first..*first)?.is_none() {
        disk.remove(path).map_err(Error::io(path))?;
        files.pop();
    }
    Ok(())
}

/// Reads the last segment up to its last complete entry. Also returns the offset of the last batch.
fn scan_last(segment: &mut Segment) -> Result<(ActiveSegment, u64), Error> {
    let path = segment.path.clone();
    let io = Error::io(&path);
    let file = segment.file().map_err(&io)?;
    let length = segment.end;
    segment.end = FILE_HEADER_BYTES;
    let mut last: Option<Prefix> = None;
    // The offset of the last batch. Without a batch the file header is what was written last.
    let mut batch_at = 0;
    while let Some((prefix, bytes)) = entry_at(segment, &*file, segment.end).map_err(&io)? {
        let expected = segment.range.end;
        if prefix.index != expected {
            let reason = format!("found entry {} instead of {expected}", prefix.index);
            return Err(Error::Damaged { path: path.clone(), reason });
        }
        if last.is_none_or(|last| last.batch != prefix.batch) {
            batch_at = segment.end;
        }
        segment.grow(bytes);
        last = Some(prefix);
    }
    let open_batch = match last {
        Some(prefix) if !prefix.is_last => prefix.batch,
        Some(prefix) => prefix.batch + 1,
        None => 0,
    };
    if segment.end < length {
        check_torn(segment, &*file, open_batch)?;
    }
    let is_cut = last.is_some_and(|prefix| !prefix.is_last);
    Ok((ActiveSegment { file, batch: open_batch, is_cut }, batch_at))
}

/// Rewrites a part of a file with the same bytes.
///
/// After a journal is opened, callers rely on all entries in it. But the last batch may not be
/// durable: the process that wrote it was killed before the sync, or the sync failed. Another sync
/// helps only in the first case. In the second case Linux marks the data as written although it is
/// not: it returns the data from memory and does not write it again. So the last batch is written
/// once more before the sync. Each earlier batch was synced before the next one began. The bytes
/// are the same, so a crash in the middle does no harm.
fn rewrite(file: &dyn DiskFile, from: u64, to: u64) -> io::Result<()> {
    let mut at = from;
    while at < to {
        let piece = file.bytes_at((to - at).min(PIECE_BYTES) as usize, at)?;
        file.write_at(&piece, at)?;
        at += piece.len() as u64;
    }
    Ok(())
}

/// The entry at an offset, and the size of its frame.
fn entry_at(segment: &Segment, file: &dyn DiskFile, at: u64) -> io::Result<Option<(Prefix, u64)>> {
    let Some(body) = segment.framing.read(file, at)? else { return Ok(None) };
    let bytes = HEADER_BYTES + body.len() as u64;
    Ok(Prefix::split(body).map(|(prefix, _)| (prefix, bytes)))
}

/// Checks that the unreadable data belongs to the last batch, which a crash can tear. A batch
/// is written only after the one before it is durable, so a readable entry of a later batch proves
/// damage.
fn check_torn(segment: &Segment, file: &dyn DiskFile, open_batch: u64) -> Result<(), Error> {
    let io = Error::io(&segment.path);
    let mut from = segment.end + 1;
    while let Some(at) = segment.framing.find(file, from).map_err(&io)? {
        let entry = entry_at(segment, file, at).map_err(&io)?;
        if let Some((prefix, _)) = entry.filter(|(prefix, _)| prefix.batch > open_batch) {
            let (damaged, whole) = (segment.range.end, prefix.index);
            let reason = format!("entry {damaged} cannot be read, but {whole} after it can");
            return Err(Error::Damaged { path: segment.path.clone(), reason });
        }
        from = at + 1;
    }
    Ok(())
}
