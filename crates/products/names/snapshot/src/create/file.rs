//! Reads one file around its holes, and notices if it changes meanwhile.

use super::{
    cutter::SMALL_FILE_BYTES,
    walk::{changed_at, content_of, meta_of},
};
use crate::format::{Extent, FileContent, FileTime, Meta};
use bytes::Bytes;
use client::machine;
use identity::Digest;
use protocol::Time;
use rustix::{
    fs::{Advice, CWD, Mode, OFlags, ResolveFlags, SeekFrom},
    io::Errno,
};
use std::{
    fs::{File, Metadata},
    io::{self, Read},
    num::NonZeroU64,
    os::unix::fs::MetadataExt,
    path::Path,
};

/// How often a small file is read while it keeps changing. A large one is read once.
const ATTEMPTS: usize = 3;
/// A change this soon after the last one may leave the file's times as they are: a tick of the kernel's
/// clock, and two seconds on file systems without fractions.
const TICK_MS: (u64, u64) = (20, 2_000);

pub(super) struct ReadFile {
    pub(super) content: FileContent,
    pub(super) meta: Meta,
    pub(super) has_changed: bool,
}

/// Stands for a piece until a thread has found its id.
pub(super) const PENDING: Extent = Extent::Piece(Digest([0; 32]));

/// A regular file as it was when it was opened.
pub(super) struct OpenFile {
    pub(super) file: File,
    before: Metadata,
    is_settled: bool,
}

impl OpenFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        // Since the path was listed, it may have become a pipe, and any part of it a link.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let opened =
            match rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS) {
                // Kernels before 5.6 lack this call, and some containers forbid it.
                Err(Errno::NOSYS | Errno::PERM) => rustix::fs::open(path, flags, Mode::empty()),
                opened => opened,
            };
        let file = File::from(opened?);
        let before = file.metadata()?;
        if !before.is_file() {
            return Err(io::Error::other("it is no longer a regular file"));
        }
        let is_settled = is_settled(changed_at(&before), machine::now());
        Ok(Self { file, before, is_settled })
    }

    /// Gives the data between the holes to `read`, which returns its extents and their bytes. It reads no
    /// further than the size at the start, so a growing file ends.
    pub(super) fn read_with(
        self,
        mut read: impl FnMut(io::Take<&File>, &mut Vec<Extent>) -> io::Result<u64>,
    ) -> io::Result<ReadFile> {
        let Self { file, before, is_settled } = self;
        let mut content = content_of(&before);
        let size = before.len();
        let mut at = 0;
        let is_sparse = before.blocks() * 512 < size;
        while at < size {
            let (start, end) = if is_sparse { next_data(&file, at, size)? } else { (at, size) };
            content.extents.extend((start > at).then_some(Extent::Hole(start - at)));
            at = start + read((&file).take(end - start), &mut content.extents)?;
            if at < end {
                break;
            }
        }
        let after = file.metadata()?;
        let has_changed =
            (at, after.len(), changed_at(&after)) != (size, size, changed_at(&before));
        (content.size, content.stamp) = (at, content.stamp.filter(|_| is_settled && !has_changed));
        Ok(ReadFile { content, meta: meta_of(&before), has_changed })
    }
}

/// Whether any change from `now` on gives a file another time than this one.
pub(super) fn is_settled((seconds, nanoseconds): FileTime, now: Time) -> bool {
    let changed_ms = i128::from(seconds) * 1_000 + i128::from(nanoseconds / 1_000_000);
    let tick_ms = if nanoseconds == 0 { TICK_MS.1 } else { TICK_MS.0 };
    changed_ms + i128::from(tick_ms) < i128::from(now.0)
}

/// Where the next data from `at` on begins and ends. This moves the file's position there.
pub(super) fn next_data(file: &File, at: u64, size: u64) -> io::Result<(u64, u64)> {
    let seek = |to| rustix::fs::seek(file, to);
    let range =
        seek(SeekFrom::Data(at)).and_then(|start| Ok((start, seek(SeekFrom::Hole(start))?)));
    let (start, end) = match range {
        Ok((start, end)) if end > start => (start.min(size), end.min(size)),
        Err(Errno::NXIO) => (size, size),
        // The file system does not tell where its holes are.
        Ok(_) | Err(Errno::INVAL | Errno::NOTSUP) => (at, size),
        Err(error) => return Err(error.into()),
    };
    seek(SeekFrom::Start(start))?;
    Ok((start, end))
}

/// Asks the disk for a small file without waiting, so that it works on many files at once. This is
/// only a hint: [`read_small`] reports what is wrong with the file.
pub(super) fn prefetch_small(path: &Path) {
    if let Ok(OpenFile { file, .. }) = OpenFile::open(path) {
        let length = NonZeroU64::new(SMALL_FILE_BYTES);
        rustix::fs::fadvise(&file, 0, length, Advice::WillNeed).unwrap_or_default();
    }
}

pub(super) fn read_small(path: &Path, parts: &mut Vec<Bytes>) -> io::Result<ReadFile> {
    let mut attempts = 1..ATTEMPTS;
    loop {
        parts.clear();
        let file = OpenFile::open(path)?;
        // Only the first bytes of a file that has grown much are read, and it counts as changed.
        let mut room = 64 * SMALL_FILE_BYTES;
        let read = file.read_with(|mut data, extents| {
            let mut total = 0;
            while room > 0 && data.limit() > 0 {
                let length = data.limit().min(SMALL_FILE_BYTES).min(room);
                let mut piece = Vec::with_capacity(length as usize);
                if data.by_ref().take(length).read_to_end(&mut piece)? == 0 {
                    break;
                }
                (total, room) = (total + piece.len() as u64, room - piece.len() as u64);
                parts.push(piece.into());
                extents.push(PENDING);
            }
            Ok(total)
        })?;
        if !read.has_changed || attempts.next().is_none() {
            return Ok(read);
        }
    }
}
