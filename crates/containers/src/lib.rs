//! Runs native programs in sealed boxes, under limits and without a network.
//!
//! A box has namespaces of its own for users, mounts, processes and the network, a control group, and a
//! filter of system calls. Its network has only loopback: the node reaches in with sockets that the box's
//! supervisor makes for it ([`Sockets`]). Nothing is mounted or routed outside of the box, so its end
//! leaves nothing behind.
//!
//! [`Boxes`] unpacks images, starts a [`RunningBox`], and is a [`protocol::port::Runtime`] for tasks.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod boxes;
mod cgroup;
mod config;
mod helper;
mod ids;
mod images;
mod running_box;
mod runtime;
mod sockets;
mod state;

pub use boxes::{BoxSpec, Boxes, Fetch};
pub use config::{Config, Isolation};
pub use helper::run_helper_if_asked;
pub use images::UnpackedImage;
pub use running_box::{BoxEnd, RunningBox};
pub use sockets::Sockets;
pub use state::{measure_state, remove_tree};

use std::io;

/// Adds to an error what was being done.
trait Doing<T> {
    fn doing(self, what: impl std::fmt::Display) -> io::Result<T>;
}

impl<T, E: Into<io::Error>> Doing<T> for Result<T, E> {
    fn doing(self, what: impl std::fmt::Display) -> io::Result<T> {
        self.map_err(Into::into)
            .map_err(|error| io::Error::new(error.kind(), format!("{what}: {error}")))
    }
}

/// Runs work that waits for the disk or for a process, on a thread for that.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
