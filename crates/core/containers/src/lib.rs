//! Runs native programs in isolated boxes, under limits and without a network.
//!
//! A box has namespaces of its own for users, mounts, processes and the network, a control group, and a
//! filter of system calls. Its network has only loopback: the node reaches in with sockets that the box's
//! supervisor makes for it ([`Sockets`]). Nothing is mounted or routed outside of the box, so its end
//! leaves nothing behind.
//!
//! [`Boxes`] unpacks images, starts a [`RunningBox`], and is a [`protocol::port::Runtime`] for tasks.
//! [`LinuxTasks`] is the runtime for commands in locked environments and in images. A [`Sandbox`]
//! runs both for another owner, under gVisor and within a [`Share`].

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod boxes;
mod cdi;
mod cgroup;
mod config;
mod cores;
mod gpus;
mod helper;
mod ids;
mod images;
mod linux;
mod running_box;
mod runtime;
mod sandbox;
mod sockets;
mod state;
mod subordinate_ids;

pub use boxes::{BoxSpec, Boxes, Fetch};
pub use cgroup::LimitsReached;
pub use config::{Config, Isolation};
pub use gpus::GpuLease;
pub use helper::run_helper_if_asked;
pub use images::UnpackedImage;
pub use linux::{LinuxError, LinuxMachine, LinuxTasks};
pub use running_box::{BoxEnd, RunningBox};
pub use sandbox::{BoundedFetch, GvisorSupport, Sandbox, Share};
pub use sockets::Sockets;
pub use state::{make_tree_readable, remove_tree, state_bytes};
pub use subordinate_ids::enter_subordinate_ids;

use std::io;

/// Adds to an error what was being done.
trait IoContext<T> {
    fn context(self, what: impl std::fmt::Display) -> io::Result<T>;
}

impl<T, E: Into<io::Error>> IoContext<T> for Result<T, E> {
    fn context(self, what: impl std::fmt::Display) -> io::Result<T> {
        self.map_err(Into::into)
            .map_err(|error| io::Error::new(error.kind(), format!("{what}: {error}")))
    }
}

/// The exit code of a process, or 128 and the number of the signal that ended it, as a shell has it.
fn exit_code(code: Option<i32>, signal: Option<i32>) -> u8 {
    code.or(signal.map(|signal| 128 + signal)).unwrap_or(255) as u8
}
