//! Writes the content of files. It goes chunk by chunk, so that each chunk is fetched once, however
//! many files have pieces of it.

use super::{
    Restored,
    target::{Target, remove_if_present},
};
use crate::{
    Problem, ProgressCallback, Snapshot,
    format::{Extent, FileContent, Item, malformed},
    snapshot::{Location, lost},
    worker_count,
};
use client::{Exit, Failure, machine, text};
use identity::Digest;
use objects::Cid;
use rustix::fs::{Mode, OFlags, SeekFrom};
use std::{
    collections::{BTreeSet, HashMap},
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

/// Chunks that a thread requests together.
const CHUNKS_AT_ONCE: usize = 6;

pub(super) struct Transfer<'a> {
    snapshot: &'a Snapshot,
    target: &'a Target<'a>,
    files: Vec<WantedFile<'a>>,
    /// In the order in which the files need them.
    chunks: Vec<(Cid, Vec<Write>)>,
    positions: HashMap<Cid, usize>,
    segments: BTreeSet<u32>,
    bytes: u64,
}

struct WantedFile<'a> {
    item: &'a Item,
    size: u64,
    /// Pieces that are not written yet. The thread that writes the last one finishes the file.
    missing: AtomicUsize,
    problem: OnceLock<String>,
}

impl WantedFile<'_> {
    /// The first problem of a file counts.
    fn give_up(&self, problem: String) {
        self.problem.get_or_init(|| problem);
    }
}

struct Write {
    piece: Digest,
    file: usize,
    offset: u64,
}

/// The pieces of a file, each with its place in the file and in the snapshot.
fn layout(
    snapshot: &Snapshot,
    content: &FileContent,
) -> Result<Vec<(Digest, u64, Location)>, Failure> {
    let (mut pieces, mut offset) = (Vec::new(), 0_u64);
    for extent in &content.extents {
        offset = offset.saturating_add(match extent {
            Extent::Hole(bytes) => *bytes,
            Extent::Piece(id) => {
                let location = snapshot.locate(id)?;
                pieces.push((*id, offset, location));
                location.length.into()
            }
        });
    }
    if offset == content.size {
        Ok(pieces)
    } else {
        Err(malformed("a file's size does not match its pieces"))
    }
}

fn open(path: &Path, flags: OFlags) -> io::Result<File> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?.into())
}

fn has_piece(
    snapshot: &Snapshot,
    file: &File,
    (id, offset, location): &(Digest, u64, Location),
) -> io::Result<bool> {
    let mut bytes = vec![0; location.length as usize];
    match file.read_exact_at(&mut bytes, *offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| snapshot.codec.id(&bytes) == *id),
    }
}

/// Whether a file of the right size has this content.
pub(super) fn is_in(snapshot: &Snapshot, content: &FileContent, path: &Path) -> io::Result<bool> {
    let file = open(path, OFlags::RDONLY)?;
    let mut end = 0;
    for piece in layout(snapshot, content).map_err(io::Error::other)? {
        if !is_zero(&file, end, piece.1)? || !has_piece(snapshot, &file, &piece)? {
            return Ok(false);
        }
        end = piece.1 + u64::from(piece.2.length);
    }
    is_zero(&file, end, content.size)
}

fn is_zero(file: &File, mut at: u64, end: u64) -> io::Result<bool> {
    while at < end {
        at = match rustix::fs::seek(file, SeekFrom::Data(at)) {
            Err(rustix::io::Errno::NXIO) => end,
            // Without a way to skip holes, they are read.
            found => found.unwrap_or(at).min(end),
        };
        let mut bytes = vec![0; (end - at).min(1 << 20) as usize];
        file.read_exact_at(&mut bytes, at)?;
        if bytes.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += bytes.len() as u64;
    }
    Ok(true)
}

impl<'a> Transfer<'a> {
    pub(super) fn new(snapshot: &'a Snapshot, target: &'a Target<'a>) -> Self {
        let (files, chunks, positions, segments) = Default::default();
        Self { snapshot, target, files, chunks, positions, segments, bytes: 0 }
    }

    /// Plans a file. With `may_be_begun` this looks for the pieces that an earlier attempt has written.
    pub(super) fn add(&mut self, item: &'a Item, may_be_begun: bool) -> Result<(), Failure> {
        let content = item.file().expect("only files have content");
        let mut pieces = layout(self.snapshot, content)?;
        if may_be_begun {
            let partial = self.target.partial_path(item);
            match open(&partial, OFlags::RDWR) {
                // A piece that cannot be read is written again.
                Ok(file) => {
                    pieces.retain(|piece| !has_piece(self.snapshot, &file, piece).unwrap_or(false))
                }
                // It may have its final mode already, which forbids writing.
                Err(_) => {
                    remove_if_present(&partial).map_err(|error| Failure::file(&partial, &error))?
                }
            }
        }
        let file = self.files.len();
        let missing = pieces.len().into();
        self.files.push(WantedFile { item, size: content.size, missing, problem: OnceLock::new() });
        for (piece, offset, location) in pieces {
            let cid = self.snapshot.chunk_of(location);
            let at = *self.positions.entry(cid).or_insert(self.chunks.len());
            if at == self.chunks.len() {
                self.chunks.push((cid, Vec::new()));
            }
            self.chunks[at].1.push(Write { piece, file, offset });
            self.segments.insert(location.segment);
            self.bytes += u64::from(location.length);
        }
        Ok(())
    }

    /// The peak space in use if the chunks are written in their order. A file frees the one that it
    /// replaces only when it is whole.
    fn peak_bytes(&self) -> Result<u64, Failure> {
        let replaced = |file: usize| self.target.replaced_bytes(self.files[file].item);
        let mut missing: Vec<_> =
            self.files.iter().map(|file| file.missing.load(Ordering::Relaxed)).collect();
        let mut freed: u64 = (0..missing.len()).filter(|at| missing[*at] == 0).map(replaced).sum();
        let (mut written, mut peak) = (0_u64, 0_u64);
        for Write { piece, file, .. } in self.chunks.iter().flat_map(|(_, writes)| writes) {
            written += u64::from(self.snapshot.locate(piece)?.length);
            peak = peak.max(written.saturating_sub(freed));
            missing[*file] -= 1;
            if missing[*file] == 0 {
                freed += replaced(*file);
            }
        }
        Ok(peak)
    }

    /// How many threads can write without filling the disk.
    fn thread_count(&self) -> Result<usize, Failure> {
        let free = machine::free_bytes(&self.target.options.target)?;
        if self.bytes <= free {
            // One thread more, because each waits for the node in between.
            return Ok(worker_count() + 1);
        }
        let needed = self.peak_bytes()?;
        if needed <= free {
            return Ok(1);
        }
        let (needed, free) = (text::format_size(needed), text::format_size(free));
        let mut message = format!("the files need {needed}, and the disk has {free} free");
        if self.target.options.force {
            message += "; an old file stays until its replacement is whole";
        }
        Err(Failure::new(Exit::Internal, message)
            .next("free some space and try again, or choose files with --only"))
    }

    pub(super) fn run(
        self,
        progress: &ProgressCallback,
        report: &mut Restored,
    ) -> Result<(), Failure> {
        let threads = self.thread_count()?;
        self.snapshot.prefetch(self.segments.iter().copied())?;
        for file in self.files.iter().filter(|file| file.missing.load(Ordering::Relaxed) == 0) {
            self.write(file, None)?;
        }
        let next = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            let work = || {
                let done = self.work(&next, progress);
                // After a failure the other threads find nothing left to do.
                next.fetch_max(self.chunks.len(), Ordering::Relaxed);
                done
            };
            let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
            workers.into_iter().try_for_each(|it| {
                it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })?;
        for WantedFile { item, size, problem, .. } in self.files {
            let Some(problem) = problem.into_inner() else {
                (report.files, report.bytes) =
                    (report.files + 1, report.bytes.saturating_add(size));
                continue;
            };
            report.problems.push(Problem::new(&item.path, problem));
            let partial = self.target.partial_path(item);
            report.problems.extend(
                remove_if_present(&partial).err().map(|error| Problem::io(&item.path, &error)),
            );
        }
        Ok(())
    }

    fn work(&self, next: &AtomicUsize, progress: &ProgressCallback) -> Result<(), Failure> {
        while let Some(rest @ [_, ..]) =
            self.chunks.get(next.fetch_add(CHUNKS_AT_ONCE, Ordering::Relaxed)..)
        {
            let chunks = &rest[..rest.len().min(CHUNKS_AT_ONCE)];
            let cids: Vec<_> = chunks.iter().map(|(cid, _)| *cid).collect();
            for ((_, writes), sealed) in chunks.iter().zip(self.snapshot.blocks.get(&cids)?) {
                let chunk =
                    sealed.map_err(lost).and_then(|sealed| self.snapshot.codec.open(sealed));
                let mut done = 0;
                for Write { piece, file, offset } in writes {
                    let file = &self.files[*file];
                    match chunk
                        .as_ref()
                        .map_err(Failure::clone)
                        .and_then(|it| self.snapshot.piece_in(it, piece))
                    {
                        Ok(bytes) => {
                            self.write(file, Some((bytes, *offset)))?;
                            done += bytes.len() as u64;
                        }
                        Err(failure) => file.give_up(failure.message),
                    }
                }
                progress(done, Some(self.bytes));
            }
        }
        Ok(())
    }

    /// Writes a piece, if there is one, and finishes the file after its last.
    ///
    /// # Errors
    /// Only if the disk is full. The partial files stay for the next attempt.
    fn write(&self, wanted: &WantedFile<'_>, piece: Option<(&[u8], u64)>) -> Result<(), Failure> {
        let partial = self.target.partial_path(wanted.item);
        let write = || {
            let file = open(&partial, OFlags::WRONLY | OFlags::CREATE)?;
            let mut end = 0;
            if let Some((bytes, offset)) = piece {
                file.write_all_at(bytes, offset)?;
                end = offset + bytes.len() as u64;
                if wanted.missing.fetch_sub(1, Ordering::AcqRel) > 1 {
                    return Ok(());
                }
            }
            if end < wanted.size {
                file.set_len(wanted.size)?;
            }
            self.target.metadata.set(wanted.item, &file)?;
            self.target.place(wanted.item, &partial)
        };
        match wanted.problem.get().map_or_else(write, |_| Ok(())) {
            Err(error) if disk::is_full(&error) => {
                Err(Failure::file(&self.target.path(wanted.item), &error))
            }
            Err(error) => {
                wanted.give_up(client::whole_file::plain(&error));
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }
}
