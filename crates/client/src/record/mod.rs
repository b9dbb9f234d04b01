//! Records a command in a project as it is, as one step of a study (decision 111).
//!
//! A [`StepSpec`] says what to run, and a [`ProjectView`] what the command can see. Its trial and
//! its signed task leave their files in a [`Draft`], which moves them into the [`Project`].
//! [`Steps`] knows how the recorded steps depend on each other, and which are stale. The
//! [`recorder::Recorder`] decides which runs a step needs, and whether it is signed.
//!
//! Paths in strings lead from the project's root, and the empty path is the root itself.

pub mod advice;
pub mod build_tools;
mod consents;
mod downloads;
mod draft;
mod faults;
mod figure_advice;
mod hashes;
mod notes;
mod old_copies;
mod path_advice;
mod presumed_inputs;
mod project;
mod r_advice;
pub mod recorder;
mod remote_jobs;
mod saved_trial;
mod spec;
mod steps;
pub mod task;
mod trial_offer;
mod view;

pub use downloads::NETWORK_ERRORS;
pub use draft::{Applied, Draft};
pub use faults::EMPTY_AXES_EVIDENCE;
pub use notes::StepNotes;
pub use offline::recorded::root_of as root_of_step;
pub use old_copies::OldCopies;
pub use project::Project;
pub use remote_jobs::{RemoteJob, RemoteJobs};
pub use spec::{Machines, StepOptions, StepSpec};
pub use steps::{Step, Steps};
pub use trial_offer::TrialOffer;
pub use view::ProjectView;

use crate::{Failure, text};
use offline::layout::OWN_DIR;
use std::{collections::BTreeMap, fs, io, path::Path};

/// The number of files that a sentence names.
const MAX_NAMED: usize = 6;

/// Names some paths in a sentence.
pub fn named<S: AsRef<str>>(paths: impl IntoIterator<Item = S>) -> String {
    let escaped = paths.into_iter().map(|path| text::escape(path.as_ref()).into_owned());
    text::short_list(escaped, MAX_NAMED)
}

/// Lists paths. A directory with many files appears as "N files in DIR/".
pub fn named_by_dir<'a>(paths: impl Iterator<Item = &'a String>, max_entries: usize) -> String {
    let mut by_dir = BTreeMap::<_, Vec<_>>::new();
    paths.for_each(|path| by_dir.entry(split(path).0).or_default().push(path.clone()));
    if by_dir.is_empty() {
        return "no file".into();
    }
    let entries = by_dir.into_iter().flat_map(|(dir, paths)| {
        if dir.is_empty() || paths.len() <= MAX_NAMED {
            return paths;
        }
        vec![format!("{} in {dir}/", text::plural(paths.len(), "file"))]
    });
    text::short_list(entries, max_entries)
}

fn failed_at(path: &Path) -> impl Fn(io::Error) -> Failure + '_ {
    move |error| Failure::file(path, &error)
}

fn is_within(path: &str, dir: &str) -> bool {
    dir.is_empty() || protocol::fleet::is_within(path, dir)
}

/// Tools of version control run commands from these directories, and keep tokens in them.
fn is_repository(name: &str) -> bool {
    [".git", ".hg", ".jj", ".svn"].iter().any(|known| name.eq_ignore_ascii_case(known))
}

/// Whether a path belongs to Polity or to version control, also on a disk that ignores case.
fn is_protected(path: &str) -> bool {
    path.split('/').any(|name| is_repository(name) || name.eq_ignore_ascii_case(OWN_DIR))
}

/// The directory and the name.
fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

fn join(dir: &str, name: &str) -> String {
    format!("{dir}/{name}").trim_matches('/').into()
}

/// Follows a relative path with `.` and `..` from a directory. `None` if it leaves the project.
fn resolve(dir: &str, relative: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in dir.split('/').chain(relative.split('/')) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            name => parts.push(name),
        }
    }
    (!relative.starts_with('/')).then(|| parts.join("/"))
}

/// An absent directory has no names. Bytes that are not UTF-8 become U+FFFD, as in a trace.
fn names_in(dir: &Path) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    if dir.is_dir() {
        for entry in fs::read_dir(dir).map_err(failed_at(dir))? {
            names.push(entry.map_err(failed_at(dir))?.file_name().to_string_lossy().into_owned());
        }
    }
    Ok(names)
}
