//! What keeps the content of a private job off the ledger (decision 63).
//!
//! The ledger gets a job's order and the digests of its outcomes. The task table of a private job
//! holds a secret salt, so nobody can confirm a guess with its CID. The table also holds the
//! program and the seed, and every outcome has a fingerprint that depends on the salt.

use crate::{Class, Common, Error, Job, Kind, Roster, TaskTable};
use identity::{Digest, PublicKey, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The first rules of the ledger with private jobs.
pub(super) const PRIVATE_RULES: u32 = 8;

/// The part of a private order that only its task table shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrivateTerms {
    /// Secret, and new for every job.
    pub salt: Digest,
    pub program: Cid,
    pub seed: Digest,
    /// The job's files that are in the ordinary store, such as an interpreter or a model.
    pub public: BTreeSet<Cid>,
}

impl PrivateTerms {
    fn fingerprint(&self, engine: &Digest) -> Digest {
        Digest::of("polity private fingerprint", &[self.salt.as_bytes(), engine.as_bytes()])
    }
}

impl TaskTable {
    /// `None` unless this is the table of a private job.
    pub fn private(&self) -> Option<&PrivateTerms> {
        self.common().private.as_deref()
    }

    #[must_use]
    pub fn with_private(self, terms: Option<PrivateTerms>) -> Self {
        let common = Common { private: terms.map(Box::new), ..self.common().clone() };
        self.with_common(common)
    }
}

impl Job {
    /// Makes this order private if `table` is. `program` then repeats the CID of the table, and
    /// `seed` commits to the fingerprint of the outcomes, so that a home can check those without
    /// the table.
    #[must_use]
    pub fn concealed_by(mut self, table: &TaskTable) -> Self {
        let Some(terms) = table.private() else { return self };
        self.terms.needs.class = self.terms.needs.class.max(Class::Internal);
        let (cid, seed) = (table.cid(), commitment_to(&terms.fingerprint(&self.engine)));
        Self { kind: Kind::Private, program: cid, table: cid, seed, ..self }
    }

    /// The program that the tasks of this job's table run.
    pub fn program_for(&self, table: &TaskTable) -> Cid {
        self.terms_in(table).map_or(self.program, |terms| terms.program)
    }

    /// The seed that the submitter chose.
    pub fn seed_for(&self, table: &TaskTable) -> Digest {
        self.terms_in(table).map_or(self.seed, |terms| terms.seed)
    }

    /// The [`crate::Outcome::fingerprint`] of the tasks of this job's table.
    pub fn fingerprint_for(&self, table: &TaskTable) -> Digest {
        self.terms_in(table).map_or(self.engine, |terms| terms.fingerprint(&self.engine))
    }

    /// Whether an outcome of this job may have this fingerprint.
    pub fn accepts_fingerprint(&self, fingerprint: &Digest) -> bool {
        match self.kind.is_private() {
            true => commitment_to(fingerprint) == self.seed,
            false => *fingerprint == self.engine,
        }
    }

    /// Whether the order and the table are both ordinary, or both private with the same salt.
    pub fn matches_privacy_of(&self, table: &TaskTable) -> bool {
        self.kind.is_private() == table.private().is_some()
            && self.accepts_fingerprint(&self.fingerprint_for(table))
    }

    /// Whether a node may get the content of a job. A private job reaches only the nodes of its
    /// submitter and of the owners that it names; owners whom these have invited do not count.
    pub fn is_open_to(order: &Signed<Self>, roster: &Roster, node: &PublicKey) -> bool {
        let (needs, submitter) = (&order.payload.terms.needs, Self::submitter(order));
        !order.payload.kind.is_private()
            || roster
                .node(node)
                .is_some_and(|it| needs.excludes_owner(&submitter, &it.owner).is_none())
    }

    pub(super) fn check_privacy(&self) -> Result<(), Error> {
        let is_concealed = self.program == self.table && self.terms.needs.class != Class::Public;
        if self.kind.is_private() && !is_concealed {
            return Err(Error::invalid(
                "job",
                "it is private, but shows its program or has the class public",
            ));
        }
        Ok(())
    }

    fn terms_in<'a>(&self, table: &'a TaskTable) -> Option<&'a PrivateTerms> {
        table.private().filter(|_| self.kind.is_private())
    }
}

fn commitment_to(fingerprint: &Digest) -> Digest {
    Digest::of("polity private commitment", &[fingerprint.as_bytes()])
}
