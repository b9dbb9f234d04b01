//! Sums up what each step takes from the others, and puts the steps in order.

use super::{
    FileKind, Link, Step, StepInput, StepTask, Study, folder::has_name, steps::state_path,
};
use crate::text;
use objects::Cid;
use protocol::Checkpoints;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Files by name and content.
type NamedContents<'a> = BTreeSet<(&'a str, Cid)>;

impl Study {
    pub(super) fn link_steps(&mut self) {
        let mut readers = vec![Vec::new(); self.steps.len()];
        for at in 0..self.steps.len() {
            let mut by_step = BTreeMap::<usize, Vec<&StepInput>>::new();
            for input in &self.steps[at].inputs {
                if let Some(from) = self.files[input.file].step {
                    by_step.entry(from).or_default().push(input);
                }
            }
            by_step.keys().for_each(|from| readers[*from].push(at));
            let links =
                by_step.into_iter().map(|(from, inputs)| self.link(from, &inputs)).collect();
            self.steps[at].links = links;
        }
        let mut waiting: Vec<_> = self.steps.iter().map(|step| step.links.len()).collect();
        let sources = (0..waiting.len()).filter(|at| waiting[*at] == 0);
        let mut ready: BTreeSet<_> = sources.map(|at| (self.steps[at].recorded, at)).collect();
        while let Some((_, at)) = ready.pop_first() {
            self.order.push(at);
            let is_stale = self.steps[at].is_stale;
            for &reader in &readers[at] {
                self.steps[reader].is_stale |= is_stale;
                waiting[reader] -= 1;
                if waiting[reader] == 0 {
                    ready.insert((self.steps[reader].recorded, reader));
                }
            }
        }
    }

    /// A step with only checkpoints fails, unless another step goes on from them.
    pub(super) fn accept_resumed_steps(&mut self) {
        let inputs = self.steps.iter().flat_map(|step| &step.inputs);
        let states = inputs.filter(|input| Checkpoints::state_path(&input.name).is_some());
        let resumed: BTreeSet<_> = states.filter_map(|input| self.files[input.file].step).collect();
        for at in resumed {
            let check = &mut self.steps[at].check;
            let Some(checked) = &mut check.checked else { continue };
            checked.valid_receipts_mut().into_iter().for_each(|valid| valid.is_resumed = true);
            check.exit = Some(checked.exit());
        }
    }

    fn link(&self, from: usize, inputs: &[&StepInput]) -> Link {
        let source = &self.steps[from];
        let mut tasks = BTreeSet::<usize>::new();
        let mut files = BTreeSet::<usize>::new();
        let mut renamed = Vec::new();
        for input in inputs {
            let file = &self.files[input.file];
            tasks.extend(&file.tasks);
            files.extend(file.parts.iter().chain([&input.file]));
            let signed = file.signed_path.as_ref().unwrap_or(&file.path);
            if file.kind != FileKind::State && input.is_renamed(signed) {
                renamed.push((
                    self.below_root(signed).to_string_lossy().into_owned(),
                    input.path.clone(),
                ));
            }
        }
        let offered = source.check.files.clone().filter(|at| {
            let file = &self.files[*at];
            file.kind == FileKind::Result && tasks.contains(&file.tasks[0])
        });
        let of_files = offered.clone().count();
        let taken_files = offered.filter(|file| files.contains(file)).count();
        // The manifest can list one task under many names.
        let names: BTreeSet<_> =
            tasks.iter().map(|task| &source.tasks[*task].signed_name).collect();
        let taken = names.len();
        let of = source.check.signed_tasks.len();
        let failed = source.check.signed_tasks.values().filter(|is_success| !**is_success).count();
        let number = |count: usize| text::format_number(count as u64);
        let mut words = format!("{} of {}", number(taken), text::plural(of, "result"));
        if taken_files < of_files {
            words +=
                &format!(" ({} of their {})", number(taken_files), text::plural(of_files, "file"));
        }
        if failed > 0 {
            words += &format!("; {} failed", number(failed));
        }
        Link { from, taken, of, failed, taken_files, of_files, renamed, text: words }
    }

    /// Whether each task that began from a state continues a task of an earlier step: with that
    /// task's name, its inputs, and the whole of its last checkpoint.
    pub(super) fn has_proven_states(&self, step: &Step) -> bool {
        if step.inputs.iter().all(|input| Checkpoints::state_path(&input.name).is_none()) {
            return true;
        }
        let mut checkpoints = BTreeSet::new();
        for source in step.links.iter().map(|link| &self.steps[link.from]) {
            let own = &self.files[source.check.files.clone()];
            for of_task in own.chunk_by(|one, next| one.tasks == next.tasks) {
                let task = &source.tasks[of_task[0].tasks[0]];
                let state = of_task.iter().filter_map(|file| {
                    Some((
                        state_path(file.path.strip_prefix(&source.dir).ok()?)?.to_str()?,
                        file.cid,
                    ))
                });
                let state: NamedContents<'_> = state.collect();
                checkpoints.insert((
                    &task.signed_name,
                    source.program,
                    state,
                    state_and_rest(source, task).1,
                ));
            }
        }
        step.tasks.iter().all(|task| {
            let (state, rest) = state_and_rest(step, task);
            state.is_empty()
                || checkpoints.contains(&(&task.signed_name, step.program, state, rest))
        })
    }
}

fn state_and_rest<'a>(
    step: &'a Step,
    task: &'a StepTask,
) -> (NamedContents<'a>, NamedContents<'a>) {
    let mut state = BTreeSet::new();
    let mut rest = BTreeSet::new();
    for input in step.inputs_of(task) {
        match Checkpoints::state_path(&input.name) {
            Some(path) => state.insert((path, input.cid)),
            None => rest.insert((input.name.as_str(), input.cid)),
        };
    }
    (state, rest)
}

impl StepInput {
    /// Whether the step read the file at `path` under another name.
    pub(super) fn is_renamed(&self, path: &Path) -> bool {
        let added = ["items/", "model/", "packages/"].map(|dir| self.path.strip_prefix(dir));
        let mut names = added.into_iter().flatten().chain([self.path.as_str()]);
        self.size_bytes.is_some() && !names.any(|name| has_name(path, Path::new(name)))
    }
}
