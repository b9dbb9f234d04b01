//! Gives a box the paths that a [`Recording`] names.

use super::linux_box::{BoxUser, LinuxBox};
use crate::{IoContext, helper::Mount};
use protocol::linux::{Recording, WORKING_DIR, prefixes};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    os::unix::fs::symlink,
    path::{Component, Path, PathBuf},
};

impl LinuxBox {
    /// Sets the working directory, stdout and the aliases. The box has its mounts already.
    pub(super) fn enter_project(&mut self, recording: &Recording, user: BoxUser) -> io::Result<()> {
        let in_box = |path: &str| format!("{WORKING_DIR}/{path}");
        self.directory = in_box(&recording.working_dir);
        self.root.stdout = recording.stdout.as_deref().map(|path| in_box(path).into());
        for (alias, target) in &recording.aliases {
            let place = Recording::place_of_alias(alias).map_err(io::Error::other)?;
            let on_disk = self.root.mounts.iter().find_map(|(path, mount)| match mount {
                Mount::Writable(dir) => Some((dir, place.strip_prefix(path)?.strip_prefix('/')?)),
                Mount::ReadOnly(_) => None,
            });
            let Some((dir, path)) = on_disk else {
                self.root.links.insert(place, in_box(target));
                continue;
            };
            within_dirs(dir, parents(path).collect(), user, || {
                create_link(&dir.join(path), in_box(target).as_ref(), user)
            })?;
        }
        Ok(())
    }
}

/// Adds the directories, placeholders and links to a tree of inputs.
pub(super) fn complete_tree(top: &Path, recording: &Recording, user: BoxUser) -> io::Result<()> {
    let Recording { working_dir, dirs, placeholders, links, .. } = recording;
    let named = dirs.iter().chain([working_dir]).flat_map(|dir| prefixes(dir));
    let above = placeholders.keys().chain(links.keys()).flat_map(|path| parents(path));
    within_dirs(top, named.chain(above).collect(), user, || {
        for (path, size_bytes) in placeholders {
            user.give_file(&create_placeholder(&top.join(path), *size_bytes).context(path)?)?;
        }
        links.iter().try_for_each(|(path, target)| {
            let text = link_text(path.as_ref(), target.as_ref());
            create_link(&top.join(path), &text, user).context(path)
        })
    })
}

/// All directories exist before the first link does, so that no path leads through a link.
fn within_dirs(
    top: &Path,
    dirs: BTreeSet<&str>,
    user: BoxUser,
    create: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    dirs.iter().try_for_each(|dir| fs::create_dir_all(top.join(dir)).context(dir))?;
    create()?;
    dirs.into_iter().chain([""]).try_for_each(|dir| user.give(&top.join(dir), 0o755))
}

pub(super) fn parents(path: &str) -> impl Iterator<Item = &str> {
    prefixes(path).filter(move |prefix| prefix.len() < path.len())
}

pub(super) fn create_placeholder(path: &Path, size_bytes: u64) -> io::Result<File> {
    let file = File::create_new(path)?;
    file.set_len(size_bytes)?;
    Ok(file)
}

pub(super) fn create_link(path: &Path, text: &Path, user: BoxUser) -> io::Result<()> {
    symlink(text, path)?;
    user.give_link(path)
}

/// The shortest relative path from a link to its target. Both lead from the project's root.
pub(super) fn link_text(link: &Path, target: &Path) -> PathBuf {
    let dir = link.parent().unwrap_or(link);
    let shared = dir.iter().zip(target).take_while(|(one, other)| one == other).count();
    let up = dir.iter().skip(shared).map(|_| Component::ParentDir);
    let text: PathBuf = up.chain(target.components().skip(shared)).collect();
    if text.as_os_str().is_empty() { ".".into() } else { text }
}
