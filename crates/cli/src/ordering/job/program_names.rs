//! Tells the node the file names of programs, and shows the programs of jobs in lists.

use api::{
    JobProgram, NodeApi,
    request::{
        call, call_if_supported,
        list::{ListPrograms, NameProgram},
    },
};
use client::{
    data::DataDir,
    failure::Failure,
    job::{interpreter::Interpreter, order::Plan},
    text,
};
use objects::Cid;
use protocol::JobId;
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path};

#[derive(Default)]
pub(crate) struct ProgramNames(BTreeMap<JobId, JobProgram>);

impl ProgramNames {
    /// Empty for a node of an earlier version.
    pub(crate) async fn fetch(node: &impl NodeApi) -> Result<Self, Failure> {
        Ok(call_if_supported(node, ListPrograms {}).await?.into_iter().flatten().collect())
    }

    /// The name of a job's program, or else the end of its CID.
    pub(crate) fn cell(&self, job: &JobId) -> String {
        let Some(JobProgram { program, name, .. }) = self.0.get(job) else { return "-".into() };
        name.clone().unwrap_or_else(|| format!("…{}", text::short_id(program)))
    }

    /// Adds the program to the JSON of a job.
    pub(crate) fn add_to(&self, job: &JobId, mut entry: Value) -> Value {
        if let Some(JobProgram { program, name, .. }) = self.0.get(job) {
            entry["program"] = json!(program);
            entry["program_name"] = json!(name);
        }
        entry
    }
}

impl FromIterator<JobProgram> for ProgramNames {
    fn from_iter<I: IntoIterator<Item = JobProgram>>(all: I) -> Self {
        Self(all.into_iter().map(|program| (program.job, program)).collect())
    }
}

/// The request that names the program in this file. The node finds the name of a script in the task
/// table, and must not keep that of a private program.
pub(crate) fn request_for(file: &Path, plan: &Plan) -> Option<NameProgram> {
    // Many commands share one lock.
    if plan.lock.is_some() {
        return Some(NameProgram { program: plan.program, name: "Linux command".into() });
    }
    let name = file.file_name()?.to_string_lossy().into_owned();
    let is_interpreted = Interpreter::of(file).is_some() || Interpreter::named(&name).is_some();
    let is_useful = !is_interpreted && name.parse::<Cid>().is_err();
    (is_useful && plan.table.private().is_none())
        .then_some(NameProgram { program: plan.program, name })
}

/// Guests and the holders of grants may not name programs.
pub(crate) async fn send(request: Option<NameProgram>, node: &impl NodeApi, data: &DataDir) {
    if let Some(request) = request.filter(|_| data.has_node()) {
        // An older node does not know the request, and the order that follows reports other errors.
        let _optional = call(node, request).await;
    }
}
