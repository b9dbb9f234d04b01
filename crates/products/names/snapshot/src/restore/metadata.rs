//! Gives restored items their owners, extended attributes, times and modes.

use crate::{
    Problem,
    format::{Item, ItemKind},
};
use concurrency::lock;
use rustix::{
    fs::{self, AtFlags, CWD, Gid, Mode, Timespec, Timestamps, UTIME_OMIT, Uid, XattrFlags},
    io::Errno,
};
use std::{
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

const SET_ID_BITS: u32 = 0o6000;
const ACCESS_ACL: &[u8] = b"system.posix_acl_access";
const DEFAULT_ACL: &[u8] = b"system.posix_acl_default";
/// The tag of the entry for the file's own group in an ACL.
const ACL_GROUP_OBJ: u8 = 4;

pub(super) struct MetadataWriter {
    trusted: bool,
    user: u32,
    notes: Mutex<Vec<Problem>>,
    /// Whether an item has rights that it does not get, because the snapshot is not trusted.
    has_withheld: AtomicBool,
}

#[derive(Clone, Copy)]
enum Handle<'a> {
    Open(&'a File),
    /// A link at the end of the path is not followed.
    Path(&'a Path),
}

impl Handle<'_> {
    fn set_mode(self, mode: u32) -> Result<(), Errno> {
        match self {
            Self::Open(file) => fs::fchmod(file, Mode::from_raw_mode(mode)),
            Self::Path(path) => fs::chmod(path, Mode::from_raw_mode(mode)),
        }
    }

    /// The names of the extended attributes, each with a zero after it.
    fn attributes(self) -> Result<Vec<u8>, Errno> {
        let list = |buffer: &mut [u8]| match self {
            Self::Open(file) => fs::flistxattr(file, buffer),
            Self::Path(path) => fs::llistxattr(path, buffer),
        };
        let mut names = match list(&mut []) {
            Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
            length => vec![0; length?],
        };
        let length = list(&mut names)?;
        names.truncate(length);
        Ok(names)
    }

    /// Without a value this removes the attribute.
    fn set_attribute(self, name: &[u8], value: Option<&[u8]>) -> Result<(), Errno> {
        match (self, value) {
            (Self::Open(file), Some(value)) => {
                fs::fsetxattr(file, name, value, XattrFlags::empty())
            }
            (Self::Path(path), Some(value)) => {
                fs::lsetxattr(path, name, value, XattrFlags::empty())
            }
            (Self::Open(file), None) => fs::fremovexattr(file, name),
            (Self::Path(path), None) => fs::lremovexattr(path, name),
        }
    }
}

impl MetadataWriter {
    pub(super) fn new(trusted: bool) -> Self {
        let user = rustix::process::geteuid().as_raw();
        Self { trusted, user, notes: Mutex::default(), has_withheld: AtomicBool::new(false) }
    }

    pub(super) fn set(&self, item: &Item, file: &File) -> io::Result<()> {
        self.apply(item, Handle::Open(file))
    }

    pub(super) fn set_by_path(&self, item: &Item, path: &Path) -> io::Result<()> {
        self.apply(item, Handle::Path(path))
    }

    /// A new owner clears set-id bits and capabilities, and attributes need write permission. So the
    /// owner comes first and the mode last.
    fn apply(&self, item: &Item, handle: Handle<'_>) -> io::Result<()> {
        let meta = &item.meta;
        let keeps_rights = self.trusted && self.set_owner(item, handle)?;
        let mut mode = self.set_attributes(item, handle)?;
        if !keeps_rights && !item.is_directory() && mode & SET_ID_BITS != 0 {
            mode &= !SET_ID_BITS;
            self.has_withheld.fetch_or(!self.trusted, Ordering::Relaxed);
        }
        let times = Timestamps {
            last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
            last_modification: Timespec {
                tv_sec: meta.modified.0,
                tv_nsec: meta.modified.1.min(999_999_999).into(),
            },
        };
        let set = match handle {
            Handle::Open(file) => fs::futimens(file, &times),
            Handle::Path(path) => fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW),
        };
        self.tolerate(item, "its time", set)?;
        if !matches!(item.kind, ItemKind::Symlink(_)) {
            self.tolerate(item, "its mode", handle.set_mode(mode))?;
        }
        Ok(())
    }

    /// Sets the attributes of an item, and removes those that it has inherited or had before. Returns
    /// the mode that goes with the result.
    fn set_attributes(&self, item: &Item, handle: Handle<'_>) -> io::Result<u32> {
        let saved = &item.meta.xattrs;
        let mut mode = item.meta.mode & 0o7777;
        let present = handle.attributes()?;
        let is_extra = |name: &&[u8]| {
            let is_ours = name.starts_with(b"user.")
                || (self.trusted && [ACCESS_ACL, DEFAULT_ACL].contains(name));
            is_ours && !saved.iter().any(|(other, _)| other[..] == **name)
        };
        let extra = present.split(|byte| *byte == 0).filter(is_extra).map(|name| (name, None));
        let mut changes: Vec<_> =
            extra.chain(saved.iter().map(|(name, value)| (&name[..], Some(&value[..])))).collect();
        // An ACL changes the mode, and may take the write permission that the others need.
        changes.sort_by_key(|(name, _)| *name == ACCESS_ACL);
        if !changes.is_empty() && !matches!(item.kind, ItemKind::Symlink(_)) {
            self.tolerate(item, "its mode", handle.set_mode(mode & 0o700 | 0o200))?;
        }
        for (name, value) in changes {
            let is_allowed = self.trusted || name.starts_with(b"user.");
            self.has_withheld.fetch_or(!is_allowed, Ordering::Relaxed);
            let what = format!("the attribute {}", String::from_utf8_lossy(name));
            let is_set =
                is_allowed && self.tolerate(item, &what, handle.set_attribute(name, value))?;
            // With an ACL the group's bits are its mask, which can allow more than the group had.
            if let Some(acl) = value.filter(|_| name == ACCESS_ACL && !is_set) {
                mode &= !0o070 | group_rights(acl) << 3;
            }
        }
        Ok(mode)
    }

    /// Returns whether the item has its owner and group now.
    fn set_owner(&self, item: &Item, handle: Handle<'_>) -> io::Result<bool> {
        // The highest number means "no change" to the system.
        let known = |id: u32| Some(id).filter(|id| *id != u32::MAX);
        let is_root = self.user == 0;
        let uid = known(item.meta.uid).filter(|_| is_root).map(Uid::from_raw);
        let gid = known(item.meta.gid).map(Gid::from_raw);
        let set = match handle {
            Handle::Open(file) => fs::fchown(file, uid, gid),
            Handle::Path(path) => fs::chownat(CWD, path, uid, gid, AtFlags::SYMLINK_NOFOLLOW),
        };
        // Only root can give files away, and nobody else expects that.
        if !is_root && set == Err(Errno::PERM) {
            return Ok(false);
        }
        let has_user = uid.is_some() || item.meta.uid == self.user;
        Ok(self.tolerate(item, "its owner", set)? && has_user && gid.is_some())
    }

    /// Notes metadata that the file system or this user cannot set, and returns whether it was set.
    fn tolerate(&self, item: &Item, what: &str, set: Result<(), Errno>) -> io::Result<bool> {
        match set {
            Ok(()) => Ok(true),
            Err(error @ (Errno::IO | Errno::NOENT | Errno::ROFS)) => Err(error.into()),
            Err(error) => {
                let reason =
                    format!("without {what}: {}", client::whole_file::plain(&error.into()));
                lock(&self.notes).push(Problem::new(&item.path, reason));
                Ok(false)
            }
        }
    }

    /// Notes the mode and the owner that an item keeps, if they differ from the saved ones.
    pub(super) fn note_difference(&self, item: &Item, present: &Metadata) {
        let saved = &item.meta;
        let note = |what: &str, kept: String, saved: String| {
            let reason = format!("it keeps its {what} {kept}; the snapshot has {saved}");
            lock(&self.notes).push(Problem::new(&item.path, reason));
        };
        let mode = present.mode() & 0o7777;
        if mode != saved.mode {
            note("mode", format!("{mode:04o}"), format!("{:04o}", saved.mode));
        }
        let (uid, gid) = (present.uid(), present.gid());
        if self.trusted && self.user == 0 && (uid, gid) != (saved.uid, saved.gid) {
            note("owner", format!("{uid}:{gid}"), format!("{}:{}", saved.uid, saved.gid));
        }
    }

    pub(super) fn take_notes(&self) -> Vec<Problem> {
        let mut notes = std::mem::take(&mut *lock(&self.notes));
        let withheld = "without set-id bits and system attributes, because another owner took the snapshot; --trust restores them";
        notes
            .extend(self.has_withheld.load(Ordering::Relaxed).then(|| Problem::new(b"", withheld)));
        notes.sort();
        notes
    }
}

/// An ACL has four bytes of version, then entries of a tag, rights and an id, all little-endian.
fn group_rights(acl: &[u8]) -> u32 {
    let mut entries = acl.get(4..).unwrap_or_default().chunks_exact(8);
    entries
        .find(|entry| entry[..2] == [ACL_GROUP_OBJ, 0])
        .map_or(0, |entry| u32::from(entry[2] & 7))
}
