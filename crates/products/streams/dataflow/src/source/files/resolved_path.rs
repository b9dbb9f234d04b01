//! Follows symbolic links, and refuses those by which another user could read the node's files.

use rustix::{
    fs::{Mode, OFlags, open, openat, readlinkat},
    io::Errno,
    process::geteuid,
};
use std::{
    ffi::OsStr,
    fs::{File, Metadata},
    io::{self, ErrorKind},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Component, Path, PathBuf},
};

/// The limit of Linux.
const MAX_LINKS: usize = 40;

/// The file or directory that an absolute path leads to.
pub(super) struct ResolvedPath {
    /// The path without symbolic links.
    pub(super) place: PathBuf,
    pub(super) metadata: Metadata,
    /// The links on the way, each with its owner.
    links: Vec<(PathBuf, u32)>,
    /// Whether every user may enter all directories above it.
    is_reachable: bool,
}

impl ResolvedPath {
    /// Opens one name at a time, so that nobody can swap a link in after a check.
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut path = path.to_path_buf();
        let mut links = Vec::new();
        // Each round removes one link or one `..` from the path.
        while links.len() <= MAX_LINKS {
            let mut place = PathBuf::from("/");
            let mut file = File::from(open("/", flags, Mode::empty())?);
            let mut metadata = file.metadata()?;
            let mut is_reachable = true;
            let mut rest = path.components();
            let start = loop {
                let name = match rest.next() {
                    None => return Ok(Self { place, metadata, links, is_reachable }),
                    Some(Component::ParentDir) => {
                        break place.parent().unwrap_or(&place).to_owned();
                    }
                    Some(Component::Normal(name)) => name,
                    Some(_) => continue,
                };
                is_reachable &= metadata.mode() & 0o001 != 0;
                // Only `DIRECTORY` triggers an automount.
                let opened = openat(&file, name, flags | OFlags::DIRECTORY, Mode::empty());
                file = File::from(opened.or_else(|_| openat(&file, name, flags, Mode::empty()))?);
                metadata = file.metadata()?;
                if metadata.is_symlink() {
                    links.push((place.join(name), metadata.uid()));
                    let text = readlinkat(&file, "", Vec::new())?;
                    break place.join(OsStr::from_bytes(text.as_bytes()));
                }
                place.push(name);
            };
            path = start.join(rest.as_path());
        }
        Err(Errno::LOOP.into())
    }

    /// Each link must belong to root, the node's user or the target's owner, unless the target is a
    /// file that every user may read.
    pub(super) fn check_links(&self) -> io::Result<()> {
        let is_public =
            self.is_reachable && self.metadata.is_file() && self.metadata.mode() & 0o004 != 0;
        let trusted = [0, geteuid().as_raw(), self.metadata.uid()];
        let foreign = self.links.iter().find(|(_, owner)| !is_public && !trusted.contains(owner));
        let Some((link, owner)) = foreign else { return Ok(()) };
        let reason = format!(
            "the link {link:?} belongs to user {owner}, who does not own {:?}. Remove the link, or \
             select its target directly if you mean to read it",
            self.place
        );
        Err(io::Error::new(ErrorKind::InvalidInput, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{open_files::OpenFiles, survey::Survey},
        *,
    };
    use std::{
        fs::{self, Permissions},
        os::unix::fs::{PermissionsExt, lchown, symlink},
        time::Instant,
    };

    const STRANGER: u32 = 54_321;

    #[test]
    fn a_link_of_another_user_leads_only_to_public_files_and_to_its_own() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        let file = root.join("real/key");
        fs::create_dir(root.join("real")).unwrap();
        fs::write(&file, "secret").unwrap();
        // Like a ConfigMap of Kubernetes.
        symlink("real/../real", root.join("..data")).unwrap();
        symlink("..data/key", root.join("key")).unwrap();
        symlink("loop", root.join("loop")).unwrap();
        assert!(ResolvedPath::of(&root.join("loop")).is_err());
        for (mode, is_reachable, expected) in
            [(0o644, true, true), (0o644, false, false), (0o600, true, false)]
        {
            fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
            let mut target =
                ResolvedPath { is_reachable, ..ResolvedPath::of(&root.join("key")).unwrap() };
            assert_eq!(target.place, file);
            target.check_links().unwrap();
            target.links[1].1 = STRANGER;
            assert_eq!(target.check_links().is_ok(), expected);
        }
        // Only root can really give a link away.
        if geteuid().is_root() {
            let examine = |name: &str| Survey::default().examine(&root.join(name), Instant::now());
            let mut entry = examine("key").unwrap().unwrap();
            lchown(root.join("..data"), Some(STRANGER), None).unwrap();
            assert!(examine("key").is_err() && examine("..data/key").is_err());
            assert!(examine("..data").unwrap().is_none());
            entry.place = root.join("..data/key");
            assert!(OpenFiles::new().get(&entry).is_err());
            lchown(&file, Some(STRANGER), None).unwrap();
            assert!(examine("key").is_ok() && OpenFiles::new().get(&entry).is_ok());
        }
    }
}
