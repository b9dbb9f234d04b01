//! Writes a snapshot to a directory.
//!
//! A file gets its name only when it is whole, and a directory its mode only at the end. So a restore
//! that was interrupted at any point can be repeated, and continues where it was.

mod content;
mod metadata;
mod target;

use crate::{
    Problem, ProgressCallback, Snapshot,
    format::{Extent, Item},
    patterns::Patterns,
};
use client::{Exit, Failure, machine, text};
use concurrency::try_blocking;
use content::Transfer;
use serde::Serialize;
use std::{
    collections::{HashMap, HashSet},
    io,
    os::unix::ffi::OsStrExt,
    path::PathBuf,
};
use target::{Directory, Present, Target};

#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// A directory. For a snapshot of one file it is the file, unless it exists as a directory or ends
    /// in a slash.
    pub target: PathBuf,
    /// Patterns for the paths to restore, with everything below them. Empty: all.
    pub only: Vec<String>,
    /// Replaces what is in the way, except for directories that are not empty.
    pub force: bool,
    /// Also restores what gives rights: owners, the set-id bits of files, devices, and attributes
    /// outside of `user.`.
    pub trusted: bool,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Restored {
    /// Files that were written, and their bytes.
    pub files: u64,
    pub bytes: u64,
    /// Files that were there already, with the same content.
    pub unchanged: u64,
    /// Paths that are occupied by something else, which is left alone.
    pub in_the_way: Vec<String>,
    /// Items that were not restored for another reason.
    pub problems: Vec<Problem>,
    /// Items that were restored without some of their metadata.
    pub notes: Vec<Problem>,
}

/// # Errors
/// If nothing can be restored, the disk is full, or the node fails. Problems with single files are in
/// the result.
pub async fn restore(
    mut snapshot: Snapshot,
    mut options: RestoreOptions,
    progress: ProgressCallback,
) -> Result<Restored, Failure> {
    try_blocking(move || {
        let only = Patterns::new(&options.only)?;
        let is_directory =
            options.target.is_dir() || options.target.as_os_str().as_bytes().ends_with(b"/");
        let items = match options.target.file_name() {
            Some(name) if snapshot.lone_file().is_some() && !is_directory => {
                select(&snapshot.items, &only)?;
                snapshot.items[0].path = name.as_bytes().into();
                options.target = disk::parent_dir(&options.target).into();
                vec![&snapshot.items[0]]
            }
            _ => select(&snapshot.items, &only)?,
        };
        let target = Target::new(&options, &snapshot);
        let (directories, report) = Default::default();
        let mut restorer = Restorer { snapshot: &snapshot, target: &target, directories, report };
        restorer.restore(&items, &progress)?;
        machine::sync(&options.target)?;
        let unused = only.unused().map(|it| Problem::new(it.as_bytes(), "--only matches no path"));
        restorer.report.problems.extend(unused);
        restorer.report.problems.sort();
        restorer.report.notes = target.metadata.take_notes();
        Ok(restorer.report)
    })
    .await
    .map_err(Failure::internal)?
}

/// The items that match or lie below a match, and the directories above them.
fn select<'a>(items: &'a [Item], only: &Patterns) -> Result<Vec<&'a Item>, Failure> {
    if only.is_empty() {
        return Ok(items.iter().collect());
    }
    let mut chosen = HashSet::new();
    for item in items {
        if only.matches(&item.path, item.is_directory()) || chosen.contains(item.parent()) {
            chosen.insert(&item.path[..]);
        }
    }
    if chosen.is_empty() {
        return Err(no_match(&only.unused().collect::<Vec<_>>().join(", ")));
    }
    for item in items.iter().rev() {
        if chosen.contains(&item.path[..]) {
            chosen.insert(item.parent());
        }
    }
    Ok(items.iter().filter(|item| chosen.contains(&item.path[..])).collect())
}

fn no_match(patterns: &str) -> Failure {
    Failure::usage(format!("no path in the snapshot matches --only {}", text::escape(patterns)))
        .next("see its paths with: polity snapshot describe NAME --files")
}

struct Restorer<'a> {
    snapshot: &'a Snapshot,
    target: &'a Target<'a>,
    /// The directories that can be written to.
    directories: HashMap<&'a [u8], Directory>,
    report: Restored,
}

impl<'a> Restorer<'a> {
    fn restore(&mut self, items: &[&'a Item], progress: &ProgressCallback) -> Result<(), Failure> {
        let top = self.target.make_top(items.first().is_some_and(|item| item.path.is_empty()))?;
        self.directories.insert(b"", top);
        let mut transfer = Transfer::new(self.snapshot, self.target);
        let mut specials = Vec::new();
        let mut first_names = HashMap::<_, &Item>::new();
        for item in items.iter().copied().filter(|item| !item.path.is_empty()) {
            // The obstacle to the directory has been reported already.
            let Some(parent) = self.directories.get(item.parent()).copied() else { continue };
            let inode = item.file().and_then(|content| content.linked);
            // An inode can have been used again while the snapshot was taken.
            let first = inode
                .and_then(|it| first_names.get(&it).copied())
                .filter(|it| it.kind == item.kind);
            let Some(present) = self.prepare(item, parent, first)? else { continue };
            let has_content = item.file().is_some() && first.is_none();
            first_names.extend(inode.filter(|_| has_content).map(|inode| (inode, item)));
            match (present, has_content) {
                (Present::Same, _) => {}
                (_, false) => specials.push((item, first)),
                (_, true) => {
                    let failure = transfer.add(item, parent != Directory::New).err();
                    self.report.problems.extend(failure.map(|it| Problem::new(&item.path, it)));
                }
            }
        }
        transfer.run(progress, &mut self.report)?;
        // Links come after all files, so that no file is written through one.
        self.make_specials(specials)?;
        self.finish_directories(items)
    }

    /// Looks at the place of an item, and creates it if it is a directory. Returns what is there,
    /// unless nothing more can be done for the item.
    fn prepare(
        &mut self,
        item: &'a Item,
        parent: Directory,
        first: Option<&Item>,
    ) -> Result<Option<Present>, Failure> {
        let present = match parent {
            Directory::New => Ok(Present::Nothing),
            _ => self.target.look(self.snapshot, item, first),
        };
        let Some(present) = self.checked(item, present)? else { return Ok(None) };
        if present == Present::Other && !self.target.options.force {
            self.report.in_the_way.push(crate::shown(&item.path));
            return Ok(None);
        }
        if item.is_directory() {
            let made = self.checked(item, self.target.make_directory(item, present))?;
            self.directories.extend(made.map(|directory| (&item.path[..], directory)));
            return Ok(None);
        }
        if present == Present::Same {
            self.report.unchanged += u64::from(item.file().is_some());
            let refreshed = if self.target.options.force {
                self.target.set_metadata(item)
            } else {
                self.note_kept_rights(item)
            };
            self.checked(item, refreshed)?;
        }
        Ok(Some(present))
    }

    /// Creates links, pipes and devices. A hard link comes with the item that has its content.
    fn make_specials(&mut self, specials: Vec<(&Item, Option<&Item>)>) -> Result<(), Failure> {
        let failed: HashSet<_> = self.report.problems.iter().map(|it| it.path.clone()).collect();
        for (item, first) in specials {
            let made = match first {
                Some(first) if failed.contains(&crate::shown(&first.path)) => {
                    Err(io::Error::other("its other name is not restored"))
                }
                _ => self.target.make_special(item, first),
            };
            self.report.files += u64::from(self.checked(item, made)?.is_some() && first.is_some());
        }
        Ok(())
    }

    /// Gives directories their metadata, the deepest first.
    fn finish_directories(&mut self, items: &[&'a Item]) -> Result<(), Failure> {
        for item in items.iter().rev() {
            let is_forced = self.target.options.force
                && (!item.path.is_empty() || self.target.is_only_for(items));
            let set = match self.directories.get(&item.path[..]).copied() {
                Some(Directory::Existing) if !is_forced => self.note_kept_rights(item),
                Some(Directory::Unlocked(mode)) if !is_forced => {
                    self.target.set_mode(item, mode).and_then(|()| self.note_kept_rights(item))
                }
                Some(_) => self.target.set_metadata(item),
                None => continue,
            };
            self.checked(item, set)?;
        }
        Ok(())
    }

    /// Adds a note if an item that was there already differs from the saved mode or owner.
    fn note_kept_rights(&self, item: &Item) -> io::Result<()> {
        let present = self.target.path(item).symlink_metadata()?;
        self.target.metadata.note_difference(item, &present);
        Ok(())
    }

    /// Notes a problem with one item. A full disk ends the run.
    fn checked<T>(&mut self, item: &Item, result: io::Result<T>) -> Result<Option<T>, Failure> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if disk::is_full(&error) => {
                Err(Failure::file(&self.target.path(item), &error))
            }
            Err(error) => {
                self.report.problems.push(Problem::io(&item.path, &error));
                Ok(None)
            }
        }
    }
}

/// Gives the content of the one file that a snapshot has, or that the patterns choose, to `write`.
///
/// # Errors
/// If there is not exactly one, or a part of it is lost.
pub async fn write_only_file(
    snapshot: Snapshot,
    only: Vec<String>,
    mut write: impl FnMut(&[u8]) -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    try_blocking(move || {
        let only = Patterns::new(&only)?;
        let items = select(&snapshot.items, &only)?;
        if let Some(unused) = only.unused().next() {
            return Err(no_match(unused));
        }
        let files: Vec<_> = items.iter().filter_map(|item| item.file()).collect();
        let [content] = files[..] else {
            let message = format!(
                "stdout takes one file, and there are {}",
                text::plural(files.len(), "file")
            );
            return Err(Failure::new(Exit::Usage, message).next("choose one with --only PATH"));
        };
        let zeros = vec![0; 1 << 20];
        for run in content
            .extents
            .chunk_by(|one, next| matches!((one, next), (Extent::Piece(_), Extent::Piece(_))))
        {
            if let [Extent::Hole(bytes)] = run {
                let lengths =
                    (0..*bytes).step_by(zeros.len()).map(|at| (bytes - at).min(zeros.len() as u64));
                lengths.into_iter().try_for_each(|length| write(&zeros[..length as usize]))?;
            }
            let ids = run
                .iter()
                .filter_map(|it| if let Extent::Piece(id) = it { Some(*id) } else { None });
            snapshot.read_pieces(&ids.collect::<Vec<_>>(), &mut write)?;
        }
        Ok(())
    })
    .await
    .map_err(Failure::internal)?
}
