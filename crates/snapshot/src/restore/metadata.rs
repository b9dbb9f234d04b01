//! Gives restored items their owners, extended attributes, times and modes.

use crate::{
    Problem,
    format::{Item, Kind},
};
use rustix::{
    fs::{self, AtFlags, CWD, Gid, Mode, Timespec, Timestamps, UTIME_OMIT, Uid, XattrFlags},
    io::Errno,
};
use std::{
    fs::File,
    io,
    path::Path,
    sync::{Mutex, PoisonError},
};

const SET_USER: u32 = 0o4000;
const SET_GROUP: u32 = 0o2000;

pub(super) struct Setter {
    trusted: bool,
    /// The user and the group of this process.
    ids: (u32, u32),
    notes: Mutex<Vec<Problem>>,
}

#[derive(Clone, Copy)]
enum Handle<'a> {
    Open(&'a File),
    /// A link at the end of the path is not followed.
    Path(&'a Path),
}

impl Setter {
    pub(super) fn new(trusted: bool) -> Self {
        let ids = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        Self { trusted, ids, notes: Mutex::default() }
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
        for (name, value) in &meta.xattrs {
            if self.trusted || name.starts_with(b"user.") {
                let set = match handle {
                    Handle::Open(file) => {
                        fs::fsetxattr(file, &name[..], value, XattrFlags::empty())
                    }
                    Handle::Path(path) => {
                        fs::lsetxattr(path, &name[..], value, XattrFlags::empty())
                    }
                };
                self.tolerate(
                    item,
                    &format!("the attribute {}", String::from_utf8_lossy(name)),
                    set,
                )?;
            }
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
        let is_harmless = keeps_rights || item.kind == Kind::Directory;
        let mode = Mode::from_raw_mode(
            meta.mode & if is_harmless { 0o7777 } else { 0o7777 & !(SET_USER | SET_GROUP) },
        );
        let set = match handle {
            _ if matches!(item.kind, Kind::Symlink(_)) => Ok(()),
            Handle::Open(file) => fs::fchmod(file, mode),
            Handle::Path(path) => fs::chmod(path, mode),
        };
        self.tolerate(item, "its mode", set).map(drop)
    }

    /// Returns whether the item has its owner and group now.
    fn set_owner(&self, item: &Item, handle: Handle<'_>) -> io::Result<bool> {
        // The highest number means "no change" to the system.
        let known = |id: u32| Some(id).filter(|id| *id != u32::MAX);
        let is_root = self.ids.0 == 0;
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
        let has_user = uid.is_some() || item.meta.uid == self.ids.0;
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
                self.notes
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(Problem::new(&item.path, reason));
                Ok(false)
            }
        }
    }

    pub(super) fn take_notes(&self) -> Vec<Problem> {
        let mut notes =
            std::mem::take(&mut *self.notes.lock().unwrap_or_else(PoisonError::into_inner));
        notes.sort();
        notes
    }
}
