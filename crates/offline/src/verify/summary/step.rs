//! What a study takes from the summary of one of its steps.

use super::{
    Review, Summary, Verdict, computation::Computation, programs::Runtime, roles::Role,
    sources::Sources,
};
use crate::verify::{
    Checked, Description,
    confirmations::Confirmations,
    study::{FileKind, Signer, Step, StepKind},
};
use identity::PublicKey;
use objects::Cid;
use protocol::{JobId, TaskIndex};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

impl Step {
    /// Notes which program ran. Returns the kind of each input by its name.
    pub(in crate::verify) fn read_computation(
        &mut self,
        description: &Description<'_>,
    ) -> BTreeMap<String, FileKind> {
        let computation = Computation::of(description);
        self.program = computation.program;
        // A reviewer cannot install these, so they travel with a study as the author's own.
        let is_included = |runtime| matches!(runtime, Runtime::Example | Runtime::Stages);
        let installable = computation.known.filter(|(runtime, _)| !is_included(*runtime));
        self.program_name = installable.map(|(_, name)| name);
        if let Some(script) = computation.with_role(Role::Script).next() {
            self.title.clone_from(&script.name);
        } else if matches!(computation.known, Some((Runtime::Model, _))) {
            self.kind = StepKind::Model;
            self.title = "a model".into();
        } else if computation.environment.is_some() {
            self.title = "a Linux command".into();
        } else if computation.is_image {
            self.title = "a container image".into();
        }
        let mut kinds = BTreeMap::new();
        for input in computation.inputs {
            kinds.entry(input.name).or_insert(match input.role {
                Role::Script => FileKind::Script,
                // Projects in R keep their tables and fits in such files. The doubt remains.
                Role::Pickle if computation.environment.is_some() => FileKind::Data,
                Role::Module
                | Role::Settings
                | Role::Pickle
                | Role::Executable
                | Role::StartUp
                | Role::Package
                | Role::Shadow
                | Role::Compiled => FileKind::Code,
                Role::State => FileKind::State,
                Role::Model => FileKind::Model,
                Role::Data => FileKind::Data,
            });
        }
        kinds
    }
}

impl Summary {
    /// The study has `found` the inputs, and itself judges tables and unsigned files. States,
    /// pickles and executables are data if `is_computed` says that an earlier step made them.
    pub(in crate::verify) fn of_step(
        checked: &Checked,
        review: &Review,
        confirmations: Arc<Confirmations>,
        found: BTreeMap<Cid, PathBuf>,
        is_computed: impl Fn(&str, &Cid) -> bool,
    ) -> Option<Self> {
        let mut summary = Self::with_tables(checked, review, confirmations, Ok(Vec::new()))?;
        summary.computation.inspect_linux_inputs(&found);
        summary.computation.reassign(Role::Data, |input| {
            matches!(input.role, Role::State | Role::Pickle | Role::Executable)
                && is_computed(&input.name, &input.cid)
        });
        summary.sources = Sources::read(&mut summary.computation, &found);
        summary.unsigned.clear();
        summary.inputs.differing.clear();
        summary.inputs.edited.clear();
        summary.inputs.found = found;
        summary.inputs.is_of_study = true;
        summary.failures.extend(
            summary
                .likely_causes
                .iter()
                .filter(|_| summary.verdict == Verdict::Failed)
                .map(|cause| cause.to_string()),
        );
        Some(summary)
    }

    pub(in crate::verify) fn notebooks_with_outputs(&self) -> impl Iterator<Item = &PathBuf> {
        self.sources.with_outputs.iter()
    }

    pub(in crate::verify) fn has_witnessed_tasks(&self) -> bool {
        self.signers.has(Verdict::Witnessed)
    }

    pub(in crate::verify) fn verdict_of(&self, job: &JobId, segment: TaskIndex) -> Option<Verdict> {
        let verdicts = self.signers.verdicts.get(job)?;
        Some(verdicts[verdicts.binary_search_by_key(&segment, |(task, _)| *task).ok()?].1)
    }

    pub(in crate::verify) fn signers(&self) -> Vec<Signer> {
        let all = &self.signers;
        let signer = |key: &PublicKey| Signer {
            key: *key,
            name: all.names.get(key).cloned().unwrap_or_else(|| key.short()),
            is_author: all.authors.contains(key),
            has_computed: all.owners.contains(key),
            is_witness: all.witnesses.contains(key),
        };
        all.owners.union(&all.authors).map(signer).collect()
    }
}
