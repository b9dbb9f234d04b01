//! Selects and checks the inputs of a job that are results of earlier jobs.

mod collected_tables;
mod source_dir;

use super::directory;
use crate::{
    failure::Failure,
    job::{
        content::{Content, compute_all_cids},
        layout::OWN_DIR,
    },
    text,
    verify::CheckSum,
};
use collected_tables::CollectedTables;
use objects::Cid;
use serde::Deserialize;
use source_dir::{Role, SourceDir};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::{Path, PathBuf},
    rc::Rc,
};

/// A message lists this many names, and counts the rest.
const MAX_NAMES: usize = 3;

/// What a job may take from a directory of results.
#[derive(Clone, Copy, Debug, Default)]
pub struct InputPolicy {
    /// Continue without the tasks that failed.
    pub skip_failed: bool,
    /// Continue with files that are changed, missing, unfinished, or from failed tasks.
    pub allow_unverified: bool,
    /// Also take the files that are not results.
    pub all_files: bool,
    /// The file names of statistics and fits over sites, and the function that checks them.
    pub statistics: Option<(&'static [&'static str], CheckSum)>,
}

/// How the user chose some paths.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Selection {
    Named,
    Pattern,
    /// They are all the files below this directory.
    Directory(PathBuf),
}

/// The directories of results that one job reads. Each receipt is verified once.
#[derive(Debug, Default)]
pub struct EarlierResults {
    /// `None` treats results like any other files.
    policy: Option<InputPolicy>,
    /// By the directories of inputs: the results that they lie in, and their paths below those.
    places: HashMap<PathBuf, Option<(Rc<SourceDir>, PathBuf)>>,
    tables: CollectedTables,
    notes: BTreeSet<String>,
}

/// A path that the user chose in a directory of results.
struct Candidate<'a> {
    index: usize,
    path: &'a Path,
    below: PathBuf,
    role: Role,
}

impl EarlierResults {
    pub fn new(policy: InputPolicy) -> Self {
        Self { policy: Some(policy), ..Self::default() }
    }

    /// What the user should know about files that were left out or taken unchecked.
    pub fn into_notes(self) -> Vec<String> {
        self.notes.into_iter().collect()
    }

    /// The inputs below a directory, with their paths from its parent.
    pub(super) fn files_in(&mut self, dir: &Path) -> Result<Vec<(String, PathBuf)>, Failure> {
        // What tasks printed must not count against the limit of files. The manifest stays in the
        // list, because it may be the only sign of an unfinished job.
        let takes_all = self.policy.is_none_or(|policy| policy.all_files);
        let mut files = directory::files_where(dir, |parent, name| {
            let is_hidden = parent != dir && parent.ends_with(OWN_DIR) && name != "run";
            directory::is_input(name) && (takes_all || !is_hidden)
        })?;
        let paths = files.iter().map(|(_, path)| path.clone()).collect();
        let kept = BTreeSet::from_iter(self.select(&Selection::Directory(dir.into()), paths)?);
        files.retain(|(_, path)| kept.contains(path));
        Ok(files)
    }

    /// Returns the paths that the job takes, in their order.
    ///
    /// # Errors
    /// If they come from a job that failed or is not finished, or differ from its receipts.
    pub fn select(
        &mut self,
        selection: &Selection,
        paths: Vec<PathBuf>,
    ) -> Result<Vec<PathBuf>, Failure> {
        let Some(policy) = self.policy else { return Ok(paths) };
        let mut groups = BTreeMap::<PathBuf, (Rc<SourceDir>, Vec<Candidate<'_>>)>::new();
        for (index, path) in paths.iter().enumerate() {
            let Some((source, below)) = self.locate(path) else {
                self.check_table(path, policy)?;
                continue;
            };
            let candidate = Candidate { index, path, role: source.role_of(&below), below };
            groups.entry(source.dir.clone()).or_insert((source, Vec::new())).1.push(candidate);
        }
        let mut left_out = BTreeSet::new();
        for (source, candidates) in groups.values() {
            left_out.extend(self.check_group(source, candidates, selection, policy)?);
        }
        if let Some((source, _)) = groups.values().next().filter(|_| left_out.len() == paths.len())
        {
            let dir = &source.shown;
            return Err(Failure::usage(format!("no successful task wrote these inputs in {dir}"))
                .next(format!("for what the tasks printed, name {dir}/{OWN_DIR}/stdout")));
        }
        drop(groups);
        let kept = paths.into_iter().enumerate().filter(|(index, _)| !left_out.contains(index));
        Ok(kept.map(|(_, path)| path).collect())
    }

    /// Returns the indexes of the candidates to leave out.
    fn check_group(
        &mut self,
        source: &SourceDir,
        candidates: &[Candidate<'_>],
        selection: &Selection,
        policy: InputPolicy,
    ) -> Result<Vec<usize>, Failure> {
        let has = |role: Role| candidates.iter().any(|candidate| candidate.role == role);
        let has_results = candidates.iter().any(|candidate| candidate.role.is_from_task());
        let has_table = candidates.iter().any(|candidate| matches!(candidate.role, Role::Table(_)));
        let (is_directory, takes_all) = match selection {
            Selection::Directory(dir) => (true, policy.all_files || dir.ends_with(OWN_DIR)),
            _ => (false, false),
        };
        // A shell expands `out/*` to a list that includes the receipt.
        let is_whole = has(Role::Own) && (is_directory || candidates.len() > 1);
        let is_pattern = has_results && *selection == Selection::Pattern;
        if let Some(defect) = &source.defect {
            self.refuse(defect.clone(), policy)?;
        }
        let is_list = has_results && !is_directory && candidates.len() > 1;
        if is_whole || is_pattern || is_list || has_table || has(Role::Failed) {
            self.check_tasks(source, policy)?;
        } else if has_results {
            self.notes.extend(source.failed_tasks());
        }
        self.notes.extend(source.warning.clone());

        let missing = match selection {
            _ if is_whole => source.missing_below(Path::new("")),
            Selection::Directory(dir) => match self.place_of(dir) {
                Some((above, below)) if above.dir == source.dir => source.missing_below(&below),
                _ => Vec::new(),
            },
            Selection::Pattern if has_results => source.missing_like(&candidates[0].below),
            _ => Vec::new(),
        };
        self.refuse_files(source, "are missing", missing, policy)?;

        let only_results = !takes_all && (is_whole || is_pattern || (is_directory && has_results));
        let (left_out, taken): (Vec<_>, Vec<_>) =
            candidates.iter().partition(|candidate| match candidate.role {
                Role::Result(_) | Role::TaskDirectory | Role::Changed => false,
                Role::Failed => policy.skip_failed,
                Role::Own => only_results,
                // A pattern would give the rows of the table a second time.
                Role::Table(_) => only_results && has_results && !is_directory,
                Role::Unsigned => only_results && source.lists_all_results,
            });
        self.refuse_files(source, "were changed", changed(&taken)?, policy)?;
        if takes_all && is_whole && policy.all_files {
            self.notes.insert(format!(
                "Tasks get all files of {}, with its receipt. For the results alone, add: \
                 --result-files only",
                source.shown
            ));
        }
        let others =
            left_out.iter().filter(|other| !matches!(other.role, Role::Own | Role::Failed));
        let others: Vec<_> = others.map(|other| text::path(other.path)).collect();
        if !others.is_empty() {
            self.notes.insert(format!(
                "Left out, because no task wrote them: {}",
                text::short_list(&others, MAX_NAMES)
            ));
        }
        Ok(left_out.iter().map(|candidate| candidate.index).collect())
    }

    /// Checks a file that `--collect` may have written outside its directory of results.
    fn check_table(&mut self, path: &Path, policy: InputPolicy) -> Result<(), Failure> {
        let claims = self.tables.claims_on(path);
        let Some((first, _)) = claims.first() else { return Ok(()) };
        let content = cids_of(&[path])?[0];
        let equal = claims.iter().filter(|(_, cid)| *cid == content);
        let sources: Vec<_> = equal.filter_map(|(dir, _)| Some(self.place_of(dir)?.0)).collect();
        if let Some(source) = sources.iter().min_by_key(|source| source.failed.len()) {
            return self.check_tasks(source, policy);
        }
        let Some((source, _)) = self.place_of(first) else { return Ok(()) };
        self.refuse_files(&source, "were changed", vec![text::path(path)], policy)
    }

    fn check_tasks(&mut self, source: &SourceDir, policy: InputPolicy) -> Result<(), Failure> {
        let Some(failed) = source.failed_tasks() else { return Ok(()) };
        if policy.skip_failed {
            self.notes.insert(format!("Skipping failed tasks. {failed}"));
            return Ok(());
        }
        let advice = format!(
            "fix that step and run it again, or leave those tasks out with --skip-failed. If you \
             no longer need {}, delete it",
            source.shown
        );
        self.refuse(Failure::usage(failed).next(advice), policy)
    }

    fn refuse_files(
        &mut self,
        source: &SourceDir,
        problem: &str,
        files: Vec<String>,
        policy: InputPolicy,
    ) -> Result<(), Failure> {
        if files.is_empty() {
            return Ok(());
        }
        let message = format!(
            "results of {} {problem}: {}",
            source.shown,
            text::short_list(&files, MAX_NAMES)
        );
        let advice = "run that step again to restore them, or continue with --allow-unverified";
        self.refuse(Failure::usage(message).next(advice), policy)
    }

    fn refuse(&mut self, failure: Failure, policy: InputPolicy) -> Result<(), Failure> {
        if !policy.allow_unverified {
            return Err(failure);
        }
        self.notes.insert(format!("Warning: {}", failure.message));
        Ok(())
    }

    /// The results that a path lies in or links to, and its path below them.
    fn locate(&mut self, path: &Path) -> Option<(Rc<SourceDir>, PathBuf)> {
        let mut by_parent = |path: &Path| {
            let (source, below) = self.place_of(path.parent()?)?;
            Some((source, below.join(path.file_name()?)))
        };
        by_parent(path).or_else(|| by_parent(&path.is_symlink().then(|| real(path))??))
    }

    fn place_of(&mut self, dir: &Path) -> Option<(Rc<SourceDir>, PathBuf)> {
        if let Some(known) = self.places.get(dir) {
            return known.clone();
        }
        // A path that cannot be resolved cannot be read either, and reading it reports that.
        let whole = real(dir)?;
        let place = if whole != dir {
            self.place_of(&whole)
        } else if let Some(source) = SourceDir::open(&whole, self.policy?) {
            Some((Rc::new(source), PathBuf::new()))
        } else {
            let above = whole.parent().and_then(|parent| self.place_of(parent));
            above.zip(whole.file_name()).map(|((source, below), name)| (source, below.join(name)))
        };
        self.places.insert(dir.into(), place.clone());
        place
    }
}

/// The candidates that do not have their signed content.
fn changed(candidates: &[&Candidate<'_>]) -> Result<Vec<String>, Failure> {
    let mut changed = Vec::new();
    let mut paths = Vec::new();
    let mut signed = Vec::new();
    for candidate in candidates {
        match candidate.role {
            Role::Changed => changed.push(candidate.path),
            Role::Result(cid) | Role::Table(cid) => {
                paths.push(candidate.path);
                signed.push(cid);
            }
            _ => {}
        }
    }
    let found = cids_of(&paths)?;
    changed.extend((0..paths.len()).filter(|at| found[*at] != signed[*at]).map(|at| paths[at]));
    Ok(changed.into_iter().map(text::path).collect())
}

fn cids_of(paths: &[&Path]) -> Result<Vec<Cid>, Failure> {
    let contents: Vec<_> = paths.iter().map(|path| Content::File(path.to_path_buf())).collect();
    let found = compute_all_cids(&contents).map_err(|(at, error)| Failure::file(paths[at], &error));
    Ok(found?.iter().map(|cids| cids.root.cid).collect())
}

/// The absolute path without links. The empty path is the working directory.
fn real(path: &Path) -> Option<PathBuf> {
    Path::new(".").join(path).canonicalize().ok()
}
