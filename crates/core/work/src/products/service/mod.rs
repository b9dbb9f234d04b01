//! The services of a home.
//!
//! The leader polls its hosts, and [`advance()`] computes the next state of a service. The result
//! enters the cluster's log as a whole record, and counts only if nothing else has changed the
//! record meanwhile.

mod advance;
mod assignments;
mod licences;
mod placement;

pub use advance::advance;
pub use assignments::assignments;
pub use licences::CountInput;
pub use placement::HostView;

use crate::{Effect, Work, step::StepContext};
use identity::Digest;
use protocol::{Time, pairs, service::ServiceRecord};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Services of one home.
pub const SERVICES: usize = 1_024;
/// Changes that the home remembers. Their sender asks at once.
const MAX_APPLIED: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServiceTable {
    /// Each with the revision of its last change.
    by_name: BTreeMap<String, (u64, ServiceRecord)>,
    revision: u64,
    /// The latest requests that were applied.
    applied: VecDeque<u64>,
    /// Each with the end of its licence. Removing a service keeps them.
    #[serde(default, with = "pairs", skip_serializing_if = "BTreeMap::is_empty")]
    counts: BTreeMap<Digest, (u64, Time)>,
}

/// Replaces or removes the record of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceInput {
    /// A random number, by which the sender finds out whether this was applied.
    pub request: u64,
    pub name: String,
    /// The revision of the record from which this one was made; none for a new service.
    pub from: Option<u64>,
    pub record: Option<Box<ServiceRecord>>,
}

impl ServiceTable {
    pub(crate) fn is_unused(&self) -> bool {
        self.applied.is_empty()
    }

    fn remember(&mut self, request: u64) {
        if self.applied.len() == MAX_APPLIED {
            self.applied.pop_front();
        }
        self.applied.push_back(request);
    }
}

impl Work {
    /// All services, sorted by name.
    pub fn services(&self) -> impl Iterator<Item = (&String, &ServiceRecord)> {
        self.services.by_name.iter().map(|(name, (_, record))| (name, record))
    }

    /// The record of a service, with the revision of its last change.
    pub fn service(&self, name: &str) -> Option<&(u64, ServiceRecord)> {
        self.services.by_name.get(name)
    }

    /// Counts the changes of all services.
    pub fn services_revision(&self) -> u64 {
        self.services.revision
    }

    pub fn has_applied(&self, request: u64) -> bool {
        self.services.applied.contains(&request)
    }

    pub(crate) fn on_service(&mut self, input: ServiceInput, step: &mut StepContext<'_>) {
        let ServiceInput { request, name, from, record } = input;
        if self.has_applied(request) || self.service(&name).map(|(revision, _)| *revision) != from {
            return;
        }
        let ServiceTable { by_name, revision, .. } = &mut self.services;
        *revision += 1;
        match record {
            Some(record) => by_name.insert(name, (*revision, *record)),
            None => by_name.remove(&name),
        };
        self.services.remember(request);
        step.effect(Effect::ServiceChanged);
    }
}
