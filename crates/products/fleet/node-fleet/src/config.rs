//! The section `[fleet]` of the settings.

use crate::edge;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// What the commands of named keys may touch on this machine.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<native::AccessRule>,
    /// The broker of this node's edge devices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<edge::Config>,
}
