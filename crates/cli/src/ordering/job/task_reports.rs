//! Compares what tasks missed with the user's files and parameters. The Python package does the
//! same, in `_reports.py`.

use super::missing_input;
use client::job::{layout, param_warnings, pattern, task_report::TaskReport};
use protocol::TaskTable;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The maximum number of paths, of patterns and of variables that are looked at.
const CHECKED: usize = 256;
/// The maximum number of notes about files.
const NOTES: usize = 3;
/// The maximum number of directory entries that are read for all patterns.
const ENTRIES: usize = 50_000;

/// The reports of the tasks of a run.
#[derive(Debug, Default)]
pub(crate) struct TaskReports {
    paths: BTreeSet<String>,
    patterns: BTreeSet<String>,
    /// The number of tasks that did not read each variable.
    unread: BTreeMap<String, usize>,
}

impl TaskReports {
    /// Adds a report that `tasks` tasks printed alike.
    pub(crate) fn add(&mut self, report: TaskReport, tasks: usize) {
        self.paths.extend(report.paths.into_iter().take(CHECKED - self.paths.len()));
        self.patterns.extend(report.patterns.into_iter().take(CHECKED - self.patterns.len()));
        for name in BTreeSet::from_iter(report.unread) {
            if self.unread.len() < CHECKED || self.unread.contains_key(&name) {
                *self.unread.entry(name).or_default() += tasks;
            }
        }
    }

    /// The notes for the user. Files in `results_dir` are not missing inputs.
    pub(crate) fn lines(
        &self,
        table: &TaskTable,
        script_dir: &Path,
        results_dir: &Path,
    ) -> Vec<String> {
        let results_dir = results_dir.canonicalize().unwrap_or_else(|_| results_dir.into());
        let is_wanted =
            |file: &Path| file.canonicalize().is_ok_and(|file| !file.starts_with(&results_dir));
        let mut entries = ENTRIES;
        let literal = self.paths.iter().map(|path| pattern::escape(path));
        let found = literal.chain(self.patterns.iter().cloned()).filter_map(|pattern| {
            [script_dir, Path::new("")].into_iter().find_map(|dir| {
                let file = pattern::first_visible(&pattern, dir, &is_wanted, &mut entries)?;
                Some((dir, file.strip_prefix(dir).ok()?.to_path_buf()))
            })
        });
        // One note for each option that the user should add.
        let mut added = BTreeSet::new();
        let found = found.filter(|(dir, below)| {
            added.insert((*dir, below.iter().next().map(ToOwned::to_owned)))
        });
        let notes =
            found.filter_map(|(dir, below)| missing_input::advice_for(below.to_str()?, dir));
        let naming = naming_column(table);
        let is_unread = |name: &str| {
            naming.as_deref() != Some(name) && self.unread.get(name) == Some(&table.len())
        };
        notes.take(NOTES).chain(param_warnings::of_unread(table, is_unread)).collect()
    }
}

/// The column of a sample sheet that names the tasks, which a script need not read.
fn naming_column(table: &TaskTable) -> Option<String> {
    let first = table.task(0)?;
    let column = layout::sample_column(first.params.iter().map(|(name, _)| name.as_str()))?;
    let (name, value) = first.params.get(column)?;
    (*value == first.name).then(|| name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::TaskSpec;
    use std::fs;

    fn texts(all: &[&str]) -> Vec<String> {
        all.iter().map(|text| (*text).into()).collect()
    }

    fn table(args: &[&str]) -> TaskTable {
        let task = |value: &str| TaskSpec {
            name: value.into(),
            inputs: Vec::new(),
            stdin: None,
            params: ["alpha", "beta", "index"].map(|name| (name.into(), value.into())).into(),
        };
        TaskTable::of(texts(args), vec![task("1"), task("2")])
    }

    #[test]
    fn only_visible_files_that_are_here_are_named() {
        let dir = tempfile::tempdir().unwrap();
        for file in ["own/a[1].txt", "own/raw/x/b.csv", "own/.env", "own/out/c.log", "secret"] {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "x").unwrap();
        }
        let own = dir.path().join("own");
        let paths = texts(&["a[1].txt", "none", ".env", "../secret", "/etc/passwd", "out", ""]);
        let patterns = texts(&["**/*.csv", "raw/*/*", "**/*.log", ".*", "../*", "/*"]);
        let mut reports = TaskReports::default();
        reports.add(TaskReport { paths, patterns, unread: Vec::new() }, 1);
        let (why, root) = ("is on this machine, but the program did not get it.", own.display());
        assert_eq!(
            reports.lines(&table(&[]), &own, &own.join("out")),
            [
                format!("a[1].txt {why} Add: --input '{root}/a[1].txt'"),
                format!("raw/x/b.csv {why} Add: --input {root}/raw"),
            ]
        );
    }

    #[test]
    fn the_column_that_names_samples_need_not_be_read() {
        let mut reports = TaskReports::default();
        reports.add(TaskReport { unread: texts(&["sample"]), ..TaskReport::default() }, 1);
        for (name, notes) in [("a", 0), ("sample=a", 1)] {
            let params = vec![("sample".into(), "a".into())];
            let task = TaskSpec { name: name.into(), inputs: Vec::new(), stdin: None, params };
            let table = TaskTable::of(Vec::new(), vec![task]);
            assert_eq!(reports.lines(&table, Path::new(""), Path::new("out")).len(), notes);
        }
    }

    #[test]
    fn a_parameter_is_named_only_if_no_task_got_it() {
        let unread = |names| TaskReport { unread: texts(names), ..TaskReport::default() };
        let mut reports = TaskReports::default();
        reports.add(unread(&["alpha", "beta", "beta", "index", "OTHER"]), 1);
        reports.add(unread(&["alpha", "index", "OTHER"]), 1);
        let lines = |args| reports.lines(&table(args), Path::new(""), Path::new("out")).concat();
        let note = lines(&["fit.py"]);
        assert!(note.starts_with("No task reads the parameter alpha, so"), "{note}");
        assert!(note.contains("--arg=--alpha={alpha}"), "{note}");
        assert_eq!(lines(&["fit.py", "run{alpha}"]), "");
        assert_eq!(lines(&["fit.py", "{}"]), "", "the name of a task has its parameters");
    }
}
