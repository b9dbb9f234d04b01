//! The parts of federated learning that a site's node and the command line share: the operator's
//! approvals, and the sandbox in which a training script runs.

mod approvals;
mod sandbox;

pub use approvals::{Approval, Approvals};
pub use sandbox::{Sandbox, Script, ScriptRun};

/// If a demonstration node's data directory has this subdirectory, the node saves each message
/// about datasets there, as `SENDER.DIGEST`.
pub const CAPTURED_MESSAGES: &str = "captured-messages";
