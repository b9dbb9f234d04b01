//! Gives commands the files, devices, variables and native programs that a device's operator granted.
//!
//! [`Permissions`] holds the operator's [`AccessRule`]s and turns the wishes of one command into an
//! [`Allowed`], which runs it. A sandboxed program works on a copy of the files (`snapshot`), and
//! its changes reach the disk after a successful end (`write_back`). A native program runs in a
//! [`NativeRuntime`] (`process`), and the kernel keeps it to the same paths (`confinement`).
//!
//! `docs/device-access.md` is the manual for operators.

mod allowed;
mod confinement;
mod device;
mod error;
mod location;
mod permissions;
mod process;
mod rule;
mod runtime;
mod snapshot;
mod tree_copy;
mod work_directory;
mod write_back;

pub use allowed::Allowed;
pub use error::Error;
pub use permissions::{NativeCall, Permissions, Submitter};
pub use rule::{AccessRule, Grantee, ProgramRule};
pub use runtime::NativeRuntime;
pub use snapshot::{COPIED_BYTES, COPIED_ENTRIES};
