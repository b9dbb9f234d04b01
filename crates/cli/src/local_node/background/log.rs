//! The log file of a background node: it is rotated when it is full, and the previous part is
//! kept.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// Size after which the log is rotated. One previous part is kept.
const LOG_BYTES: u64 = 1 << 20;

/// Appends to the log file.
#[derive(Debug)]
pub struct BoundedLog {
    path: PathBuf,
    file: File,
    size_bytes: u64,
}

impl BoundedLog {
    /// Continues the log at `path`.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = append(path)?;
        let size_bytes = file.metadata()?.len();
        Ok(Self { path: path.into(), file, size_bytes })
    }

    /// Rotates the log and redirects stderr to it.
    fn rotate(&mut self) -> io::Result<()> {
        let mut before = self.path.clone().into_os_string();
        before.push(".1");
        fs::rename(&self.path, before)?;
        self.file = append(&self.path)?;
        self.size_bytes = 0;
        Ok(rustix::stdio::dup2_stderr(&self.file)?)
    }
}

/// Opens a log for appending.
pub(super) fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

impl Write for BoundedLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.size_bytes > LOG_BYTES {
            self.rotate()?;
        }
        let written = self.file.write(bytes)?;
        self.size_bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
