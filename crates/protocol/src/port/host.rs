//! The files and devices of its machine that a program gets from a runtime, and its changes to
//! them.

use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, OnceLock},
};

/// The part of its machine that a program sees. All paths are absolute. The result of a run with
/// such a view depends on the machine, so nobody can compare it with another one.
#[derive(Clone, Debug, Default)]
pub struct HostView {
    /// The time at which the program's clock starts, in nanoseconds since 1970.
    pub now_ns: u64,
    /// Copies of files. The runtime adds the directories above them, read-only.
    pub entries: BTreeMap<String, HostEntry>,
    /// The paths that the program may create, change and remove, with everything below them. None
    /// lies below another one.
    pub writable: BTreeSet<String>,
    pub devices: BTreeMap<String, Arc<dyn HostDevice>>,
    /// The runtime leaves stdout and stderr here if it stops the program at its wall time.
    pub printed_until_timeout: Arc<OnceLock<(Bytes, Bytes)>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostEntry {
    pub content: HostContent,
    /// In nanoseconds since 1970.
    pub modified_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostContent {
    Directory,
    File(Bytes),
    /// A symbolic link to this relative path.
    Symlink(String),
}

/// The state in which a program left a writable path, where it differs from the [`HostView`]. A
/// removed or renamed directory has a change for each path below it, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostChange {
    Removed,
    Written {
        content: HostContent,
        /// The path that the entry had in the view; `None` if the program created it.
        origin: Option<String>,
    },
}

/// An open device file. No call blocks for longer than `wait_ms`, so that the runtime can stop a
/// program that waits. Devices without positions, such as serial ports, ignore `offset`.
pub trait HostDevice: fmt::Debug + Send + Sync {
    /// Whether a read would return at once.
    fn is_readable(&self) -> bool;

    /// Returns the number of bytes read, which is 0 at the end of the device.
    ///
    /// # Errors
    /// If no byte arrived in time, or the device failed.
    fn read(&self, buffer: &mut [u8], offset: u64, wait_ms: u64) -> Result<usize, DeviceError>;

    /// Returns the number of bytes written.
    ///
    /// # Errors
    /// If the device took no byte in time, or failed.
    fn write(&self, bytes: &[u8], offset: u64, wait_ms: u64) -> Result<usize, DeviceError>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceError {
    /// The caller may try again.
    NotReady,
    Failed,
}
