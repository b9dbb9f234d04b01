//! The profile of a node: its hardware, labels, price and measured speed.

use crate::{Error, Time, encoding::is_default, jobs::scheduling::check_labels, limits};
use identity::{NetworkId, Sign, Signed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Speeds that a node measured when it started, or when it was last asked to. A home compares them
/// with the speed that it observes, and relies on the observed one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Speed {
    /// Millions of floating point operations of one core in a second.
    pub mflops: u64,
    /// MiB that one core copies in memory in a second.
    pub memory_mib_s: u64,
    /// MiB written to disk in a second, synced.
    pub disk_mib_s: u64,
    /// Units of fuel that one core burns in a millisecond.
    pub fuel_ms: u64,
}

/// A node's description of itself, signed by the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Profile {
    /// Labels that its owner gave it, for instance `zone=north`.
    pub labels: BTreeMap<String, String>,
    /// The processor, as in `x86_64`.
    pub arch: String,
    /// Cores that programs may use.
    pub cores: u16,
    /// Memory that programs may use.
    pub memory_bytes: u64,
    /// Free space of its store.
    pub disk_bytes: u64,
    /// Names of its GPUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    /// None until the node has measured it.
    pub speed: Option<Speed>,
    /// Price of a billion units of fuel in credits; 0 if the node charges nothing.
    #[serde(default, skip_serializing_if = "is_default")]
    pub price: u64,
    /// What it lends to other owners, sorted by borrower. Empty before
    /// [`crate::lending::LENDING_RULES`], because earlier versions cannot read it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<crate::lending::Offer>,
    /// When the node signed the profile.
    pub at: Time,
}

impl Sign for Profile {
    const DOMAIN: &'static str = "profile";
}

impl Profile {
    /// Checks signature and bounds.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(profile: &Signed<Self>, network: NetworkId) -> Result<(), Error> {
        profile.check(network)?;
        let Self { labels, gpus, arch, .. } = &profile.payload;
        check_labels(labels)?;
        profile.payload.check_offers()?;
        let plain = |text: &String| {
            text.len() <= limits::LABEL_BYTES
                && text.chars().all(|c| c == ' ' || c.is_ascii_graphic())
        };
        if gpus.len() > limits::LABELS || !gpus.iter().chain([arch]).all(plain) {
            return Err(Error::invalid("profile", "a name is too long or not plain"));
        }
        Ok(())
    }
}
