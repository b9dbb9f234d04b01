//! The parts of federated learning that a site's node and the command line share: the operator's
//! approvals, and the sandbox in which a training script runs.

mod approvals;
mod sandbox;

pub use approvals::{Approval, Approvals};
pub use sandbox::{Sandbox, Script, ScriptRun};
