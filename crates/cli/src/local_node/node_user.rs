//! The user whose node a data directory holds. Files that root leaves there lock that user out.

use client::{data::DataDir, failure::Failure, text};
use std::{fs, os::unix::fs::MetadataExt, path::Path};

pub(crate) const ROOT: u32 = 0;

/// The owner of the node's key. The directory itself may be a volume that another user owns.
pub(crate) fn of(dir: &Path) -> Option<u32> {
    owner(&dir.join("node.key"))
}

fn owner(path: &Path) -> Option<u32> {
    fs::metadata(path).ok().map(|metadata| metadata.uid())
}

/// Keeps root from writing the files of another user's node.
pub(crate) fn refuse_root(data: &DataDir) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    // Some mounts give root's files to another user, such as NFS with `root_squash`.
    let probe = tempfile::tempfile_in(data.root()).and_then(|file| file.metadata());
    check(data.root(), probe.map_or(ROOT, |metadata| metadata.uid()))
}

/// `writer` is the user who would own new files.
fn check(dir: &Path, writer: u32) -> Result<(), Failure> {
    // Each start writes the token. Root may have always run the node with keys that a user created.
    if writer != ROOT || owner(&dir.join("api.token")) == Some(ROOT) {
        return Ok(());
    }
    let Some(user) = of(dir).filter(|user| *user != ROOT) else { return Ok(()) };
    let dir = text::path(dir);
    Err(Failure::usage(format!(
        "the node in {dir} belongs to user {user}, who could not use the files that root writes there"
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
    fn root_is_refused_only_for_the_node_of_another_user() {
        let volume = tempfile::tempdir().unwrap();
        let (dir, key) = (volume.path(), volume.path().join("node.key"));
        let is_root = owner(dir) == Some(ROOT);
        let give_away = |path: &Path| std::os::unix::fs::chown(path, Some(1_000), None).unwrap();
        if is_root {
            give_away(dir);
        }
        check(dir, ROOT).unwrap();
        check(&dir.join("new"), ROOT).unwrap();
        fs::write(&key, "key").unwrap();
        if is_root {
            check(dir, ROOT).unwrap();
            give_away(&key);
        }
        assert!(check(dir, ROOT).unwrap_err().next.unwrap().contains("sudo -u"));
        check(dir, of(dir).unwrap()).unwrap();
        fs::write(dir.join("api.token"), "token").unwrap();
        assert_eq!(check(dir, ROOT).is_ok(), is_root);
    }
}
