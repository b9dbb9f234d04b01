//! Where the files of a task come from, and into which store they go.

use crate::private::PrivateStore;
use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{Job, NoResult, TaskTable, port::MEMORY_ONLY_CODEC};
use std::sync::Arc;
use storage::exchange::Fetcher;

/// Their CIDs stay in memory while the job runs. A model has a few dozen.
const MAX_PUBLIC_FILES: usize = 1_024;

#[derive(Clone, Copy)]
pub(super) struct Sources<'a> {
    pub(super) nodes: &'a [PublicKey],
    pub(super) private: Option<&'a Arc<PrivateStore>>,
    /// Replaces the ordinary fetcher in another owner's job.
    pub(super) foreign: Option<&'a Fetcher>,
}

impl<'a> Sources<'a> {
    pub(super) fn ordinary(nodes: &'a [PublicKey]) -> Self {
        Self { nodes, private: None, foreign: None }
    }

    /// Checks that order, table and store agree on the job's privacy, and notes its public files.
    pub(super) fn accept(self, job: &Job, table: &TaskTable) -> Result<(), NoResult> {
        match (self.private, table.private()) {
            _ if !job.matches_privacy_of(table) => Err(NoResult::Refused),
            (None, None) => Ok(()),
            (Some(store), Some(terms)) if terms.public.len() <= MAX_PUBLIC_FILES => {
                store.public.get_or_init(|| terms.public.clone());
                Ok(())
            }
            _ => Err(NoResult::Refused),
        }
    }

    /// Every file of a private job is private, unless its table says otherwise.
    pub(super) fn store_of(self, root: &Cid) -> Option<&'a Arc<PrivateStore>> {
        self.private.filter(|store| !store.public.get().is_some_and(|all| all.contains(root)))
    }

    pub(super) fn fetcher_of(self, root: &Cid, ordinary: &'a Fetcher) -> &'a Fetcher {
        self.store_of(root).map_or(self.foreign.unwrap_or(ordinary), |store| &store.fetcher)
    }

    /// The name under which the runtime keeps a program. That of a private one depends on a secret
    /// of this node, so that no other submitter can run it by naming its CID.
    pub(super) fn runtime_name(self, program: Cid, secret: &Digest) -> Cid {
        let Some(store) = self.store_of(&program) else { return program };
        let submitter = Job::submitter(&store.order);
        let name = Digest::of(
            "polity private program",
            &[secret.as_bytes(), &submitter.0, &program.to_bytes()],
        );
        Cid::from_digest(MEMORY_ONLY_CODEC, name)
    }
}
