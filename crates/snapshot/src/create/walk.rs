//! Lists the items below some paths, with their metadata and without their content.

use super::{Plan, reader::Scan};
use crate::{
    Problem,
    format::{FileContent, FileTime, Item, Kind, Meta},
    patterns::Patterns,
};
use client::{DataDir, Failure};
use rustix::io::Errno;
use serde_bytes::ByteBuf;
use std::{
    ffi::OsString,
    fs::{self, Metadata},
    io,
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::{FileTypeExt, MetadataExt},
    },
    path::{Path, PathBuf},
};

/// The most bytes of an attribute's value, and of the list of a file's attributes, on Linux.
const XATTR_BYTES: usize = 64 << 10;

/// The real places of the paths, sorted, and the deepest directory that has or is all of them.
pub(super) fn resolve(paths: &[PathBuf]) -> Result<(PathBuf, Vec<PathBuf>), Failure> {
    let real = |path: &PathBuf| path.canonicalize().map_err(|error| Failure::file(path, &error));
    let mut paths = paths.iter().map(real).collect::<Result<Vec<_>, _>>()?;
    paths.sort();
    paths.dedup_by(|later, earlier| later.starts_with(&*earlier));
    let first = paths.first().ok_or_else(|| Failure::usage("name a path to save"))?;
    let has_all = |dir: &&Path| dir.is_dir() && paths.iter().all(|path| path.starts_with(dir));
    let top = first.ancestors().find(has_all).unwrap_or(Path::new("/")).to_path_buf();
    Ok((top, paths))
}

struct Walk<'a> {
    top: &'a Path,
    exclude: Patterns,
    one_file_system: bool,
    /// The device and inode of the node's data directory.
    own_data: Option<(u64, u64)>,
    buffer: Vec<u8>,
    scan: Scan,
}

/// Returns the directory to which the paths of the items are relative.
pub(super) fn list(
    plan: &Plan,
    paths: &[PathBuf],
    data: &DataDir,
) -> Result<(PathBuf, Scan), Failure> {
    let (top, paths) = resolve(paths)?;
    let mut walk = Walk {
        top: &top,
        exclude: Patterns::new(&plan.exclude)?,
        one_file_system: plan.one_file_system,
        own_data: fs::metadata(data.root()).ok().map(|it| (it.dev(), it.ino())),
        buffer: vec![0; XATTR_BYTES],
        scan: Scan::default(),
    };
    let mut previous = &top;
    for path in &paths {
        let mut between: Vec<_> =
            path.ancestors().skip(1).take_while(|dir| !previous.starts_with(dir)).collect();
        while let Some(dir) = between.pop() {
            walk.add(dir, fs::symlink_metadata(dir)).map_err(|error| Failure::file(dir, &error))?;
        }
        walk.add_tree(path)?;
        previous = path;
    }
    let scan = walk.scan;
    Ok((top, scan))
}

impl Walk<'_> {
    fn relative<'p>(&self, path: &'p Path) -> &'p [u8] {
        let rest = &path.as_os_str().as_bytes()[self.top.as_os_str().len()..];
        rest.strip_prefix(b"/").unwrap_or(rest)
    }

    fn add_tree(&mut self, start: &Path) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::file(start, &error);
        let metadata = fs::symlink_metadata(start).map_err(failed)?;
        if metadata.file_type().is_fifo() || metadata.file_type().is_block_device() {
            return Err(Failure::usage(format!(
                "{} is no file or directory",
                client::text::path(start)
            ))
            .next("to save its content, pass that to --stdin"));
        }
        let device = metadata.dev();
        let mut waiting = vec![(start.to_path_buf(), Ok(metadata))];
        while let Some((path, metadata)) = waiting.pop() {
            if path != start && self.exclude.matches(self.relative(&path)) {
                continue;
            }
            let stays =
                !self.one_file_system || metadata.as_ref().is_ok_and(|it| it.dev() == device);
            let is_directory = self.add(&path, metadata);
            match is_directory.and_then(|is_directory| {
                if is_directory && stays { children(&path) } else { Ok(Vec::new()) }
            }) {
                Ok(children) => waiting
                    .extend(children.into_iter().rev().map(|(name, it)| (path.join(name), it))),
                Err(error) if path == start => return Err(failed(error)),
                Err(error) => self.scan.note_unreadable(self.relative(&path), &error),
            }
        }
        Ok(())
    }

    /// Adds one item, and returns whether it is a directory to enter.
    fn add(&mut self, path: &Path, metadata: io::Result<Metadata>) -> io::Result<bool> {
        let (metadata, relative) = (metadata?, self.relative(path));
        if self.own_data == Some((metadata.dev(), metadata.ino())) {
            self.scan
                .notes
                .push(Problem::new(relative, "skipped, because it has this node's keys and store"));
            return Ok(false);
        }
        let kind = match metadata.file_type() {
            it if it.is_file() => Kind::File(content_of(&metadata)),
            it if it.is_dir() => Kind::Directory,
            it if it.is_symlink() => {
                Kind::Symlink(fs::read_link(path)?.into_os_string().into_vec().into())
            }
            it if it.is_fifo() => Kind::Fifo,
            it if it.is_char_device() => Kind::CharacterDevice(metadata.rdev()),
            it if it.is_block_device() => Kind::BlockDevice(metadata.rdev()),
            // A socket means nothing without the process that listens at it.
            _ => return Ok(false),
        };
        let xattrs = self.xattrs(path).unwrap_or_else(|error| {
            let reason = format!("its extended attributes cannot be read: {error}");
            self.scan.notes.push(Problem::new(relative, reason));
            Vec::new()
        });
        self.scan.items.push(Item {
            path: relative.into(),
            kind,
            meta: Meta { xattrs, ..meta_of(&metadata) },
        });
        Ok(metadata.is_dir())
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
fn children(dir: &Path) -> io::Result<Vec<(OsString, io::Result<Metadata>)>> {
    let entries =
        fs::read_dir(dir)?.map(|entry| entry.map(|entry| (entry.file_name(), entry.metadata())));
    let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(entries)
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
