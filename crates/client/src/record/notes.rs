//! What a recorded step remembers besides its receipt, and which part of that Git tracks.

use super::{Machines, Project, ProjectView, StepOptions, failed_at, is_within, join, names_in};
use crate::{Failure, whole_file};
use offline::{layout::RECEIPT, recorded::LOGS};
use protocol::{limits, linux::Trace};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

/// Beside the logs, which Git ignores.
const LOCAL_OPTIONS: &str = "options.json";
const NOTES: &str = "notes.json";
const MAX_NOTES_BYTES: u64 = 256 << 20;

/// Nothing here is signed or published.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StepNotes {
    /// The hash of the receipt that these notes belong to.
    receipt: u64,
    pub(super) options: StepOptions,
    /// Files that the command once made, and no longer writes.
    pub(super) former_results: BTreeSet<String>,
    /// The directories of its results that the command created itself.
    pub created_dirs: BTreeSet<String>,
    /// The paths that it looked for and did not find.
    pub(super) missing: BTreeSet<String>,
    /// The links that it could not follow, because they leave the project.
    pub(super) leaving_links: BTreeSet<String>,
    /// The examined files without content. Those that it only listed are signed as empty too.
    pub(super) empty: BTreeSet<String>,
    /// Hashes take the place of names, because Git tracks this file and may ignore those.
    pub(super) listed: BTreeMap<String, BTreeSet<u64>>,
    /// Only these directories must still exist, because a clone lacks the empty ones.
    pub(super) nonempty_dirs: BTreeSet<u64>,
    /// The hashes of the hidden paths that the command never named.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    hidden: BTreeSet<u64>,
    /// How long the trial took under `--once`. The receipt does not show that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) trial_ms: Option<u64>,
}

/// The options with paths of the author's machine, and with names that Git may ignore.
#[derive(Serialize, Deserialize)]
struct LocalOptions {
    hide: BTreeSet<String>,
    aliases: BTreeMap<String, String>,
    outside: BTreeMap<String, Option<PathBuf>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    machines: Option<Machines>,
}

impl StepNotes {
    /// Whether the notes in a step's directory say that it ran only once. Nothing signs them.
    pub(crate) fn is_unchecked(dir: &Path) -> bool {
        Self::in_dir(dir).is_some_and(|notes| !notes.options.is_checked())
    }

    /// Zero if it is unknown.
    pub(crate) fn trial_ms_in(dir: &Path) -> u64 {
        Self::in_dir(dir).and_then(|notes| notes.trial_ms).unwrap_or(0)
    }

    fn in_dir(dir: &Path) -> Option<Self> {
        let path = Some(dir.join(NOTES)).filter(|path| path.is_file())?;
        Self::decode(&whole_file::read_bounded(&path, MAX_NOTES_BYTES).ok()?, dir).ok()
    }

    pub(super) fn read(dir: &Path, project: &Project) -> Result<Self, Failure> {
        let (path, local) = (dir.join(NOTES), dir.join(LOGS).join(LOCAL_OPTIONS));
        let Some(bytes) = read_direct(&path, MAX_NOTES_BYTES, project)? else {
            return Ok(Self::default());
        };
        let mut notes = Self::decode(&bytes, dir).map_err(|error| failed_at(&path)(error))?;
        let options = &mut notes.options;
        for dir in
            notes.listed.keys().filter(|it| !notes.hidden.is_empty() && project.is_direct(it))
        {
            let paths = names_in(&project.root.join(dir))?.into_iter().map(|name| join(dir, &name));
            options.hide.extend(paths.filter(|path| notes.hidden.contains(&hash(path))));
        }
        if let Some(bytes) = read_direct(&local, MAX_NOTES_BYTES, project)? {
            let own =
                serde_json::from_slice(&bytes).map_err(|error| failed_at(&local)(error.into()));
            let LocalOptions { hide, aliases, outside, machines } = own?;
            options.machines = machines;
            options.hide.extend(hide);
            options.aliases.extend(aliases);
            options.outside.extend(outside);
        }
        Ok(notes)
    }

    /// If two branches have looked at a step again, Git keeps the line of each.
    fn decode(bytes: &[u8], dir: &Path) -> io::Result<Self> {
        let lines = serde_json::Deserializer::from_slice(bytes).into_iter::<Self>();
        let mut lines = lines.collect::<Result<Vec<_>, _>>()?;
        if lines.len() > 1 {
            let kept = receipt_hash(dir)?;
            let has_own = lines.iter().any(|notes| notes.receipt == kept);
            lines.retain(|notes| notes.receipt == kept || !has_own);
        }
        let mut versions = lines.into_iter();
        let mut notes = versions.next().map_or_else(|| serde_json::from_slice(bytes), Ok)?;
        for other in versions {
            for (dir, names) in other.listed {
                notes.listed.entry(dir).or_default().extend(names);
            }
        }
        Ok(notes)
    }

    /// `dir` has the receipt. Git gets only the names that the command used. `is_used` says so of a place of `--outside`.
    pub(super) fn write(&self, dir: &Path, is_used: impl Fn(&str) -> bool) -> Result<(), Failure> {
        let mut shared =
            Self { receipt: receipt_hash(dir).map_err(failed_at(dir))?, ..self.clone() };
        let StepOptions { hide, aliases, outside, machines, .. } = self.options.clone();
        shared.options.machines = None;
        let is_sought = |hidden: &String| self.missing.iter().any(|path| is_within(path, hidden));
        // Without a trial, nothing tells which names the command would seek.
        shared.options.hide.retain(|path| is_sought(path) || !self.options.inputs.is_empty());
        shared.hidden = hide.difference(&shared.options.hide).map(|path| hash(path)).collect();
        // The receipt has the aliases that the command used.
        shared.options.aliases.clear();
        let used = outside.keys().filter(|place| is_used(place));
        shared.options.outside = used.map(|place| (place.clone(), None)).collect();
        let local = LocalOptions { hide, aliases, outside, machines };
        fs::create_dir_all(dir.join(LOGS))
            .and_then(|()| fs::write(dir.join(NOTES), line_of(&shared)?))
            .and_then(|()| fs::write(dir.join(LOGS).join(LOCAL_OPTIONS), line_of(&local)?))
            .map_err(failed_at(dir))
    }

    pub fn new(
        options: StepOptions,
        former_results: BTreeSet<String>,
        trace: &Trace,
        view: &ProjectView,
    ) -> Self {
        let hashed = |names: &BTreeSet<String>| names.iter().map(|name| hash(name)).collect();
        let listed = trace.listed.iter().map(|(dir, names)| (dir.clone(), hashed(names))).collect();
        let empty = trace.recording.placeholders.iter().filter(|(_, size)| **size == 0);
        let empty = empty.map(|(path, _)| path.clone()).collect();
        let mut dirs = &trace.recording.dirs | &trace.with_listings.dirs;
        dirs.retain(|dir| {
            options.inputs.is_empty()
                && !is_part_of_git(dir)
                && fs::read_dir(view.source(dir)).is_ok_and(|mut entries| entries.next().is_some())
        });
        Self {
            receipt: 0,
            options,
            former_results,
            leaving_links: trace.leaving_links.keys().cloned().collect(),
            nonempty_dirs: hashed(&dirs),
            created_dirs: BTreeSet::new(),
            missing: &trace.missing | &trace.hidden,
            empty,
            listed,
            hidden: BTreeSet::new(),
            trial_ms: None,
        }
    }
}

fn receipt_hash(dir: &Path) -> io::Result<u64> {
    whole_file::read_bounded(&dir.join(RECEIPT), limits::RECEIPT_BYTES as u64)
        .map(|bytes| hash_of(&bytes))
}

pub(super) fn hash(name: &str) -> u64 {
    hash_of(name.as_bytes())
}

fn hash_of(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*Sha256::digest(bytes).first_chunk().expect("a digest has 32 bytes"))
}

fn line_of(value: &impl Serialize) -> io::Result<Vec<u8>> {
    Ok([serde_json::to_vec(value)?, b"\n".to_vec()].concat())
}

/// `None` if the file is absent, or lies behind a link.
pub(super) fn read_direct(
    path: &Path,
    max_bytes: u64,
    project: &Project,
) -> Result<Option<Vec<u8>>, Failure> {
    match project.is_direct(path) {
        true => {
            disk::if_present(whole_file::read_bounded(path, max_bytes)).map_err(failed_at(path))
        }
        false => Ok(None),
    }
}

/// An analysis is the same whether or not its project is a repository.
pub(super) fn is_part_of_git(path: &str) -> bool {
    path.starts_with(".git")
}
