//! Holds back the temporary files that tools such as `sed -i` rename over the file that they edit.
//!
//! Their names are random, and `sediments` looks like one of them. So such a file is delayed, not skipped.

use super::{entry::Entry, name::origins, progress::ReadProgress, selection::Selection};
use std::{
    collections::{HashMap, HashSet},
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// A file that still grows under its name after this time is a log.
const MAX_DELAY: Duration = Duration::from_secs(60);
/// Prefixes, and the number of random characters after them: GNU sed, Perl, dos2unix, Python and mktemp.
const TEMPLATES: [(&str, usize); 5] =
    [("sed", 6), ("XX", 6), ("d2utmp", 6), ("tmp", 8), ("tmp.", 10)];
/// BusyBox, Qt and gawk put these between the name of the original and the random characters.
const INFIXES: [&str; 3] = ["", ".", ".gawk."];
const MKSTEMP_CHARACTERS: usize = 6;

#[derive(Default)]
pub(super) struct Drafts {
    first_seen: HashMap<PathBuf, Instant>,
}

impl Drafts {
    /// Removes the paths that the source must not read yet.
    pub(super) fn hold_back(
        &mut self,
        paths: &mut Vec<PathBuf>,
        selection: &Selection,
        progress: &ReadProgress,
        now: Instant,
    ) {
        let before = std::mem::take(&mut self.first_seen);
        let logs: HashSet<_> = progress.cursors().values().map(|it| it.log().file_name()).collect();
        paths.retain(|path| {
            if logs.contains(&path.file_name()) || !may_be_draft(path, selection) {
                return true;
            }
            // The survey will hit any error again.
            let Ok(metadata) = fs::symlink_metadata(path) else { return true };
            let entry = Entry::new(path.clone(), metadata, now);
            if !entry.metadata.is_file() || entry.is_settled || progress.get(entry.id).is_some() {
                return true;
            }
            let since = before.get(path).copied().unwrap_or(now);
            self.first_seen.insert(path.clone(), since);
            now - since >= MAX_DELAY
        });
    }
}

pub(super) fn may_be_draft(path: &Path, selection: &Selection) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let has_original = |stem: &str| {
        let mut originals = INFIXES.iter().filter_map(|infix| stem.strip_suffix(infix));
        origins(path).is_empty() && originals.any(|it| path.with_file_name(it).is_file())
    };
    path.file_name() != selection.path.file_name()
        && (TEMPLATES.iter().any(|(prefix, count)| strip_random(&name, *count) == Some(*prefix))
            || strip_random(&name, MKSTEMP_CHARACTERS).is_some_and(has_original))
}

fn strip_random(name: &str, count: usize) -> Option<&str> {
    let (stem, end) = name.split_at_checked(name.len().checked_sub(count)?)?;
    end.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_').then_some(stem)
}
