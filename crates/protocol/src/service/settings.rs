//! What an owner decides about a service when it runs it, and what follows for each instance.

use super::{NetworkRule, Resources, Service, check_name, require, spec::check_variable};
use crate::{DAY_MS, Durability, Error};
use identity::canonical;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const SETTINGS_BYTES: usize = 64 << 10;

/// An order of the kind `service` has the CID of these settings instead of a task table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Overrides the service's limits for one instance with its children. A field of 0 keeps the
    /// service's value.
    pub limits: Resources,
    pub env: BTreeMap<String, String>,
    /// Variables, each with the name of a secret of the owner's nodes.
    pub secrets: BTreeMap<String, String>,
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub networks: BTreeSet<NetworkRule>,
    /// The time between two snapshots of its state. Default: a minute.
    pub snapshot_ms: Option<u64>,
    /// How long an instance may be out of the home's reach before another node takes over.
    /// Default: 4000.
    pub failover_ms: Option<u64>,
    /// Spreads its state over nodes outside of the owner's cluster, too.
    pub durability: Option<Durability>,
}

/// What one instance gets, together with its children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Allowance {
    pub limits: Resources,
    pub networks: BTreeSet<NetworkRule>,
}

impl Settings {
    pub fn snapshot_ms(&self) -> u64 {
        self.snapshot_ms.unwrap_or(60_000)
    }

    pub fn failover_ms(&self) -> u64 {
        self.failover_ms.unwrap_or(4_000)
    }

    /// # Errors
    /// The first thing that is wrong.
    pub fn check(&self) -> Result<(), Error> {
        require(canonical::encode(self).len() <= SETTINGS_BYTES, || {
            "its settings have more than 64 KiB".into()
        })?;
        self.env.iter().try_for_each(|(name, value)| check_variable(name, value))?;
        self.secrets
            .iter()
            .try_for_each(|(name, secret)| check_variable(name, "").and(check_name(secret)))?;
        require(self.snapshot_ms() >= 1_000, || "snapshots are at least a second apart".into())?;
        require((2_000..=DAY_MS).contains(&self.failover_ms()), || {
            "a failover takes 2 seconds to a day".into()
        })
    }

    /// The allowance of the service that the order names.
    pub fn allowance(&self, service: &Service) -> Allowance {
        let limits =
            self.limits.zip(service.most, |given, own| if given == 0 { own } else { given });
        Allowance { limits, networks: self.networks.clone() }
    }
}

impl Allowance {
    /// The allowance of a child with these resources: of the networks that it wants, those that its
    /// parent has.
    pub fn for_child(&self, limits: Resources, child: &Service) -> Self {
        let narrower = |(own, wanted): (&NetworkRule, &NetworkRule)| match own.covers(wanted) {
            true => Some(wanted.clone()),
            false => wanted.covers(own).then(|| own.clone()),
        };
        let pairs =
            self.networks.iter().flat_map(|own| child.networks.iter().map(move |it| (own, it)));
        Self { limits, networks: pairs.filter_map(narrower).collect() }
    }

    pub fn allows(&self, destination: &NetworkRule) -> bool {
        self.networks.iter().any(|rule| rule.covers(destination))
    }
}
