//! Lists the items below some paths, with their metadata and without their content.

use super::{
    SnapshotPlan,
    disks::{self, Anchor},
    reader::Scan,
};
use crate::{
    Problem,
    exclude::Exclude,
    format::{FileContent, FileTime, Item, ItemKind, Meta},
};
use client::{DataDir, Failure};
use rustix::io::Errno;
use serde_bytes::ByteBuf;
use std::{
    collections::HashSet,
    fs::{self, Metadata},
    io,
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::{FileTypeExt, MetadataExt},
    },
    path::{Path, PathBuf},
};

/// The maximum number of bytes of an attribute's value, and of the list of a file's attributes, on
/// Linux.
const XATTR_BYTES: usize = 64 << 10;

/// The real places of the paths, sorted, and the deepest directory that has or is all of them.
pub(super) fn resolve(paths: &[PathBuf]) -> Result<(PathBuf, Vec<PathBuf>), Failure> {
    let real = |path: &PathBuf| path.canonicalize().map_err(|error| Failure::file(path, &error));
    let mut paths = paths.iter().map(real).collect::<Result<Vec<_>, _>>()?;
    paths.sort();
    paths.dedup();
    let first = paths.first().ok_or_else(|| Failure::usage("name a path to save"))?;
    let has_all = |dir: &&Path| dir.is_dir() && paths.iter().all(|path| path.starts_with(dir));
    let top = first.ancestors().find(has_all).unwrap_or(Path::new("/")).to_path_buf();
    Ok((top, paths))
}

struct Walk<'a> {
    top: &'a Path,
    /// The paths that the user has named, sorted. Nothing keeps them out.
    named: &'a [PathBuf],
    exclude: Exclude,
    mount_points: HashSet<PathBuf>,
    one_file_system: bool,
    /// The device and inode of the node's data directory.
    own_data: Option<(u64, u64)>,
    buffer: Vec<u8>,
    scan: Scan,
}

/// Returns the directory to which the paths of the items are relative.
pub(super) fn list(
    plan: &SnapshotPlan,
    paths: &[PathBuf],
    data: &DataDir,
) -> Result<(PathBuf, Scan), Failure> {
    let (top, paths) = resolve(paths)?;
    let working_dir = plan.directory.as_deref().unwrap_or(Path::new("."));
    let mut walk = Walk {
        top: &top,
        named: &paths,
        exclude: Exclude::new(&plan.exclude, &top, working_dir)?,
        mount_points: disks::mount_points()?,
        one_file_system: plan.one_file_system,
        own_data: fs::metadata(data.root()).ok().map(|it| (it.dev(), it.ino())),
        buffer: vec![0; XATTR_BYTES],
        scan: Scan::default(),
    };
    let mut waiting =
        vec![Visit { path: top.clone(), metadata: fs::symlink_metadata(&top), device: None }];
    while let Some(visit) = waiting.pop() {
        waiting.extend(walk.visit(visit)?.into_iter().rev());
    }
    let Walk { exclude, mut scan, .. } = walk;
    scan.notes.extend(exclude.notes());
    Ok((top, scan))
}

/// A path that the walk has reached.
struct Visit {
    path: PathBuf,
    metadata: io::Result<Metadata>,
    /// The device of the named path that this one belongs to. Without one the walk only passes through,
    /// on its way to a named path.
    device: Option<u64>,
}

impl Walk<'_> {
    fn relative<'p>(&self, path: &'p Path) -> &'p [u8] {
        let rest = &path.as_os_str().as_bytes()[self.top.as_os_str().len()..];
        rest.strip_prefix(b"/").unwrap_or(rest)
    }

    /// Adds a path if it is wanted, and returns what to visit below it, sorted.
    fn visit(&mut self, Visit { path, metadata, device }: Visit) -> Result<Vec<Visit>, Failure> {
        let first = self.named.partition_point(|named| *named < path);
        let count = self.named[first..].partition_point(|named| named.starts_with(&path));
        let named_below = &self.named[first..first + count];
        let is_named = named_below.first() == Some(&path);
        let is_directory = metadata.as_ref().is_ok_and(Metadata::is_dir);
        let relative = self.relative(&path);
        let is_wanted =
            is_named || (device.is_some() && !self.exclude.matches(relative, is_directory));
        let listed = metadata.and_then(|metadata| {
            let is_wanted = is_wanted && self.may_save(&path, &metadata, is_named)?;
            // The directory that has all named paths is not itself part of the snapshot.
            if is_wanted || (!named_below.is_empty() && path != self.top) {
                self.add(&path, &metadata)?;
            }
            if is_named || (is_wanted && is_directory && self.mount_points.contains(&path)) {
                self.scan.anchors.push(Anchor::new(relative, is_named, &metadata));
            }
            let device = if is_named { Some(metadata.dev()) } else { device };
            let enters = is_wanted
                && is_directory
                && (!self.one_file_system || device == Some(metadata.dev()));
            enters.then(|| children(&path, device)).transpose()
        });
        match listed {
            Ok(Some(children)) => return Ok(children),
            Ok(None) => {}
            Err(error) if !named_below.is_empty() => return Err(Failure::file(&path, &error)),
            Err(error) if is_wanted => self.scan.note_unreadable(relative, &error),
            Err(_) => {}
        }
        let depth = path.components().count();
        let mut next: Vec<_> =
            named_below.iter().filter_map(|named| named.iter().nth(depth)).collect();
        next.dedup();
        let pass =
            |path: PathBuf| Visit { metadata: fs::symlink_metadata(&path), path, device: None };
        Ok(next.into_iter().map(|name| pass(path.join(name))).collect())
    }

    /// # Errors
    /// For a named path that cannot be what the user means.
    fn may_save(&mut self, path: &Path, metadata: &Metadata, is_named: bool) -> io::Result<bool> {
        let is_own_data = self.own_data == Some((metadata.dev(), metadata.ino()));
        let is_stream = metadata.file_type().is_fifo() || metadata.file_type().is_block_device();
        match (is_named, is_own_data) {
            (true, true) => {
                return Err(io::Error::other(
                    "it has this node's keys and store; save them with 'polity backup'",
                ));
            }
            (true, false) if is_stream => {
                return Err(io::Error::other(
                    "it is not a file or directory; pass its content to --stdin",
                ));
            }
            (false, true) => self.scan.notes.push(Problem::new(
                self.relative(path),
                "skipped, because it has this node's keys and store",
            )),
            (_, false) => {}
        }
        Ok(!is_own_data)
    }

    fn add(&mut self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let relative = self.relative(path);
        let kind = match metadata.file_type() {
            it if it.is_file() => ItemKind::File(content_of(metadata)),
            it if it.is_dir() => ItemKind::Directory,
            it if it.is_symlink() => {
                ItemKind::Symlink(fs::read_link(path)?.into_os_string().into_vec().into())
            }
            it if it.is_fifo() => ItemKind::Fifo,
            it if it.is_char_device() => ItemKind::CharacterDevice(metadata.rdev()),
            it if it.is_block_device() => ItemKind::BlockDevice(metadata.rdev()),
            // A socket means nothing without the process that listens at it.
            _ => return Ok(()),
        };
        let xattrs = self.xattrs(path).unwrap_or_else(|error| {
            let reason = format!("its extended attributes cannot be read: {error}");
            self.scan.notes.push(Problem::new(relative, reason));
            Vec::new()
        });
        self.scan.items.push(Item {
            path: relative.into(),
            kind,
            meta: Meta { xattrs, ..meta_of(metadata) },
            is_mount_point: false,
        });
        Ok(())
    }

    fn xattrs(&mut self, path: &Path) -> io::Result<Vec<(ByteBuf, ByteBuf)>> {
        let length = match rustix::fs::llistxattr(path, &mut self.buffer[..]) {
            Err(Errno::NOTSUP | Errno::NOENT) => 0,
            listed => listed?,
        };
        let names = self.buffer[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty());
        let mut names: Vec<_> = names.map(<[u8]>::to_vec).collect();
        names.sort();
        let with_value = |name: Vec<u8>| {
            let length = rustix::fs::lgetxattr(path, &name[..], &mut self.buffer[..])?;
            Ok((name.into(), self.buffer[..length].to_vec().into()))
        };
        names.into_iter().map(with_value).collect()
    }
}

/// The entries of a directory, sorted by name.
fn children(dir: &Path, device: Option<u64>) -> io::Result<Vec<Visit>> {
    let visit =
        |entry: fs::DirEntry| Visit { path: entry.path(), metadata: entry.metadata(), device };
    let mut visits =
        fs::read_dir(dir)?.map(|entry| entry.map(visit)).collect::<io::Result<Vec<_>>>()?;
    visits.sort_by(|one, other| one.path.as_os_str().cmp(other.path.as_os_str()));
    Ok(visits)
}

pub(super) fn meta_of(metadata: &Metadata) -> Meta {
    let modified = (metadata.mtime(), metadata.mtime_nsec() as u32);
    Meta {
        mode: metadata.mode() & 0o7777,
        uid: metadata.uid(),
        gid: metadata.gid(),
        modified,
        xattrs: Vec::new(),
    }
}

pub(super) fn changed_at(metadata: &Metadata) -> FileTime {
    (metadata.ctime(), metadata.ctime_nsec() as u32)
}

/// A file before it is read.
pub(super) fn content_of(metadata: &Metadata) -> FileContent {
    FileContent {
        size: metadata.len(),
        extents: Vec::new(),
        stamp: Some((metadata.ino(), changed_at(metadata))),
        linked: (metadata.nlink() > 1).then(|| (metadata.dev(), metadata.ino())),
    }
}
