//! The features that a node supports, and those that a service expects of its host.

use super::{require, spec::is_plain_path};
use crate::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The versions of the API that this version offers to boxes.
const BOX_API: [u16; 1] = [1];
const MAX_VERSIONS: usize = 16;
const FIRST_PACKAGES: [&str; 2] = ["celaut", "service/1"];
/// The format of a service with a cost or with expectations.
const SECOND_PACKAGE: &str = "service/2";

/// The features that a node claims to support; unverified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Features {
    /// The protocols under which it accepts streams, such as `/polity/about/4`.
    pub protocols: BTreeSet<String>,
    pub runtimes: BTreeSet<String>,
    /// The formats of services that it runs.
    pub packages: BTreeSet<String>,
    /// The versions of its API for boxes.
    pub box_api: BTreeSet<u16>,
}

/// What a box expects of its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Expectations {
    /// The versions of the node's API that it can use. Empty means the first.
    pub api: BTreeSet<u16>,
    /// A further path at which it reads its configuration.
    pub config: Option<String>,
}

impl Features {
    /// The features of this version.
    pub fn current(protocols: BTreeSet<String>, accepts_boxes: bool) -> Self {
        let runtimes = ["wasm-module", "wasm-component", "wasm-kernels"].into_iter();
        Self {
            protocols,
            runtimes: runtimes.chain(accepts_boxes.then_some("box")).map(Into::into).collect(),
            packages: FIRST_PACKAGES.into_iter().chain([SECOND_PACKAGE]).map(Into::into).collect(),
            box_api: BOX_API.into(),
        }
    }

    /// The features to assume for a host that is too old to report them.
    pub fn of_old_host() -> Self {
        Self {
            protocols: BTreeSet::new(),
            runtimes: BTreeSet::new(),
            packages: FIRST_PACKAGES.map(Into::into).into(),
            box_api: [1].into(),
        }
    }

    /// Whether everything is safe to show to people.
    pub fn is_plain(&self) -> bool {
        let mut names = self.protocols.iter().chain(&self.runtimes).chain(&self.packages);
        self.box_api.len() <= MAX_VERSIONS
            && names.all(|name| name.len() <= 80 && name.bytes().all(|it| it.is_ascii_graphic()))
    }

    /// The newest version of the API that this host and a service have in common.
    ///
    /// # Errors
    /// What the host lacks, as a sentence without its subject.
    pub fn negotiate(&self, expects: &Expectations) -> Result<u16, String> {
        if !self.packages.contains(SECOND_PACKAGE) {
            return Err(format!("lacks the package format {SECOND_PACKAGE}, and needs an update"));
        }
        let wanted = if expects.api.is_empty() { &[1].into() } else { &expects.api };
        wanted.intersection(&self.box_api).max().copied().ok_or_else(|| {
            let list = |all: &BTreeSet<u16>| all.iter().map(u16::to_string).collect::<Vec<_>>();
            let (wanted, offered) = (list(wanted).join(" or "), list(&self.box_api).join(", "));
            format!("lacks version {wanted} of the API for boxes (it has {offered})")
        })
    }
}

impl Expectations {
    pub(super) fn check(&self, state: &BTreeSet<String>) -> Result<(), Error> {
        require(self.api.len() <= MAX_VERSIONS && !self.api.contains(&0), || {
            format!("it can expect up to {MAX_VERSIONS} versions of the API, which start at 1")
        })?;
        // The file has the box's token, which must stay out of snapshots.
        let is_allowed = |path: &String| {
            let mut taken =
                state.iter().map(|it| &**it).chain(["/dev", "/proc", "/sys", "/etc/hosts"]);
            is_plain_path(path)
                && !taken.any(|it| format!("{path}/").starts_with(&format!("{it}/")))
        };
        require(self.config.iter().all(is_allowed), || {
            "its config must be an absolute path such as /etc/app.json, outside its state".into()
        })
    }
}
