//! Decides whether the tasks that began from a state continue tasks of an earlier step.

use super::{FileKind, Step, Study, steps::state_path};
use crate::verify::description::{Batch, TaskRow};
use identity::{Digest, canonical};
use objects::Cid;
use protocol::Checkpoints;
use std::collections::{BTreeMap, BTreeSet};

/// The files of a checkpoint, by path and content.
type State = BTreeSet<(String, Cid)>;

impl Study {
    /// A step with only checkpoints fails, unless another step goes on from them.
    pub(super) fn accept_resumed_steps(&mut self) {
        let inputs = self.steps.iter().flat_map(|step| &step.inputs);
        let states = inputs.filter(|input| Checkpoints::state_path(&input.name).is_some());
        let resumed: BTreeSet<_> =
            states.filter_map(|input| self.files[input.origin()].maker()).collect();
        for at in resumed {
            let check = &mut self.steps[at].check;
            let Some(checked) = &mut check.checked else { continue };
            checked.valid_receipts_mut().into_iter().for_each(|valid| valid.is_resumed = true);
            check.exit = Some(checked.exit());
        }
    }

    /// Whether each state is the whole last checkpoint of a task that differs only in its limits.
    pub(super) fn has_proven_states(&self, step: &Step) -> bool {
        if step.inputs.iter().all(|input| input.kind != FileKind::State) {
            return true;
        }
        let sources = step.links.iter().map(|link| &self.steps[link.source()]);
        let known: BTreeSet<_> = sources.flat_map(|source| self.checkpoints_of(source)).collect();
        for batch in &step.description().batches {
            let shared = digest_of(batch);
            if batch.files.iter().any(|file| file.is_state()) {
                return false;
            }
            for row in batch.rows() {
                let mut state = State::new();
                for file in &row.files {
                    if let Some(path) = Checkpoints::state_path(&file.name) {
                        state.insert((path.into(), file.cid));
                    }
                }
                if !state.is_empty() && !known.contains(&(identity_of(shared, &row), state)) {
                    return false;
                }
            }
        }
        true
    }

    fn checkpoints_of(&self, step: &Step) -> Vec<(Digest, State)> {
        let mut states = BTreeMap::<_, State>::new();
        for file in &self.files[step.check.files.clone()] {
            let path = file.path.strip_prefix(&step.dir).ok().and_then(state_path);
            let Some(path) = path.and_then(|path| path.to_str()) else { continue };
            for task in file.task_ids().map(|task| &step.tasks[task]) {
                states.entry((task.job, task.index)).or_default().insert((path.into(), file.cid));
            }
        }
        let mut checkpoints = Vec::new();
        for batch in &step.description().batches {
            let shared = digest_of(batch);
            for row in batch.rows() {
                if let Some(state) = states.remove(&(Some(batch.job), row.index)) {
                    checkpoints.push((identity_of(shared, &row), state));
                }
            }
        }
        checkpoints
    }
}

/// What the tasks of a batch share, apart from the engine and the limits.
fn digest_of(batch: &Batch<'_>) -> Digest {
    let files: BTreeSet<_> = batch.files.iter().collect();
    Digest::plain(&canonical::encode(&(
        batch.program,
        batch.seed,
        &batch.arguments,
        batch.variables,
        files,
    )))
}

/// All that a task was given, apart from its state.
fn identity_of(shared: Digest, row: &TaskRow) -> Digest {
    let TaskRow { index: _, name, arguments, parameters, files, stdin } = row;
    let files: BTreeSet<_> = files.iter().filter(|file| !file.is_state()).collect();
    Digest::plain(&canonical::encode(&(shared, name, arguments, parameters, files, stdin)))
}
