//! Finds the files of tasks to repeat: on this machine, on the node, or at its peers.

use super::original::OriginalJob;
use crate::{
    Failure,
    content::maintenance,
    job::{
        content::Content,
        fetch::{self, JobFiles},
        interpreter,
        order::{NamedContent, Plan},
        upload,
    },
    private_dir,
    verify::RerunInputs,
};
use api::{MaintenanceTask, NodeApi, PinMode};
use objects::{Cid, Codec};
use protocol::limits;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};
use tempfile::TempDir;

pub(super) struct TaskFiles {
    local: BTreeMap<Cid, PathBuf>,
    /// The public files that are complete on the node.
    stored: BTreeSet<Cid>,
    /// Copies of private files, which have to travel with every order.
    copies: TempDir,
}

impl TaskFiles {
    pub(super) fn new(inputs: Vec<PathBuf>) -> Result<Self, Failure> {
        let copies = private_dir::create_large("polity-witness-").map_err(Failure::internal)?;
        let local = RerunInputs { inputs, ..RerunInputs::default() }.paths()?;
        Ok(Self { local, stored: BTreeSet::new(), copies })
    }

    /// Adds local files to a plan, and has the node fetch the other files that it lacks.
    pub(super) async fn supply(
        &mut self,
        plan: &mut Plan,
        original: &OriginalJob,
        node: &impl NodeApi,
    ) -> Result<(), Failure> {
        let is_private =
            |root: &Cid| plan.table.private().is_some_and(|terms| !terms.public.contains(root));
        let mut roots = plan.table.roots();
        roots.insert(plan.program);
        roots.retain(|root| is_private(root) || self.stored.insert(*root));
        let public = roots.iter().copied().filter(|root| !is_private(root)).collect();
        let absent = upload::missing_of(public, node).await?;
        if absent.contains(&plan.program)
            && plan.lock.is_none()
            && !self.local.contains_key(&plan.program)
        {
            let inputs = interpreter::all_installed();
            self.local.extend(RerunInputs { inputs, ..RerunInputs::default() }.paths()?);
        }
        let mut contents = Vec::new();
        for root in roots {
            let content = if root == Cid::of(Codec::Raw, b"") {
                Content::Bytes(bytes::Bytes::new())
            } else if root == plan.program
                && let Some(lock) = &plan.lock
            {
                Content::Bytes(lock.to_string().into())
            } else if let Some(path) = self.local.get(&root) {
                Content::File(path.clone())
            } else if is_private(&root) {
                let path = self.copies.path().join(root.to_string());
                let files = JobFiles { node, private: Some(original.report.job) };
                let copied = fetch::to_file(&files, root, limits::LARGE_INPUT_BYTES, &path).await;
                copied.map_err(|failure| missing(plan, root, &failure))?;
                self.local.insert(root, path.clone());
                Content::File(path)
            } else {
                // The node may have the first block of a large file, and lack others.
                if absent.contains(&root) || root.codec() != Codec::Raw {
                    let fetch =
                        MaintenanceTask::Fetch { root, mode: PinMode::Recursive, from: Vec::new() };
                    let fetched = maintenance::run(node, fetch, |_, _| {}).await;
                    fetched.map_err(|failure| missing(plan, root, &failure))?;
                }
                continue;
            };
            contents.push(NamedContent::of(content)?);
        }
        plan.contents = contents;
        Ok(())
    }
}

fn missing(plan: &Plan, root: Cid, cause: &Failure) -> Failure {
    let unnamed = if root == plan.program { "the program" } else { "stdin" };
    let input = plan.table.inputs().find(|input| input.cid == root);
    let name = input.map_or(unnamed, |input| input.name.as_str());
    let failure = Failure::usage(format!("your node cannot supply {name} ({root}): {cause}"));
    interpreter::with_install_advice(
        failure.next("name the files, or their directories, with --inputs PATH…"),
    )
}
