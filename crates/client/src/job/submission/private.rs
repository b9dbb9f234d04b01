//! Orders private jobs, whose content reaches only the submitter's nodes and those of named owners.

use super::{order::Plan, upload};
use crate::{exit::Exit, failure::Failure, job::content::Content, machine, text};
use api::NodeApi;
use identity::PublicKey;
use objects::Cid;
use protocol::{Class, Job, NodeRequirements, PrivateTerms, TaskTable, Verification};
use std::collections::BTreeSet;

impl Plan {
    /// Turns this into the plan of a private job. Files that the plan takes from the node's store
    /// stay public, and so does the program if `has_public_program`.
    ///
    /// # Errors
    /// If the program is a box.
    pub fn into_private(self, has_public_program: bool) -> Result<Self, Failure> {
        if self.box_arch.is_some() {
            return Err(Failure::usage("a box cannot run as a private job")
                .next("use a script or a WebAssembly program"));
        }
        let mut public = self.table.roots();
        for item in self.contents.iter().filter(|it| !matches!(it.content, Content::Stored(_))) {
            public.remove(&item.cids.root.cid);
        }
        public.extend(has_public_program.then_some(self.program));
        let terms = PrivateTerms {
            salt: machine::nonce()?,
            program: self.program,
            seed: self.seed,
            public,
        };
        let table = self.table.with_private(Some(terms));
        let Self { table, table_block, .. } =
            Self::of_table(self.program, table, self.limits, self.seed)?;
        Ok(Self { table, table_block, ..self })
    }

    /// Stores the public files of a private plan on the node, and takes them out of the plan.
    pub(crate) async fn store_public_files(&mut self, node: &impl NodeApi) -> Result<(), Failure> {
        let Some(terms) = self.table.private() else { return Ok(()) };
        let public =
            self.contents.extract_if(.., |item| terms.public.contains(&item.cids.root.cid));
        upload::store(public.collect(), node).await
    }

    /// The blocks that travel with a private order, whatever the node has. `None` for an ordinary
    /// plan.
    pub(super) fn private_blocks(&self) -> Option<BTreeSet<Cid>> {
        let terms = self.table.private()?;
        let files = self.contents.iter().filter(|item| !terms.public.contains(&item.cids.root.cid));
        Some(
            files
                .flat_map(|item| item.cids.blocks.iter().copied())
                .chain([self.table_block.cid])
                .collect(),
        )
    }
}

/// The order with program, table and seed as the user gave them, by which a repeated command finds
/// its job and its results. It must not leave this machine.
pub fn unsalted(job: &Job, table: &TaskTable) -> Job {
    let Some(terms) = table.private() else { return job.clone() };
    let table = table.clone().with_private(None).cid();
    Job { program: terms.program, seed: terms.seed, table, ..job.clone() }
}

/// Whether a private job with these requirements is open to an owner.
pub fn includes(needs: &NodeRequirements, submitter: &PublicKey, owner: &PublicKey) -> bool {
    owner == submitter || (needs.class != Class::Restricted && needs.owners.contains(owner))
}

/// Chooses how many replicas must agree if the job is open to that many parties, and describes
/// that. It does not depend on who is online: a job waits for a named owner instead of comparing
/// nothing.
///
/// # Errors
/// If there are too few parties for `asked`.
pub fn verification(
    asked: Option<Verification>,
    parties: usize,
) -> Result<(Verification, String), Failure> {
    let (chosen, how) = match (asked, parties) {
        (Some(Verification { k, .. }), _) if usize::from(k) > parties => {
            let open = text::plural(parties, "independent owner");
            let message = format!(
                "{k} different owners must agree, but this private job is open to only {open}"
            );
            return Err(Failure::new(Exit::Refused, message).next(
                "name more with --owner, or ask for fewer with --verify. An owner and those whom it \
                 invited count as one until another owner vouches for them",
            ));
        }
        (Some(asked), _) => (asked, ", as you asked"),
        (None, 0 | 1) => {
            (Verification::SINGLE, ", compared with nothing (no independent owner is named)")
        }
        (None, 2) => (Verification { k: 2, n: 2 }, ""),
        (None, _) => (Verification { k: 2, n: 3 }, ""),
    };
    Ok((chosen, format!("{chosen}{how}")))
}
