//! How much the holder of a grant may use.

use super::{Permission, is_within};
use crate::{Error, accounts::Amount, encoding::is_default, printable};
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of paths, and of nodes. A token must fit into an HTTP header.
const MAX_ITEMS: usize = 16;
const MAX_PATH_BYTES: usize = 200;

/// The budget limits the right `submit`. All other limits make a right to call a licence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct GrantLimits {
    /// What all jobs under this grant, and under those derived from it, may cost together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Amount>,
    /// The number of HTTP requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls: Option<u64>,
    /// The bytes in the bodies of all requests and answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Allows only these paths, and those below them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub paths: BTreeSet<String>,
    /// Allows only this slot of the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<String>,
    /// Nodes check only signature and time, so nobody can revoke the licence.
    #[serde(skip_serializing_if = "is_default")]
    pub offline: bool,
    /// The nodes that count the calls and bytes of an offline licence, each an equal share.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<PublicKey>"))]
    pub nodes: BTreeSet<PublicKey>,
}

impl GrantLimits {
    pub fn is_empty(&self) -> bool {
        self.budget.is_none() && !self.is_licence()
    }

    pub fn is_licence(&self) -> bool {
        self.offline || self.is_elastic() || self.slot.is_some() || !self.nodes.is_empty()
    }

    /// Whether a node must look at each request.
    pub fn is_elastic(&self) -> bool {
        self.is_counted() || !self.paths.is_empty()
    }

    pub fn is_counted(&self) -> bool {
        self.calls.is_some() || self.bytes.is_some()
    }

    /// The part of `total` that `node` may serve offline. All shares add up to `total`.
    pub fn share_of(&self, node: &PublicKey, total: u64) -> u64 {
        let count = self.nodes.len() as u64;
        let position = self.nodes.iter().position(|named| named == node);
        position.map_or(0, |at| total / count + u64::from((at as u64) < total % count))
    }

    /// Whether a request may have this path, as it is on the wire and without its query.
    pub fn allows_path(&self, path: &str) -> bool {
        let covers = |allowed: &String| is_within(path, allowed.trim_end_matches('/'));
        self.paths.is_empty() || (is_unambiguous(path) && self.paths.iter().any(covers))
    }

    /// Checks that the limits fit the rights, and each other.
    pub(crate) fn check(&self, may: &BTreeSet<Permission>) -> Result<(), Error> {
        let is_path = |path: &&String| {
            let is_plain = path.bytes().all(|it| it.is_ascii_graphic() && !b"?*".contains(&it));
            path.starts_with('/')
                && path.len() <= MAX_PATH_BYTES
                && is_plain
                && is_unambiguous(path)
        };
        let calls_one_service = may.len() == 1 && matches!(may.first(), Some(Permission::Call(_)));
        let flaw = if self.budget.is_some() && !may.contains(&Permission::Submit) {
            "a budget needs the right 'submit'".into()
        } else if self.is_licence() && !calls_one_service {
            "a licence has exactly one right, call:SERVICE; give other rights separately".into()
        } else if self.calls == Some(0) || self.bytes == Some(0) {
            "a licence for 0 calls or bytes allows nothing".into()
        } else if self.paths.len().max(self.nodes.len()) > MAX_ITEMS {
            format!("a licence names at most {MAX_ITEMS} paths and {MAX_ITEMS} nodes")
        } else if self.nodes.is_empty() == (self.offline && self.is_counted()) {
            "a licence names nodes if, and only if, they count its calls or bytes offline".into()
        } else if let Some(path) = self.paths.iter().find(|path| !is_path(path)) {
            format!("'{}' is not a path as in a URL, such as /v1/predict", printable(path, 80))
        } else {
            return self.slot.iter().try_for_each(|slot| crate::service::check_name(slot));
        };
        Err(Error::invalid("grant", flaw))
    }
}

/// Servers differ in how they resolve dots, backslashes and their escapes, so such a path could
/// lead anywhere.
fn is_unambiguous(path: &str) -> bool {
    let is_risky = |escape: &str| {
        let byte = escape.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        byte.is_none_or(|byte| byte.is_ascii_control() || b"./\\%".contains(&byte))
    };
    !path.contains(['\\', '#']) && !path.contains("/..") && !path.split('%').skip(1).any(is_risky)
}
