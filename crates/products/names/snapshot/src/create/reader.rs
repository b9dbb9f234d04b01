//! Reads the content of a snapshot. One thread cuts large files and streams; the others read small
//! files, and seal all pieces.

use super::{
    SnapshotPlan, Source,
    cutter::{Cutter, FILE_PIECES, SMALL_FILE_BYTES},
    disks::{self, Anchor, Guard},
    file::{OpenFile, PENDING, ReadFile, prefetch_small, read_small},
    hooks,
    packer::{BUNDLE_BYTES, BUNDLE_PIECES, Packer},
    parent::Parent,
    walk,
};
use crate::{
    Problem, ProgressCallback,
    codec::Sealer,
    format::{Extent, FileContent, Item, ItemKind, Meta},
    worker_count,
};
use bytes::Bytes;
use client::{DataDir, Failure, machine};
use concurrency::lock;
use identity::Digest;
use std::{
    collections::{BTreeSet, HashMap},
    ffi::OsStr,
    fs::File,
    io::{self, Read},
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    process::Stdio,
    sync::{Arc, Mutex, mpsc},
};

/// Threads beyond one for each processor, because some always wait for the disk.
const WAITING_THREADS: usize = 4;
/// More than one buffer of the cutter, so that the threads have work while it reads the next.
const QUEUED_JOBS: usize = 24;

/// The items of a snapshot, and what happened to those that are not simply in it.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) items: Vec<Item>,
    pub(super) unchanged: u64,
    pub(super) left_out: Vec<Problem>,
    pub(super) notes: Vec<Problem>,
    pub(super) anchors: Vec<Anchor>,
    /// Paths that were listed, and gone when their turn came.
    pub(super) vanished: Vec<Vec<u8>>,
}

impl Scan {
    pub(super) fn note_unreadable(&mut self, path: &[u8], error: &io::Error) {
        if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) {
            self.vanished.push(path.into());
        } else {
            self.left_out.push(Problem::io(path, error));
        }
    }
}

/// Work for a thread. Numbers are positions among the items, and among the extents of one.
enum ReadWork {
    SmallFiles(Vec<(usize, PathBuf)>),
    Piece(usize, usize, Bytes),
}

/// The results of the threads.
#[derive(Default)]
struct Results {
    files: Vec<(usize, io::Result<ReadFile>)>,
    pieces: Vec<(usize, usize, Digest)>,
}

/// Hands jobs to the threads.
struct Feeder<'a> {
    jobs: mpsc::SyncSender<ReadWork>,
    seed: u64,
    progress: &'a (dyn Fn(u64) + Sync),
}

pub(super) fn read(
    plan: &SnapshotPlan,
    data: &DataDir,
    parent: &Parent,
    guard: Guard,
    packer: &Packer<'_>,
    progress: &ProgressCallback,
) -> Result<Scan, Failure> {
    let Source::Paths(paths) = &plan.source else {
        let mut scan = Scan::default();
        let results = with_workers(packer, &|bytes| progress(bytes, None), |feeder| {
            scan.items.push(read_stream(plan, feeder)?);
            Ok(Vec::new())
        })?;
        apply(&mut scan, Path::new(""), results, &[]);
        return Ok(scan);
    };
    let (top, mut scan) = walk::list(plan, paths, data)?;
    guard.check(&top, &mut scan, parent.items())?;
    let mut wanted = Vec::new();
    let mut first_names = HashMap::new();
    let mut further_names = Vec::new();
    for (at, item) in scan.items.iter_mut().enumerate() {
        let old = parent.unchanged(item).filter(|_| !plan.read_all);
        let ItemKind::File(content) = &mut item.kind else { continue };
        let first = content.linked.map_or(at, |inode| *first_names.entry(inode).or_insert(at));
        match old {
            _ if first != at => further_names.push((at, first)),
            Some(old) => content.extents.clone_from(&old.extents),
            None => wanted.push((at, content.size)),
        }
        scan.unchanged += u64::from(old.is_some());
    }
    let total = wanted.iter().map(|(_, size)| size).sum();
    let path_of = |at: usize| top.join(OsStr::from_bytes(&scan.items[at].path));
    let results = with_workers(packer, &|bytes| progress(bytes, Some(total)), |feeder| {
        feeder.read_files(wanted.iter().map(|(at, size)| (*at, path_of(*at), *size)))
    })?;
    apply(&mut scan, &top, results, &further_names);
    disks::report_vanished(&top, &mut scan);
    Ok(scan)
}

/// Runs `feed` on this thread, and its jobs on the others.
fn with_workers(
    packer: &Packer<'_>,
    progress: &(dyn Fn(u64) + Sync),
    feed: impl FnOnce(&Feeder<'_>) -> Result<Vec<(usize, io::Result<ReadFile>)>, Failure>,
) -> Result<Results, Failure> {
    let (jobs, queue) = mpsc::sync_channel(QUEUED_JOBS);
    // Feeding fails when the last thread has dropped the queue.
    let queue = Arc::new(Mutex::new(queue));
    std::thread::scope(|scope| {
        let spawn = |queue: Arc<Mutex<mpsc::Receiver<ReadWork>>>| {
            scope.spawn(move || {
                let mut sealer = packer.codec.sealer()?;
                let mut results = Results::default();
                let next = || lock(&queue).recv().ok();
                while let Some(job) = next() {
                    progress(work(job, packer, &mut sealer, &mut results)?);
                }
                Ok::<_, Failure>(results)
            })
        };
        let workers: Vec<_> =
            std::iter::repeat_n(queue, worker_count() + WAITING_THREADS).map(spawn).collect();
        let fed = feed(&Feeder { jobs, seed: packer.codec.cut_seed(), progress });
        let mut all = Results::default();
        for worker in workers {
            let results = worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            all.files.extend(results.files);
            all.pieces.extend(results.pieces);
        }
        all.files.extend(fed?);
        Ok(all)
    })
}

/// Returns the bytes that are done.
fn work(
    job: ReadWork,
    packer: &Packer<'_>,
    sealer: &mut Sealer<'_>,
    results: &mut Results,
) -> Result<u64, Failure> {
    let (mut places, mut pieces) = (Vec::new(), Vec::new());
    match job {
        ReadWork::Piece(item, extent, piece) => {
            places.push((item, extent));
            pieces.push(piece);
        }
        ReadWork::SmallFiles(files) => {
            files.iter().for_each(|(_, path)| prefetch_small(path));
            for (item, path) in files {
                let mut parts = Vec::new();
                let read = read_small(&path, &mut parts);
                if let Ok(file) = &read {
                    let pending =
                        file.content.extents.iter().enumerate().filter(|(_, it)| **it == PENDING);
                    places.extend(pending.map(|(extent, _)| (item, extent)));
                    pieces.append(&mut parts);
                }
                results.files.push((item, read));
            }
        }
    }
    // Files may have grown since they were listed, and need more than one chunk.
    let mut ids = Vec::with_capacity(pieces.len());
    let mut rest = &pieces[..];
    while !rest.is_empty() {
        let sums =
            rest.iter().scan(0, |sum, piece| Some(std::mem::replace(sum, *sum + piece.len())));
        let (bundle, later) =
            rest.split_at(sums.take_while(|before| *before < BUNDLE_BYTES).count());
        ids.extend(packer.add(sealer, bundle)?);
        rest = later;
    }
    results
        .pieces
        .extend(places.into_iter().zip(ids).map(|((item, extent), id)| (item, extent, id)));
    Ok(pieces.iter().map(|piece| piece.len() as u64).sum())
}

/// Puts what was read into the items, and removes those that could not be read.
fn apply(scan: &mut Scan, top: &Path, mut results: Results, further_names: &[(usize, usize)]) {
    let mut unread = BTreeSet::new();
    results.files.sort_by_key(|(at, _)| *at);
    for (at, read) in results.files {
        let item = &mut scan.items[at];
        match read {
            Ok(ReadFile { content, meta, has_changed }) => {
                item.kind = ItemKind::File(content);
                item.meta = Meta { xattrs: std::mem::take(&mut item.meta.xattrs), ..meta };
                scan.notes.extend(
                    has_changed.then(|| Problem::new(&item.path, "it changed while it was read")),
                );
            }
            Err(error) => {
                let path = item.path.clone();
                scan.note_unreadable(&path, &error);
                unread.insert(at);
            }
        }
    }
    for (at, extent, id) in results.pieces.into_iter().filter(|(at, ..)| !unread.contains(at)) {
        if let ItemKind::File(content) = &mut scan.items[at].kind {
            content.extents[extent] = Extent::Piece(id);
        }
    }
    for (at, first) in further_names.iter().copied() {
        let Item { kind, meta, .. } = scan.items[first].clone();
        (scan.items[at].kind, scan.items[at].meta) = (kind, meta);
        if unread.contains(&first) {
            let path = scan.items[at].path.clone();
            let error = top.join(OsStr::from_bytes(&path)).symlink_metadata().err();
            let other = || io::Error::other("another name of it could not be read");
            scan.note_unreadable(&path, &error.unwrap_or_else(other));
            unread.insert(at);
        }
    }
    let mut positions = 0..;
    scan.items.retain(|_| positions.next().is_some_and(|at| !unread.contains(&at)));
}

impl Feeder<'_> {
    fn send(&self, job: ReadWork) -> io::Result<()> {
        self.jobs.send(job).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    }

    /// Reads the large ones of some files, and passes the small ones on in bundles.
    fn read_files(
        &self,
        files: impl Iterator<Item = (usize, PathBuf, u64)>,
    ) -> Result<Vec<(usize, io::Result<ReadFile>)>, Failure> {
        let (mut large, mut bundle, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (item, path, size) in files {
            if size > SMALL_FILE_BYTES {
                let cut = |data: io::Take<&File>, extents: &mut Vec<Extent>| {
                    self.cut(item, data, extents)
                };
                match OpenFile::open(&path).and_then(|file| file.read_with(cut)) {
                    // The threads have ended, and tell why.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                        return Err(Failure::internal(error));
                    }
                    read => {
                        let holes = read.iter().flat_map(|it| &it.content.extents);
                        (self.progress)(
                            holes
                                .map(|it| if let Extent::Hole(bytes) = it { *bytes } else { 0 })
                                .sum(),
                        );
                        large.push((item, read));
                    }
                }
                continue;
            }
            bundle.push((item, path));
            bytes += size as usize;
            if bytes >= BUNDLE_BYTES || bundle.len() == BUNDLE_PIECES {
                self.send(ReadWork::SmallFiles(std::mem::take(&mut bundle)))
                    .map_err(Failure::internal)?;
                bytes = 0;
            }
        }
        self.send(ReadWork::SmallFiles(bundle)).map_err(Failure::internal)?;
        Ok(large)
    }

    /// Cuts data into pieces, adds an extent for each, and returns their bytes.
    fn cut(&self, item: usize, data: impl Read, extents: &mut Vec<Extent>) -> io::Result<u64> {
        let mut cutter = Cutter::new(data, FILE_PIECES, self.seed);
        let mut total = 0;
        while let Some(piece) = cutter.next_piece()? {
            total += piece.len() as u64;
            self.send(ReadWork::Piece(item, extents.len(), piece))?;
            extents.push(PENDING);
        }
        Ok(total)
    }
}

/// Reads stdin or the output of a command, as a file with the last part of the snapshot's name.
fn read_stream(plan: &SnapshotPlan, feeder: &Feeder<'_>) -> Result<Item, Failure> {
    let mut content = FileContent::default();
    let read = match &plan.source {
        Source::Command(line) => {
            let mut command = hooks::strict_shell(plan, line)?;
            let mut child = hooks::spawn("--stdout-of", command.stdout(Stdio::piped()))?;
            let read =
                feeder.cut(0, child.stdout.take().expect("it is piped"), &mut content.extents);
            let status = hooks::check("--stdout-of", child.wait());
            read.is_ok().then_some(status).transpose()?;
            read
        }
        Source::Stdin | Source::Paths(_) => feeder.cut(0, io::stdin().lock(), &mut content.extents),
    };
    let source = if plan.source == Source::Stdin { "stdin" } else { "the output of --stdout-of" };
    content.size = read.map_err(|error| Failure::file(source.as_ref(), &error))?;
    if content.size == 0 {
        return Err(Failure::usage("there is no data to save")
            .next("did the program that produces it fail?"));
    }
    let uid = rustix::process::geteuid().as_raw();
    let gid = rustix::process::getegid().as_raw();
    let meta = Meta {
        mode: 0o600,
        uid,
        gid,
        modified: ((machine::now().0 / 1_000) as i64, 0),
        xattrs: Vec::new(),
    };
    let name = plan.name.rsplit('/').next().unwrap_or_default();
    Ok(Item {
        path: name.as_bytes().into(),
        kind: ItemKind::File(content),
        meta,
        is_mount_point: false,
    })
}
