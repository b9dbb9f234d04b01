//! Follows files back to their raw data, task by task.

use super::{FileKind, FileState, FinalFiles, Study, StudyFile, Trace, folder::normalized};
use crate::verify::Verdict;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// If more tasks have final files, those of a step are traced together.
const MAX_SEPARATE_TRACES: usize = 1_000;

impl Study {
    /// A task depends on every file that it was given, whether or not it opened it.
    pub fn trace(&self, files: &[usize]) -> Trace {
        let mut tasks = BTreeMap::<usize, BTreeSet<usize>>::new();
        let mut shared = BTreeSet::new();
        let mut scripts = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut verdicts = BTreeSet::new();
        let mut next = files.to_vec();
        while let Some(number) = next.pop() {
            let file = &self.files[number];
            let (true, Some(at)) = (seen.insert(number), file.step) else { continue };
            let step = &self.steps[at];
            verdicts.extend((step.verdict == Verdict::Failed).then_some(Verdict::Failed));
            next.extend(&file.parts);
            let known = tasks.entry(at).or_default();
            for task in file.tasks.iter().filter(|task| known.insert(**task)) {
                let task = &step.tasks[*task];
                verdicts.insert(task.verdict);
                // The common inputs follow a task's own, and are visited once.
                let count =
                    if shared.insert((at, task.shared)) { usize::MAX } else { task.inputs.len() };
                for input in step.inputs_of(task).take(count) {
                    scripts.extend(input.kind.is_code().then_some(input.file));
                    next.push(input.file);
                }
            }
        }
        let (results, given): (BTreeSet<usize>, BTreeSet<usize>) =
            seen.into_iter().partition(|file| self.files[*file].step.is_some());
        if given.iter().any(|file| self.unjoined.contains(&self.files[*file].cid)) {
            verdicts.insert(Verdict::AuthorOnly);
        }
        Trace {
            verdict: verdicts.first().copied().unwrap_or(Verdict::AuthorOnly),
            steps: self.order.iter().copied().filter(|step| tasks.contains_key(step)).collect(),
            tasks,
            data: &given - &scripts,
            scripts,
            results,
        }
    }

    /// The files that steps made at or below a path, and the originals of the copies there. A
    /// step's directory also stands for its tables.
    pub fn results_at(&self, path: &Path) -> Vec<usize> {
        let path = normalized(path);
        let is_there = |file: &StudyFile| {
            file.step.is_some_and(|step| {
                file.path.starts_with(&path) || self.steps[step].dir.starts_with(&path)
            })
        };
        let mut found: BTreeSet<_> =
            (0..self.files.len()).filter(|at| is_there(&self.files[*at])).collect();
        found.extend(
            self.copies.iter().filter(|(copy, _)| copy.starts_with(&path)).map(|(_, file)| *file),
        );
        found.into_iter().collect()
    }

    pub(super) fn find_finals(&self) -> Vec<FinalFiles> {
        let files = self.final_files();
        let origin = |file: &usize| (self.files[*file].step, self.files[*file].tasks.as_slice());
        let is_separate =
            files.iter().map(origin).collect::<BTreeSet<_>>().len() <= MAX_SEPARATE_TRACES;
        let mut by_task = BTreeMap::<_, Vec<usize>>::new();
        for file in files {
            let (step, tasks) = origin(&file);
            by_task.entry((step, is_separate.then_some(tasks))).or_default().push(file);
        }
        let mut alike = BTreeMap::<_, Vec<usize>>::new();
        for ((step, _), files) in by_task {
            let Trace { verdict, data, scripts, .. } = self.trace(&files);
            let from_end = self.order.iter().rev().position(|other| Some(*other) == step);
            alike.entry((verdict, from_end, data, scripts)).or_default().extend(files);
        }
        alike.into_values().map(|files| FinalFiles { trace: self.trace(&files), files }).collect()
    }

    fn final_files(&self) -> BTreeSet<usize> {
        let mut files: BTreeSet<usize> =
            self.claims.results.iter().flat_map(|path| self.results_at(path)).collect();
        let inputs = self.steps.iter().flat_map(|step| &step.inputs);
        let read: BTreeSet<_> = inputs.map(|input| input.file).collect();
        if self.claims.results.is_empty() {
            files.extend(
                (0..self.files.len())
                    .filter(|at| self.files[*at].step.is_some() && !read.contains(at)),
            );
        }
        // Logs, states and the parts of a table are no news beside another file of their task.
        let joined: BTreeSet<_> = self.files.iter().flat_map(|file| &file.parts).collect();
        let is_main = |at: &usize| {
            matches!(self.files[*at].kind, FileKind::Result | FileKind::Table)
                && !joined.contains(at)
        };
        let mut covered = BTreeSet::new();
        let others = read.iter().filter(|_| self.claims.results.is_empty());
        for at in files.iter().filter(|at| is_main(at)).chain(others) {
            let file = &self.files[*at];
            covered.extend(file.tasks.iter().map(|task| (file.step, *task)));
        }
        files.retain(|at| {
            let file = &self.files[*at];
            is_main(at)
                || (file.state != FileState::Missing
                    && !covered.contains(&(file.step, file.tasks[0])))
        });
        files
    }
}
