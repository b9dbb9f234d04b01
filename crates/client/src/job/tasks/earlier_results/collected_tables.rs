//! Finds the directories of results from which `--collect` wrote a file. Only such a directory
//! knows of the file, so the search covers the surroundings of the file and the working directory.

use super::real;
use crate::{failure::Failure, job::manifest};
use objects::Cid;
use offline::joined::CollectRecord;
use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    fs,
    path::{Path, PathBuf},
};

/// Every job with inputs pays for the search. It starts in at most this many directories, and reads
/// this many levels and entries from each.
const MAX_STARTS: usize = 8;
const MAX_DEPTH: usize = 2;
const MAX_ENTRIES: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct CollectedTables {
    searched: BTreeSet<PathBuf>,
    /// For each table, the directories that wrote it, and with what content.
    claims: HashMap<PathBuf, BTreeSet<(PathBuf, Cid)>>,
}

impl CollectedTables {
    pub(super) fn claims_on(&mut self, file: &Path) -> BTreeSet<(PathBuf, Cid)> {
        for start in [Path::new("")].into_iter().chain(file.parent()) {
            if self.searched.len() < MAX_STARTS && self.searched.insert(start.into()) {
                self.search(start);
            }
        }
        let file = (!self.claims.is_empty() && file.is_file()).then(|| real(file)).flatten();
        file.and_then(|file| self.claims.get(&file).cloned()).unwrap_or_default()
    }

    /// Passes over whatever cannot be read, because it may have nothing to do with this job.
    fn search(&mut self, start: &Path) {
        let mut queue = VecDeque::from_iter(real(start).map(|dir| (dir, 0)));
        let mut entries_left = MAX_ENTRIES;
        while let Some((dir, depth)) = queue.pop_front() {
            if manifest::path(&dir).exists() {
                for (table, cid) in tables_of(&dir).unwrap_or_default() {
                    self.claims.entry(table).or_default().insert((dir.clone(), cid));
                }
            } else if depth < MAX_DEPTH && entries_left > 0 {
                for entry in fs::read_dir(&dir).into_iter().flatten().flatten().take(entries_left) {
                    entries_left -= 1;
                    let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
                    if !is_hidden && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                        queue.push_back((entry.path(), depth + 1));
                    }
                }
            }
        }
    }
}

/// The existing tables of a directory of results, by their real paths, with their original content.
pub(super) fn tables_of(dir: &Path) -> Result<Vec<(PathBuf, Cid)>, Failure> {
    let table = |record: CollectRecord| Some((real(&dir.join(record.file?))?, record.content?));
    Ok(CollectRecord::read_all(dir)?.into_iter().filter_map(table).collect())
}
