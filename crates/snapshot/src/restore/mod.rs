//! Writes a snapshot to a directory.
//!
//! A file gets its name only when it is whole, and a directory its mode only at the end. So a restore
//! that was interrupted at any point can be repeated, and continues where it was.

mod content;
mod metadata;
mod target;

use crate::{
    Problem, Progress, Snapshot, blocking,
    format::{Extent, Item, Kind},
    patterns::Patterns,
};
use client::{Exit, Failure, machine, text};
use content::Transfer;
use serde::Serialize;
use std::{
    collections::{HashMap, HashSet},
    io,
    path::PathBuf,
};
use target::{Directory, Present, Target};

#[derive(Clone, Debug)]
pub struct RestoreOptions {
    pub target: PathBuf,
    /// Patterns for the paths to restore, with everything below them. Empty: all.
    pub only: Vec<String>,
    /// Replaces what is in the way, except for directories that are not empty.
    pub force: bool,
    /// Also restores what gives rights: owners, set-id bits, devices, and attributes outside of `user.`.
    pub trusted: bool,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Restored {
    /// Files that were written, and their bytes.
    pub files: u64,
    pub bytes: u64,
    /// Files that were there already, with the same content.
    pub unchanged: u64,
    /// Paths at which something else is, and stays.
    pub in_the_way: Vec<String>,
    /// What is not restored for another reason.
    pub problems: Vec<Problem>,
    /// What is restored without some of its metadata.
    pub notes: Vec<Problem>,
}

/// # Errors
/// If nothing can be restored, the disk is full, or the node fails. Problems with single files are in
/// the result.
pub async fn restore(
    snapshot: Snapshot,
    options: RestoreOptions,
    progress: Progress,
) -> Result<Restored, Failure> {
    blocking(move || {
        let items = select(&snapshot.items, &Patterns::new(&options.only)?)?;
        let target = Target::new(&options, snapshot.cid);
        let mut run = Run {
            snapshot: &snapshot,
            target: &target,
            directories: HashMap::new(),
            report: Restored::default(),
        };
        run.restore(&items, &progress)?;
        machine::sync(&options.target)?;
        run.report.problems.sort();
        run.report.notes = target.take_notes();
        Ok(run.report)
    })
    .await
}

/// The items that match or lie below a match, and the directories above them.
fn select<'a>(items: &'a [Item], only: &Patterns) -> Result<Vec<&'a Item>, Failure> {
    if only.is_empty() {
        return Ok(items.iter().collect());
    }
    let mut chosen = HashSet::new();
    for item in items {
        if only.matches(&item.path) || chosen.contains(item.parent()) {
            chosen.insert(&item.path[..]);
        }
    }
    if chosen.is_empty() {
        return Err(Failure::usage("no path in the snapshot matches --only")
            .next("see its paths with: polity snapshot describe NAME --files"));
    }
    for item in items.iter().rev() {
        if chosen.contains(&item.path[..]) {
            chosen.insert(item.parent());
        }
    }
    Ok(items.iter().filter(|item| chosen.contains(&item.path[..])).collect())
}

struct Run<'a> {
    snapshot: &'a Snapshot,
    target: &'a Target<'a>,
    /// The directories that can be written to.
    directories: HashMap<&'a [u8], Directory>,
    report: Restored,
}

impl<'a> Run<'a> {
    fn restore(&mut self, items: &[&'a Item], progress: &Progress) -> Result<(), Failure> {
        let top = self.target.make_top(items.first().is_some_and(|item| item.path.is_empty()))?;
        self.directories.insert(b"", top);
        let (mut transfer, mut last, mut first_names) =
            (Transfer::new(self.snapshot, self.target), Vec::new(), HashMap::new());
        for item in items.iter().filter(|item| !item.path.is_empty()) {
            // What is in the way of the directory is reported.
            let Some(parent) = self.directories.get(item.parent()).copied() else { continue };
            let first =
                item.file().and_then(|it| it.linked).and_then(|it| first_names.get(&it).copied());
            let present = match parent {
                Directory::New => Ok(Present::Nothing),
                _ => self.target.look(self.snapshot, item),
            };
            let is_wanted = match present {
                Ok(Present::Other) if !self.target.options.force => {
                    self.report.in_the_way.push(crate::shown(&item.path));
                    continue;
                }
                Ok(present) if item.kind == Kind::Directory => {
                    let made = self.target.make_directory(item, present);
                    let made = self.checked(item, made)?;
                    self.directories.extend(made.map(|directory| (&item.path[..], directory)));
                    continue;
                }
                Ok(Present::Same) => {
                    self.report.unchanged += u64::from(item.file().is_some());
                    let refreshed = self.target.refresh(item);
                    self.checked(item, refreshed)?;
                    false
                }
                Ok(_) => true,
                Err(error) => {
                    self.report.problems.push(Problem::io(&item.path, &error));
                    continue;
                }
            };
            match (item.file(), first) {
                (Some(content), None) => {
                    first_names.extend(content.linked.map(|inode| (inode, *item)));
                    if is_wanted && let Err(failure) = transfer.add(item, parent != Directory::New)
                    {
                        self.report.problems.push(Problem::new(&item.path, failure));
                    }
                }
                _ => last.extend(is_wanted.then_some((*item, first))),
            }
        }
        transfer.run(progress, &mut self.report)?;
        // Links come after all files, so that no file is written through one.
        let failed: HashSet<_> =
            self.report.problems.iter().map(|problem| problem.path.clone()).collect();
        for (item, first) in last {
            let made = match first {
                Some(first) if failed.contains(&crate::shown(&first.path)) => {
                    Err(io::Error::other("its other name is not restored"))
                }
                _ => self.target.make_special(item, first),
            };
            self.report.files += u64::from(self.checked(item, made)?.is_some() && first.is_some());
        }
        self.finish_directories(items)
    }

    /// Gives directories their metadata, the deepest first.
    fn finish_directories(&mut self, items: &[&'a Item]) -> Result<(), Failure> {
        for item in items.iter().rev() {
            let is_ours = match self.directories.get(&item.path[..]) {
                Some(Directory::New | Directory::Unfinished) => true,
                Some(Directory::Existing) => self.target.options.force && !item.path.is_empty(),
                None => false,
            };
            if is_ours {
                let set = self.target.set_metadata(item);
                self.checked(item, set)?;
            }
        }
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
    blocking(move || {
        let items = select(&snapshot.items, &Patterns::new(&only)?)?;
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
}
