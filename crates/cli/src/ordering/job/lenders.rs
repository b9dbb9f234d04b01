//! Finds out whether a job of Linux tasks or images asks for other owners' machines, and who can
//! run it.

use crate::{
    diagnosis::parties, lookup::device_names::DeviceNames, ordering::run_options::ExecutionOptions,
    terminal::out::Out,
};
use api::{
    NodeApi, defaults,
    request::{call, list::ListLenders},
};
use client::{
    data::DataDir,
    failure::Failure,
    job::{lenders::LenderNeeds, linux},
};
use protocol::{Limits, Verification};

pub(crate) enum Lenders {
    /// The job stays with its owner.
    NotAsked,
    /// The names of the owners that can run the job.
    Enough(Vec<String>),
    TooFew(Failure),
}

impl Lenders {
    /// # Errors
    /// If the options name an unknown owner, or if a node is too old for lending.
    pub(crate) async fn find(
        execution: &ExecutionOptions,
        node: &impl NodeApi,
        data: &DataDir,
    ) -> Result<Self, Failure> {
        let verification = execution.verify.unwrap_or(Verification::SINGLE);
        let options = &execution.needs;
        if verification.k == 1 && !options.has_requirements() {
            return Ok(Self::NotAsked);
        }
        let owner = node.status().await?.owner;
        let names = match options.node.is_empty() {
            true => DeviceNames::default(),
            false => DeviceNames::fetch(node).await?,
        };
        let needs = options.scheduling(&node.nodes().await?, &names)?.needs;
        if !defaults::borrows(verification, &needs, &owner) {
            return Ok(Self::NotAsked);
        }
        if verification.k > 1 && data.genesis()?.as_ref().is_some_and(parties::has_one_founder) {
            return Err(parties::needs_second_founder(&format!("--verify {verification}")));
        }
        linux::check_lending_versions(node).await?;
        // The answer also renews the offers in the list of nodes.
        call(node, ListLenders {}).await?;
        let memory_limit_bytes = execution.limits(Limits::UNLIMITED).memory_bytes;
        let wanted = LenderNeeds { parties: verification.k, needs: &needs, memory_limit_bytes };
        Ok(wanted.check(&owner, &node.nodes().await?).map_or_else(Self::TooFew, Self::Enough))
    }

    /// Says who can read the job's files. It must come before any of them is sent.
    pub(crate) fn warn(&self, out: Out) {
        if matches!(self, Self::Enough(_)) {
            out.print_message(
                "This job uses other owners' machines, so members can read its inputs and results.",
            );
        }
    }
}
