//! Compares files with the pieces that they had, on several threads, and stores the ranges that differ.
//!
//! A piece that is still in its place costs one hash. The other ranges are cut by their content, so
//! data that has only moved is not stored again.

use crate::{
    create::{
        cutter::{Cutter, Sizes},
        file::{OpenFile, next_data},
        packer::{BUNDLE_BYTES, Packer},
    },
    worker_count,
};
use bytes::Bytes;
use client::Failure;
use concurrency::lock;
use identity::Digest;
use rustix::fs::OFlags;
use std::{
    collections::HashMap,
    fs::{self, File},
    io,
    ops::Range,
    os::{fd::AsRawFd, unix::fs::FileExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

/// A thread reads about this much at a time.
const SLICE_BYTES: u64 = 2 << 20;
/// Changes wait in memory up to this size. Larger ones are stored while the program is frozen.
const WAITING_BYTES: usize = 128 << 20;
/// A smaller file is read as fast as it is cloned.
const MIN_CLONE_BYTES: u64 = 4 << 20;
/// Each clone takes a file descriptor.
const MAX_CLONES: usize = 128;

#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub(super) offset: u64,
    pub(super) length: u64,
    pub(super) id: Digest,
}

pub(super) struct WantedFile {
    /// Its position among the items.
    pub(super) item: usize,
    pub(super) path: PathBuf,
    pub(super) size: u64,
    /// Stored pieces that it may still have, sorted.
    pub(super) known: Vec<Piece>,
    pub(super) clone: Option<File>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Files can shrink or vanish, so what cannot be read is left to the next pass.
    Running,
    /// The program waits, so storing is put off.
    Frozen,
    /// The files do not change, and no program waits.
    Settled,
}

pub(super) struct Comparison<'a> {
    pub(super) packer: &'a Packer<'a>,
    pub(super) sizes: Sizes,
}

/// The results of one thread, by the position of the item.
#[derive(Default)]
pub(super) struct Found {
    stored: Vec<(usize, Piece)>,
    /// Changed ranges with their offsets.
    waiting: Vec<(usize, u64, Bytes)>,
    waiting_bytes: usize,
}

/// A range of an open file, without holes.
type Slice = (Arc<File>, Range<u64>);

impl Piece {
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.length)
    }
}

impl WantedFile {
    pub(super) fn open(&self) -> io::Result<File> {
        if let Some(clone) = &self.clone {
            return clone.try_clone();
        }
        let file = OpenFile::open(&self.path)?.file;
        // Old kernels follow a link that a running program has put in the place of a directory.
        if fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))? != self.path {
            return Err(io::Error::other("it was moved"));
        }
        Ok(file)
    }

    /// Covers all data of the file, or ends with an error. No slice ends within a known piece.
    fn slices(&self) -> impl Iterator<Item = io::Result<Slice>> + Send {
        let (mut open, mut data) = (None::<Arc<File>>, 0..0_u64);
        std::iter::from_fn(move || {
            if data.start >= self.size {
                return None;
            }
            let mut next = || -> io::Result<Slice> {
                let file = open.clone().map_or_else(|| self.open().map(Arc::new), Ok)?;
                open = Some(file.clone());
                if data.is_empty() {
                    let (start, end) = next_data(&file, data.start, self.size)?;
                    data = start..end;
                }
                let end = data.start + SLICE_BYTES;
                let begun = &self.known[..self.known.partition_point(|piece| piece.offset < end)];
                let end = begun.last().map_or(end, |piece| piece.end().max(end)).min(data.end);
                Ok((file, std::mem::replace(&mut data.start, end)..end))
            };
            Some(next().inspect_err(|_| data.start = self.size))
        })
    }
}

/// Takes out the large files that the file system can clone. The clones have no name, so they go with
/// the process.
pub(super) fn clone_large(files: &mut Vec<WantedFile>, dir: &Path) -> Vec<WantedFile> {
    let clone = |file: &WantedFile| -> io::Result<File> {
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        let clone = rustix::fs::open(dir, flags, rustix::fs::Mode::RUSR)?;
        rustix::fs::ioctl_ficlone(&clone, file.open()?)?;
        Ok(clone.into())
    };
    let mut large: Vec<_> = files.iter_mut().filter(|it| it.size >= MIN_CLONE_BYTES).collect();
    large.sort_by_key(|file| std::cmp::Reverse(file.size));
    for file in large.into_iter().take(MAX_CLONES) {
        // Whatever the reason is, the files can be read in their places.
        let Ok(clone) = clone(file) else { break };
        file.clone = Some(clone);
    }
    files.extract_if(.., |file| file.clone.is_some()).collect()
}

impl Comparison<'_> {
    /// The files may change again when this returns.
    pub(super) fn run(&self, files: &[WantedFile], mode: Mode) -> Result<Vec<Found>, Failure> {
        let slices = files.iter().flat_map(|file| file.slices().map(move |slice| (file, slice)));
        let slices = Mutex::new(slices);
        let next = || lock(&slices).next();
        let threads = worker_count();
        let limit = if mode == Mode::Frozen { WAITING_BYTES / threads } else { BUNDLE_BYTES };
        let work = || -> Result<Found, Failure> {
            let (mut found, mut buffer) = (Found::default(), Vec::new());
            while let Some((wanted, slice)) = next() {
                let read = slice.and_then(|(file, range)| {
                    buffer.resize((range.end - range.start) as usize, 0);
                    file.read_exact_at(&mut buffer, range.start).map(|()| range.start)
                });
                match read {
                    Ok(offset) => self.compare(wanted, offset, &buffer, &mut found),
                    Err(_) if mode == Mode::Running => {}
                    Err(error) => return Err(Failure::file(&wanted.path, &error)),
                }
                if found.waiting_bytes >= limit {
                    self.store_waiting(&mut found)?;
                }
            }
            Ok(found)
        };
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
            let joined = workers.into_iter().map(|worker| worker.join());
            joined.map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        })
    }

    /// Stores the waiting changes, and returns the sorted pieces of each item.
    pub(super) fn store(&self, all: Vec<Found>) -> Result<HashMap<usize, Vec<Piece>>, Failure> {
        let mut pieces = HashMap::<_, Vec<Piece>>::new();
        for mut found in all {
            self.store_waiting(&mut found)?;
            for (item, piece) in found.stored {
                pieces.entry(item).or_default().push(piece);
            }
        }
        pieces.values_mut().for_each(|pieces| pieces.sort_by_key(|piece| piece.offset));
        Ok(pieces)
    }

    fn compare(&self, file: &WantedFile, start: u64, bytes: &[u8], found: &mut Found) {
        let end = start + bytes.len() as u64;
        let part = |from: u64, to: u64| &bytes[(from - start) as usize..(to - start) as usize];
        let known = &file.known[file.known.partition_point(|piece| piece.offset < start)..];
        let mut done = start;
        for piece in known.iter().take_while(|piece| piece.end() <= end) {
            // A short piece joins a change beside it, or else every append would leave one.
            if piece.length >= self.sizes.min_bytes() as u64
                && self.packer.codec.id(part(piece.offset, piece.end())) == piece.id
            {
                found.add_change(file.item, done, part(done, piece.offset));
                found.stored.push((file.item, *piece));
                done = piece.end();
            }
        }
        found.add_change(file.item, done, part(done, end));
    }

    fn store_waiting(&self, found: &mut Found) -> Result<(), Failure> {
        let (mut places, mut pieces) = (Vec::new(), Vec::new());
        let seed = self.packer.codec.cut_seed();
        for (item, mut offset, bytes) in found.waiting.drain(..) {
            let mut add = |piece: Bytes| {
                places.push((item, offset, piece.len() as u64));
                offset += piece.len() as u64;
                pieces.push(piece);
            };
            // Cutting a piece at each change would make it ever smaller.
            if bytes.len() <= self.sizes.max_bytes() {
                add(bytes);
                continue;
            }
            let mut cutter = Cutter::of_bytes(bytes, self.sizes, seed);
            while let Some(piece) = cutter.next_piece().map_err(Failure::internal)? {
                add(piece);
            }
        }
        for ((item, offset, length), id) in places.into_iter().zip(self.packer.add_all(&pieces)?) {
            found.stored.push((item, Piece { offset, length, id }));
        }
        found.waiting_bytes = 0;
        Ok(())
    }
}

impl Found {
    fn add_change(&mut self, item: usize, offset: u64, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.waiting.push((item, offset, Bytes::copy_from_slice(bytes)));
            self.waiting_bytes += bytes.len();
        }
    }
}
