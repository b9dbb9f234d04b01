//! A flow whose code is still in local files, and the step from there to its description for a
//! node.

use super::code::{CodeBuilder, CodeDraft, OpenProgram};
use crate::{failure::Failure, job::order::NamedContent};
use objects::{Cid, Codec};
use protocol::{
    Limits,
    flow::{FlowSpec, OTHER_COLUMNS, StageCode, StageInput, StageSpec},
    limits::TASK_OUTPUT_BYTES,
};
use std::collections::BTreeMap;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct FlowDraft {
    /// Everything but the stages.
    pub spec: FlowSpec,
    pub stages: BTreeMap<String, StageDraft>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct StageDraft {
    pub code: CodeDraft,
    /// The owners whose nodes may run it, by name or key. Only a node knows the names.
    pub owners: Vec<String>,
    /// Everything else. Its code is an empty file.
    pub spec: StageSpec,
}

/// A flow that has passed every check that needs no node.
#[derive(Debug)]
pub struct PreparedFlow {
    pub spec: FlowSpec,
    /// [`StageDraft::owners`] of the stages that name some.
    pub owners: BTreeMap<String, Vec<String>>,
    /// The files that a node needs before it can start the flow.
    pub contents: Vec<NamedContent>,
}

/// The output limit of a step. The state is one of its outputs, so it comes on top of the default
/// limit.
pub fn default_output_bytes(state_bytes: u64) -> u64 {
    Limits::default().output_bytes.saturating_add(state_bytes).min(TASK_OUTPUT_BYTES)
}

impl StageDraft {
    /// A stage with every default.
    pub fn of(code: CodeDraft, inputs: Vec<StageInput>) -> Self {
        let mut spec = StageSpec::of(StageCode::of("", Cid::of(Codec::Raw, b"")), inputs);
        spec.limits.output_bytes = default_output_bytes(spec.state_bytes);
        Self { code, owners: Vec::new(), spec }
    }
}

impl FlowDraft {
    /// Checks the flow, and reads the code of its stages.
    ///
    /// # Errors
    /// The first thing that is wrong, with the name of its part.
    pub fn prepare(self, open: OpenProgram<'_>) -> Result<PreparedFlow, Failure> {
        let Self { mut spec, stages } = self;
        let check = |spec: &FlowSpec| spec.check().map_err(|e| Failure::usage(e.to_string()));
        spec.stages = stages.iter().map(|(name, s)| (name.clone(), s.spec.clone())).collect();
        // The graph comes first, because reading code can take minutes if packages are fetched.
        check(&spec)?;
        let (mut builder, mut owners) = (CodeBuilder::new(open), BTreeMap::new());
        for (name, draft) in stages {
            let code = builder.build(draft.code, &draft.spec.inputs, None).map_err(|failure| {
                Failure { message: format!("stage {name}: {}", failure.message), ..failure }
            })?;
            if !draft.owners.is_empty() {
                owners.insert(name.clone(), draft.owners);
            }
            spec.stages.insert(name, StageSpec { code, ..draft.spec });
        }
        add_update_columns(&mut spec);
        check(&spec)?;
        Ok(PreparedFlow { spec, owners, contents: builder.into_contents() })
    }
}

/// A window with `lateness` has the field `update` only in later results, and a header cannot grow.
fn add_update_columns(spec: &mut FlowSpec) {
    let has_updates = |StageSpec { code, .. }: &StageSpec| {
        code.label == "window" && code.arguments.iter().any(|it| it.starts_with("--lateness="))
    };
    for sink in spec.sinks.values_mut() {
        if let Some(columns) = &mut sink.csv_columns
            && *columns == [OTHER_COLUMNS]
            && spec.stages.get(&sink.input).is_some_and(has_updates)
        {
            columns.push("update".into());
        }
    }
}
