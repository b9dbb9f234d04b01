//! Programs that nodes are compiling.

use identity::PublicKey;
use objects::Cid;
use serde::{Deserialize, Serialize};

/// A node compiles a program, so tasks with that program wait there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CompilationInfo {
    pub program: Cid,
    /// `None` for the node that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<PublicKey>,
    /// The share of the program's functions that the compiler has begun, in thousandths.
    pub permille: u16,
}
