//! Notices a disk that is missing, so that a snapshot without it does not replace those that have it.

use super::reader::Scan;
use crate::{
    Problem,
    format::{Item, names},
};
use client::{Failure, text};
use std::{
    collections::HashSet,
    ffi::{OsStr, OsString},
    fs::{self, Metadata},
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::MetadataExt,
    },
    path::{Path, PathBuf},
};

const MOUNTS: &str = "/proc/self/mounts";
/// Mounts of these types, and those in these places, come and go with containers, packages and logins.
const TRANSIENT_TYPES: [&[u8]; 3] = [b"overlay", b"fuse.fuse-overlayfs", b"squashfs"];
const TRANSIENT_PLACES: [&str; 5] = ["/proc", "/sys", "/dev", "/run/user", "/run/credentials"];

/// The parts of the last snapshot that must not be missing from a new one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Guard {
    Off,
    /// Files in each named path.
    Paths,
    /// Also each mount point. This needs a last snapshot of the same paths.
    PathsAndMounts,
}

/// A named path or a mount point, as the walk found it.
pub(super) struct Anchor {
    path: Vec<u8>,
    is_named: bool,
    inode: (u64, u64),
}

impl Anchor {
    pub(super) fn new(path: &[u8], is_named: bool, metadata: &Metadata) -> Self {
        Self { path: path.into(), is_named, inode: (metadata.dev(), metadata.ino()) }
    }
}

impl Guard {
    /// Marks the mount points among the listed items, and compares them with the `last` ones.
    pub(super) fn check(self, top: &Path, scan: &mut Scan, last: &[Item]) -> Result<(), Failure> {
        for point in mount_points()? {
            let path = point.strip_prefix(top).ok().map(|it| it.as_os_str().as_bytes());
            if let Some(at) = path.and_then(|path| position(&scan.items, path)) {
                scan.items[at].is_mount_point = scan.items[at].is_directory();
            }
        }
        if self == Self::Off {
            return Ok(());
        }
        let refuse = |path: &[u8], state: &str| match files_in(last, path).count() {
            0 => Ok(()),
            count => Err(missing(format!(
                "{} {state}, and the last snapshot has {} there",
                text::path(&place(top, path)),
                text::plural(count, "file")
            ))),
        };
        for Anchor { path, .. } in scan.anchors.iter().filter(|it| it.is_named) {
            if files_in(&scan.items, path).next().is_none() {
                refuse(path, "has no file to save")?;
                scan.notes.push(Problem::new(path, "it has no file to save"));
            }
        }
        if self == Self::Paths && last.iter().any(|it| it.is_mount_point) {
            let note = "missing mounts are not detected this time, because the last snapshot is of other paths or another machine";
            scan.notes.push(Problem::new(b"", note));
        }
        for old in last.iter().filter(|it| it.is_mount_point && self == Self::PathsAndMounts) {
            let is_missing = match position(&scan.items, &old.path) {
                Some(at) => !scan.items[at].is_mount_point,
                // A directory that exists and is not listed is excluded, or reported as unreadable.
                None => matches!(place(top, &old.path).try_exists(), Ok(false)),
            };
            if is_missing {
                refuse(&old.path, "is not mounted")?;
            }
        }
        Ok(())
    }
}

pub(super) fn missing(message: String) -> Failure {
    Failure::usage(message).next("is the disk mounted? To continue without it, add --allow-missing")
}

/// Reports the paths that vanished during the run. Programs delete files all the time, so a path counts
/// as left out only if its named path or its disk has gone too.
pub(super) fn report_vanished(top: &Path, scan: &mut Scan) {
    if scan.vanished.is_empty() {
        return;
    }
    let is_gone = |anchor: &&Anchor| {
        let now = fs::symlink_metadata(place(top, &anchor.path));
        !now.is_ok_and(|now| (now.dev(), now.ino()) == anchor.inode)
    };
    let gone: HashSet<_> =
        scan.anchors.iter().filter(is_gone).map(|it| place(top, &it.path)).collect();
    for path in std::mem::take(&mut scan.vanished) {
        match place(top, &path).ancestors().find(|it| gone.contains(*it)).map(text::path) {
            Some(anchor) => scan
                .left_out
                .push(Problem::new(&path, format!("{anchor} was removed or unmounted meanwhile"))),
            None => scan.notes.push(Problem::new(&path, "it was deleted meanwhile")),
        }
    }
}

/// The kernel's table also has bind mounts, which device numbers do not show.
pub(super) fn mount_points() -> Result<HashSet<PathBuf>, Failure> {
    let table = disk::if_present(fs::read(MOUNTS));
    let table = table.map_err(|error| Failure::file(MOUNTS.as_ref(), &error))?.unwrap_or_default();
    let point = |line: &[u8]| {
        let mut fields = line.split(|byte| *byte == b' ');
        let (path, kind) = (unescape(fields.nth(1)?), fields.next()?);
        let is_transient = TRANSIENT_TYPES.contains(&kind)
            || TRANSIENT_PLACES.iter().any(|place| path.starts_with(place));
        (!is_transient).then_some(path)
    };
    Ok(table.split(|byte| *byte == b'\n').filter_map(point).collect())
}

/// The kernel writes white space and backslashes as a backslash and three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        bytes.push(digits.iter().fold(0, |sum: u8, digit| (sum << 3) | (digit & 7)));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

fn place(top: &Path, path: &[u8]) -> PathBuf {
    if path.is_empty() { top.into() } else { top.join(OsStr::from_bytes(path)) }
}

fn position(items: &[Item], path: &[u8]) -> Option<usize> {
    items.binary_search_by(|item| names(&item.path).cmp(names(path))).ok()
}

/// The files at or below a path.
fn files_in<'a>(items: &'a [Item], path: &'a [u8]) -> impl Iterator<Item = &'a Item> {
    let is_inside = move |item: &&Item| {
        Path::new(OsStr::from_bytes(&item.path)).starts_with(OsStr::from_bytes(path))
    };
    let first = position(items, path).unwrap_or(items.len());
    items[first..].iter().take_while(is_inside).filter(|item| item.file().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SnapshotPlan, create::walk};
    use client::DataDir;

    #[test]
    fn a_vanished_file_is_left_out_only_if_its_named_path_has_gone() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let files = ["home/cache/a", "disk/sub/b"];
        for file in files.map(path) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let (named, data) = (["home", "disk"].map(path), DataDir::at(path("data")));
        let (top, mut scan) = walk::list(&SnapshotPlan::default(), &named, &data).unwrap();
        fs::remove_dir_all(path("home/cache")).unwrap();
        // An unmounted disk leaves another directory in its place.
        fs::rename(path("disk"), path("away")).unwrap();
        fs::create_dir(path("disk")).unwrap();
        for file in files {
            scan.note_unreadable(file.as_bytes(), &fs::read(path(file)).unwrap_err());
        }
        report_vanished(&top, &mut scan);
        assert_eq!(scan.notes, [Problem::new(b"home/cache/a", "it was deleted meanwhile")]);
        assert_eq!(scan.left_out.iter().map(|it| &*it.path).collect::<Vec<_>>(), ["disk/sub/b"]);
    }
}
