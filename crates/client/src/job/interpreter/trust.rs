//! Keeps out interpreters that any user of the machine could have put in place, such as in
//! `/tmp/share/polity` for a program in `/tmp/x`.
//!
//! Compiled code has a stricter rule, because a node can do without it. Groups and colleagues may
//! write here, as in shared installations. `python/polity/_packages.py` has the same rule.

use crate::text;
use std::{
    fs::Metadata,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

const OTHERS_WRITE: u32 = 0o002;
/// The sticky bit: users cannot rename or delete each other's files in the directory.
const STICKY: u32 = 0o1000;

/// The users whose interpreters a program takes.
pub(super) enum Writers {
    /// Anybody can replace the program itself, as on a file system without permissions.
    Anybody,
    /// The trusted owners for a directory whose parent is world-writable.
    Users(Vec<u32>),
}

impl Writers {
    pub(super) fn of_this_program() -> Self {
        Self::of(super::executable())
    }

    fn of(executable: Option<PathBuf>) -> Self {
        let mut users = vec![0, rustix::process::geteuid().as_raw()];
        if let Some(executable) = executable {
            let mut above = executable.ancestors().skip(1).take(2);
            if above.any(|directory| {
                directory.metadata().is_ok_and(|about| anyone_can_replace_entries(&about))
            }) {
                return Self::Anybody;
            }
            users.extend(executable.metadata().ok().map(|about| about.uid()));
        }
        Self::Users(users)
    }

    /// Checks an interpreter and its directory.
    pub(super) fn check_file(&self, file: &Path) -> io::Result<()> {
        self.check_directory(disk::parent_dir(file))?;
        if matches!(self, Self::Users(_)) && is_world_writable(&file.metadata()?) {
            return Err(changeable(file));
        }
        Ok(())
    }

    /// Checks a directory for interpreters, and the one above it.
    pub(super) fn check_directory(&self, directory: &Path) -> io::Result<()> {
        let Self::Users(users) = self else { return Ok(()) };
        let above = disk::parent_dir(directory);
        if is_world_writable(&directory.metadata()?) {
            return Err(changeable(directory));
        }
        if anyone_can_replace_entries(&above.metadata()?) {
            return Err(changeable(above));
        }
        for path in [directory, above] {
            let has_untrusted_owner = !users.contains(&path.symlink_metadata()?.uid());
            if has_untrusted_owner && is_world_writable(&disk::parent_dir(path).metadata()?) {
                return Err(changeable(path));
            }
        }
        Ok(())
    }
}

/// Whether anybody can write a file, or add files to a directory.
fn is_world_writable(about: &Metadata) -> bool {
    about.mode() & OTHERS_WRITE != 0
}

/// Whether anybody can replace the files in a directory.
fn anyone_can_replace_entries(directory: &Metadata) -> bool {
    is_world_writable(directory) && directory.mode() & STICKY == 0
}

fn changeable(path: &Path) -> io::Error {
    io::Error::other(format!("other users could have changed {}", text::path(path)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::files::tests::dir_with;
    use std::{fs, os::unix::fs::PermissionsExt};

    const FILE: &str = "share/polity/python.wasm";

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_group_may_write_and_everybody_only_where_the_program_is_as_open() {
        for name in ["share", "share/polity", FILE] {
            let dir = dir_with(&["bin/polity", FILE]);
            let at = |name: &str| dir.path().join(name);
            let check = || Writers::of(Some(at("bin/polity"))).check_file(&at(FILE));
            set_mode(&at(name), 0o775);
            check().unwrap();
            set_mode(&at(name), 0o777);
            assert!(check().unwrap_err().to_string().ends_with(name), "{name}");
            set_mode(&at("bin"), 0o777);
            check().unwrap();
        }
    }

    #[test]
    fn a_stranger_may_own_the_directory_unless_anybody_could_have_made_it() {
        let dir = dir_with(&["bin/polity", FILE]);
        let (file, nobody) = (dir.path().join(FILE), Writers::Users(Vec::new()));
        nobody.check_file(&file).unwrap();
        set_mode(dir.path(), 0o1777);
        assert!(nobody.check_file(&file).unwrap_err().to_string().ends_with("share"));
        Writers::of(Some(dir.path().join("bin/polity"))).check_file(&file).unwrap();
    }
}
