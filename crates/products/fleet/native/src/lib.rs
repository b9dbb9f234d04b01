//! Gives commands the files, devices, variables and native programs that a device's operator granted.
//!
//! [`AccessRules`] holds the operator's [`AccessRule`]s and turns the access that one command requests into an
//! [`Allowed`], which runs it. A sandboxed program works on a copy of the files (`snapshot`), and
//! its changes reach the disk after a successful end (`write_back`). A native program runs in a
//! [`NativeRuntime`] (`process`), and the kernel keeps it to the same paths (`confinement`).
//!
//! `docs/reference/device-access.md` is the manual for operators.

mod access_rules;
mod acl;
mod allowed;
mod confinement;
mod device;
mod error;
mod location;
mod process;
mod rule;
mod runtime;
mod snapshot;
mod tree_copy;
mod work_directory;
mod write_back;

pub use access_rules::{AccessRules, NativeCall, Submitter};
pub use allowed::Allowed;
pub use error::Error;
pub use rule::{AccessRule, ProgramRule, RuleKey};
pub use runtime::NativeRuntime;
pub use snapshot::{COPIED_BYTES, COPIED_ENTRIES};
