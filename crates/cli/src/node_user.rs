//! The user whose node a data directory holds. Files that root leaves there lock that user out.

use client::{data::DataDir, failure::Failure, text};
use std::{fs, os::unix::fs::MetadataExt, path::Path};

pub(crate) const ROOT: u32 = 0;

/// The owner of the node's key, or else of the directory. In a container, root may have run a node in
/// another user's directory from the start.
pub(crate) fn of(dir: &Path) -> Option<u32> {
    let metadata = fs::metadata(dir.join("node.key")).or_else(|_| fs::metadata(dir));
    metadata.ok().map(|metadata| metadata.uid())
}

/// Keeps root from writing the files of another user's node.
pub(crate) fn refuse_root(data: &DataDir) -> Result<(), Failure> {
    check(data.root(), rustix::process::geteuid().as_raw())
}

fn check(dir: &Path, me: u32) -> Result<(), Failure> {
    let Some(user) = of(dir).filter(|user| me == ROOT && *user != ROOT) else { return Ok(()) };
    let dir = text::path(dir);
    Err(Failure::usage(format!(
        "{dir} belongs to user {user}, who could not use the files that root writes there"
    ))
    .next(format!(
        "put sudo -u '#{user}' before the command, or hand the node to root: chown -R root {}",
        text::shell_quote(&dir)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_refused_in_the_directory_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        if of(dir.path()) == Some(ROOT) {
            check(dir.path(), ROOT).unwrap();
            std::os::unix::fs::chown(dir.path(), Some(1_000), None).unwrap();
        }
        assert!(check(dir.path(), ROOT).unwrap_err().next.unwrap().contains("sudo -u"));
        check(dir.path(), of(dir.path()).unwrap()).unwrap();
        check(&dir.path().join("new"), ROOT).unwrap();
    }
}
