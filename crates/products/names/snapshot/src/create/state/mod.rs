//! Saves the state of a service: files that change in place, of a program that should hardly pause.
//!
//! While the program is frozen, this only lists the files and finds or clones what has changed. It
//! flushes files and stores large new ones before that, and compresses and stores the rest afterwards.

mod changes;
mod cleaning;
mod stamps;

use super::{SnapshotPlan, cutter::Sizes, packer::Packer, parent::Parent, reader::Scan, walk};
use crate::{
    Node, Snapshot,
    blocks::{BlockReader, read_root},
    codec::ChunkCodec,
    format::{self, Extent, Item, ItemKind, Root},
};
use api::{
    StateCost,
    request::{call, list::GetBlock},
};
use changes::{Comparison, Mode, Piece, WantedFile};
use client::{
    DataDir, Failure,
    content::{blocks::Take, send},
    machine, text,
};
use identity::Digest;
use objects::Cid;
use stamps::Stamps;
use std::{
    collections::HashMap,
    ffi::OsStr,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// If files have grown by more than this, they are stored once while the program still runs.
const DRAFT_BYTES: u64 = 32 << 20;

/// Freezes the program, and blocks until it has stopped. Dropping the result thaws it.
pub type Freeze = Box<dyn FnOnce() -> Result<Box<dyn Send>, Failure> + Send>;

pub struct StatePlan {
    /// Snapshots share their data only within a series.
    pub series: Digest,
    /// Its parent directory takes temporary files.
    pub dir: PathBuf,
    pub last: Option<Cid>,
    /// `None` if no program runs.
    pub freeze: Option<Freeze>,
}

/// Takes a snapshot of transient blocks, without a name. Returns the last one if nothing has changed.
///
/// # Errors
/// If a file cannot be read, or the node fails.
pub async fn save_state(node: &Node, data: &DataDir, plan: StatePlan) -> Result<Cid, Failure> {
    let StatePlan { series, dir, last, freeze } = plan;
    let codec = Arc::new(ChunkCodec::new(None));
    let (blocks, data) = (BlockReader::new(node), data.clone());
    // If the last snapshot is lost, all files are read again.
    let root = match last {
        Some(cid) => read_root(&**node, cid).await.ok().filter(|root| root.series == series),
        None => None,
    };
    let produce = move |take: &Take<'_>| {
        let read = |(cid, root)| Snapshot::read(blocks, cid, root, codec.clone()).ok();
        let mut last = last.zip(root).and_then(read);
        let parent = last.as_mut().map(Parent::of_state).transpose()?.unwrap_or_default();
        let packer = Packer::new(&codec, series, &parent, take).transient(machine::nonce()?);
        let top = dir.canonicalize().map_err(|error| Failure::file(&dir, &error))?;
        let run =
            Run { top: &top, data: &data, last: last.as_ref(), parent: &parent, packer: &packer };
        let (items, pause) = run.read(freeze)?;
        let new_bytes = packer.plain_bytes();
        let index = packer.add_index(&format::encode_index(&items)?)?;
        if let Some(last) = &last {
            if last.index == index && parent.is_whole {
                return Ok(last.cid);
            }
            cleaning::move_pieces(last, &parent, &items, &index, new_bytes, &packer)?;
        }
        Ok(packer.add_root(&items, index, None, Some(text::as_ms(pause)))?.0)
    };
    Ok(send::send_missing(node.clone(), produce).await?.0)
}

/// The series of a snapshot and what it has cost, from its root block.
///
/// # Errors
/// If the block is not a root.
pub fn describe_state(root: &[u8]) -> Result<(Digest, Option<StateCost>), Failure> {
    format::decode(root).map(|root: Root| (root.series, root.cost))
}

/// Runs `read` while the node keeps the snapshot of a state, even if a newer one replaces it.
///
/// # Errors
/// Those of `read`, or if the node fails.
pub async fn while_kept<T>(
    node: &Node,
    root: Cid,
    read: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let renew = async {
        loop {
            tokio::time::sleep(Duration::from_millis(protocol::transient::RENEW_MS)).await;
            // If the node fails or has lost the snapshot, `read` reports it.
            drop(call(&**node, GetBlock { cid: root }).await);
        }
    };
    tokio::select! {
        result = read => result,
        never = renew => never,
    }
}

struct Run<'a> {
    top: &'a Path,
    data: &'a DataDir,
    last: Option<&'a Snapshot>,
    parent: &'a Parent,
    packer: &'a Packer<'a>,
}

/// The pieces that files had while the program ran.
type Draft = HashMap<PathBuf, Vec<Piece>>;

impl Run<'_> {
    /// Returns all items with their content stored, and how long the program was frozen.
    fn read(&self, freeze: Option<Freeze>) -> Result<(Vec<Item>, Duration), Failure> {
        let mut stamps = Stamps::new(self.top).map_err(|error| Failure::file(self.top, &error))?;
        let (comparison, mut draft) = self.prepare(&mut stamps, freeze.is_some())?;

        let began = Instant::now();
        let frozen = freeze.map(|freeze| freeze()).transpose()?;
        let Scan { mut items, left_out, .. } = self.list()?;
        if let Some(problem) = left_out.first() {
            return Err(Failure::usage(format!("{}: {}", problem.path, problem.reason)));
        }
        let mut files = self.changed_files(&items, &stamps, &mut draft);
        let mode = if frozen.is_some() { Mode::Frozen } else { Mode::Settled };
        let clones = match mode {
            Mode::Frozen => changes::clone_large(&mut files, disk::parent_dir(self.top)),
            _ => Vec::new(),
        };
        let found = comparison.run(&files, mode)?;
        let pause = frozen.map(drop).map_or(Duration::ZERO, |()| began.elapsed());

        let mut pieces = comparison.store(found)?;
        pieces.extend(comparison.store(comparison.run(&clones, Mode::Settled)?)?);
        self.fill(&mut items, &stamps, pieces);
        Ok((items, pause))
    }

    /// Does the work that is possible while the program runs. Nothing of this listing enters the
    /// snapshot: the program can swap a directory for a link meanwhile.
    fn prepare(&self, stamps: &mut Stamps, runs: bool) -> Result<(Comparison<'_>, Draft), Failure> {
        let items = self.list()?.items;
        let files = self.changed_files(&items, stamps, &mut Draft::new());
        stamps.flush(self.top, &items, &files).map_err(|error| Failure::file(self.top, &error))?;
        let sizes = items.iter().filter_map(Item::file).map(|content| content.size);
        let sizes = Sizes::of_state(sizes.fold(0, u64::saturating_add));
        let comparison = Comparison { packer: self.packer, sizes };
        let growth =
            |file: &WantedFile| file.size.saturating_sub(file.known.last().map_or(0, Piece::end));
        if !runs || files.iter().map(growth).fold(0, u64::saturating_add) <= DRAFT_BYTES {
            return Ok((comparison, Draft::new()));
        }
        let mut pieces = comparison.store(comparison.run(&files, Mode::Running)?)?;
        let draft = files.into_iter().filter_map(|it| Some((it.path, pieces.remove(&it.item)?)));
        Ok((comparison, draft.collect()))
    }

    fn list(&self) -> Result<Scan, Failure> {
        Ok(walk::list(&SnapshotPlan::default(), &[self.top.into()], self.data)?.1)
    }

    /// The files that must be read, each under its first name.
    fn changed_files(&self, items: &[Item], stamps: &Stamps, draft: &mut Draft) -> Vec<WantedFile> {
        let (mut files, mut first_names) = (Vec::new(), HashMap::new());
        for (at, item) in items.iter().enumerate() {
            let Some(content) = item.file() else { continue };
            let first = content.linked.map_or(at, |inode| *first_names.entry(inode).or_insert(at));
            if first == at && stamps.unchanged(self.parent, item).is_none() {
                let path = self.top.join(OsStr::from_bytes(&item.path));
                let known = draft.remove(&path).unwrap_or_else(|| self.last_pieces(item));
                files.push(WantedFile { item: at, path, size: content.size, known, clone: None });
            }
        }
        files
    }

    /// The pieces that a file had in the last snapshot, as far as the node still has them.
    fn last_pieces(&self, item: &Item) -> Vec<Piece> {
        let (mut pieces, mut offset) = (Vec::new(), 0_u64);
        let old = self.parent.item(&item.path).and_then(Item::file);
        for extent in old.iter().flat_map(|content| &content.extents) {
            offset = offset.saturating_add(match *extent {
                Extent::Hole(bytes) => bytes,
                Extent::Piece(id) => {
                    let Some(location) = self.last.and_then(|it| it.pieces.get(&id)) else { break };
                    let length = location.length.into();
                    pieces.extend(self.parent.segment_of(&id).map(|_| Piece {
                        offset,
                        length,
                        id,
                    }));
                    length
                }
            });
        }
        pieces
    }

    /// Gives each file its extents. `pieces` has those of the changed files.
    fn fill(&self, items: &mut [Item], stamps: &Stamps, mut pieces: HashMap<usize, Vec<Piece>>) {
        let mut first_names = HashMap::new();
        for at in 0..items.len() {
            let Some(mut content) = items[at].file().cloned() else { continue };
            let first = content.linked.map_or(at, |inode| *first_names.entry(inode).or_insert(at));
            if first != at {
                items[at].kind = items[first].kind.clone();
                continue;
            }
            if let Some(old) = stamps.unchanged(self.parent, &items[at]) {
                content.extents.clone_from(&old.extents);
            } else {
                content.extents = extents(&pieces.remove(&at).unwrap_or_default(), content.size);
                content.stamp = content.stamp.filter(|stamp| stamps.is_flushed(stamp));
            }
            items[at].kind = ItemKind::File(content);
        }
    }
}

/// The gaps between sorted pieces are holes.
fn extents(pieces: &[Piece], size: u64) -> Vec<Extent> {
    let hole = |from: u64, to: u64| (from < to).then(|| Extent::Hole(to - from));
    let (mut extents, mut end) = (Vec::with_capacity(pieces.len()), 0);
    for piece in pieces {
        extents.extend(hole(end, piece.offset));
        extents.push(Extent::Piece(piece.id));
        end = piece.end();
    }
    extents.extend(hole(end, size));
    extents
}
