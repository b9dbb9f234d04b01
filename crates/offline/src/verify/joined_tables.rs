//! Joins signed outputs again, and compares them with the tables that `--collect` wrote.

use super::{Checked, Difference, files, run_tasks::TaskOfRun};
use crate::{
    failure::Failure,
    joined::{CollectRecord, Joiner, expand_placeholders},
    layout, segments, text,
};
use objects::{Cid, Codec, FileBuilder};
use std::{
    collections::BTreeMap,
    io,
    path::{Component, Path, PathBuf},
};

/// A table as it follows from the signed outputs.
#[derive(Clone, Debug)]
pub struct JoinedTable {
    /// `None` if it went to stdout or a pipe.
    pub path: Option<PathBuf>,
    pub cid: Cid,
    pub size_bytes: u64,
    pub difference: Option<Difference>,
    pub is_among_results: bool,
    pub(super) output: Option<String>,
    /// Positions among the tasks of the run.
    pub(super) tasks: Vec<usize>,
    /// The number of other successful tasks that have this output.
    omitted_tasks: usize,
    is_reordered: bool,
}

impl Checked {
    /// The tables whose parts are all here and unchanged.
    pub fn joined_tables(&self) -> Result<Vec<JoinedTable>, Failure> {
        let Some(files) = self.compared_files().pop() else { return Ok(Vec::new()) };
        let records = CollectRecord::read_all(&files.dir)?;
        let tasks = if records.is_empty() { Vec::new() } else { self.tasks_of_run() };
        let joined = records.into_iter().map(|record| JoinedTable::of(record, &tasks, &files.dir));
        joined.filter_map(Result::transpose).collect()
    }
}

impl JoinedTable {
    fn of(
        record: CollectRecord,
        all: &[TaskOfRun<'_>],
        dir: &Path,
    ) -> Result<Option<Self>, Failure> {
        let output = record.output.as_deref();
        let mut unused: BTreeMap<&str, usize> =
            all.iter().map(|task| &*task.name).zip(0..).collect();
        let mut joiner = Joiner::new(record.header);
        let mut hasher = CidWriter(FileBuilder::new());
        let mut tasks = Vec::new();
        let mut latest = BTreeMap::new();
        let mut is_reordered = false;
        for at in record.tasks.iter().filter_map(|name| unused.remove(name.as_str())) {
            let task = &all[at];
            let Some(pieces) = task.pieces(output, dir) else { continue };
            let is_intact =
                |path: &PathBuf| task.valid.files.iter().any(|files| files.intact.contains(path));
            if !pieces.iter().all(is_intact) {
                return Ok(None);
            }
            joiner.add(pieces, &mut hasher).map_err(|error| Failure::file(dir, &error))?;
            is_reordered |= latest.insert(task.valid.report.job, task.index) > Some(task.index);
            tasks.push(at);
        }
        let omitted_tasks = unused.values().filter_map(|at| all[*at].pieces(output, dir)).count();
        let root = hasher.0.finish(&mut Vec::new());
        let file = record.file.as_deref().map(Path::new).filter(|file| file.is_relative());
        let path = file.map(|file| dir.join(file));
        let difference = match &path {
            Some(path) if path.is_file() => files::compare(path, &root.cid),
            _ => Some(Difference::Missing),
        };
        Ok(Some(Self {
            path,
            cid: root.cid,
            size_bytes: root.size_bytes,
            difference,
            is_among_results: file
                .is_some_and(|file| file.components().all(|part| part != Component::ParentDir)),
            output: record.output,
            tasks,
            omitted_tasks,
            is_reordered,
        }))
    }

    /// A missing table is no fault, because the user may move or delete it.
    pub(super) fn fault(&self, name: &str) -> Option<String> {
        match self.difference.as_ref()? {
            Difference::Missing => None,
            Difference::Changed => {
                Some(format!("the table {name} differs from the results that it joins"))
            }
            Difference::Unreadable(why) => Some(format!("the table {name} cannot be read: {why}")),
        }
    }

    /// What the unsigned record has chosen.
    pub(super) fn caveat(&self, name: &str) -> Option<String> {
        let omitted = format!("leaves out {}", text::plural(self.omitted_tasks, "successful task"));
        let clauses = [
            (self.omitted_tasks > 0).then_some(omitted.as_str()),
            self.is_reordered.then_some("does not have its tasks in the signed order"),
        ];
        let clauses: Vec<_> = clauses.into_iter().flatten().collect();
        (!clauses.is_empty()).then(|| format!("the table {name} {}", clauses.join(" and ")))
    }
}

impl TaskOfRun<'_> {
    /// The files that the task adds to a table. `None` if it failed, or lacks that output.
    pub(super) fn pieces(&self, output: Option<&str>, dir: &Path) -> Option<Vec<PathBuf>> {
        let body = &self.valid.receipt.body;
        let last = self.outcome().filter(|_| self.has_succeeded())?;
        if let Some(output) = output {
            let mut row = body.table.row_of(self.index.0 as usize)?.into_owned();
            row.name = self.name.to_string();
            let wanted = expand_placeholders(output, &row);
            let at = last.outputs.iter().position(|output| output.path == wanted)?;
            return Some(vec![dir.join(&self.files_as(&self.name)[at].path)]);
        }
        let nothing = Cid::of(Codec::Raw, b"");
        let mut pieces = Vec::new();
        for (at, segment) in self.valid.report.checkpoints_of(body, self.index).iter().enumerate() {
            let path = segments::dir_in(dir).join(format!("{}/{}/stdout", self.name, at + 1));
            pieces.extend((segment.stdout != nothing).then_some(path));
        }
        pieces.extend(
            (last.stdout != nothing).then(|| dir.join(layout::printed_path("stdout", &self.name))),
        );
        Some(pieces)
    }
}

struct CidWriter(FileBuilder);

impl io::Write for CidWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.push(bytes, &mut Vec::new());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
