//! A device file that a sandboxed program reads and writes while it runs.

use crate::{
    Error,
    error::{cannot_open, shown},
    location::Location,
    tree_copy::Stamp,
};
use protocol::port::{DeviceError, HostDevice};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FileType, OFlags},
    io::{self, Errno},
};
use std::{io::ErrorKind, os::fd::OwnedFd, time::Duration};

#[derive(Debug)]
pub(crate) struct DeviceFile {
    file: OwnedFd,
    has_positions: bool,
}

impl DeviceFile {
    pub(crate) fn open(path: &str, location: &Location) -> Result<Self, Error> {
        let has_positions = check_device_file(path, location)?;
        let open = |access| location.open(access | OFlags::NONBLOCK | OFlags::NOCTTY);
        // Sensors can only be read, and some switches only be written.
        let or_else = |opened: std::io::Result<OwnedFd>, access| match opened {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => open(access),
            opened => opened,
        };
        let file = [OFlags::RDONLY, OFlags::WRONLY].into_iter().fold(open(OFlags::RDWR), or_else);
        Ok(Self { file: file.map_err(|error| cannot_open(path, error))?, has_positions })
    }

    /// A device that has failed is ready, too: the next call reports the failure.
    fn wait(&self, event: PollFlags, wait_ms: u64) -> Result<(), DeviceError> {
        let timeout = Timespec::try_from(Duration::from_millis(wait_ms));
        let timeout = timeout.map_err(|_| DeviceError::Failed)?;
        let ready = poll(&mut [PollFd::new(&self.file, event)], Some(&timeout));
        if ready.map_err(device_error)? == 0 { Err(DeviceError::NotReady) } else { Ok(()) }
    }
}

impl HostDevice for DeviceFile {
    fn is_readable(&self) -> bool {
        self.wait(PollFlags::IN, 0) != Err(DeviceError::NotReady)
    }

    fn read(&self, buffer: &mut [u8], offset: u64, wait_ms: u64) -> Result<usize, DeviceError> {
        self.wait(PollFlags::IN, wait_ms)?;
        match self.has_positions {
            true => io::pread(&self.file, buffer, offset),
            false => io::read(&self.file, buffer),
        }
        .map_err(device_error)
    }

    fn write(&self, bytes: &[u8], offset: u64, wait_ms: u64) -> Result<usize, DeviceError> {
        let write = || match self.has_positions {
            true => io::pwrite(&self.file, bytes, offset),
            false => io::write(&self.file, bytes),
        };
        // Some devices, such as `/dev/kmsg`, take bytes but never say that they are ready.
        match write().map_err(device_error) {
            Err(DeviceError::NotReady) => self.wait(PollFlags::OUT, wait_ms)?,
            written => return written,
        }
        write().map_err(device_error)
    }
}

/// Checks that a path is a device, and returns whether it has positions.
pub(crate) fn check_device_file(path: &str, location: &Location) -> Result<bool, Error> {
    let stamp = Stamp::at(&location.parent, &location.name);
    let is_of_kernel = ["/sys", "/proc"].iter().any(|top| location.real.starts_with(top));
    match stamp.map_err(|error| cannot_open(path, error))?.kind() {
        FileType::CharacterDevice | FileType::Fifo => Ok(false),
        FileType::BlockDevice => Ok(true),
        FileType::RegularFile if is_of_kernel => Ok(true),
        _ => Err(Error::Refused(format!(
            "{} is no device file; name one, or use --read or --write",
            shown(path)
        ))),
    }
}

fn device_error(errno: Errno) -> DeviceError {
    if matches!(errno, Errno::AGAIN | Errno::INTR) {
        return DeviceError::NotReady;
    }
    tracing::debug!(%errno, "a device of a command failed");
    DeviceError::Failed
}
