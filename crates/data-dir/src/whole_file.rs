//! Reads and writes whole files: bounded in size, and atomically.

pub use offline::read::{plain, read_bounded};

use disk::{Disk, RealDisk};
use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// The mode of a file that all users can read.
const PUBLIC: u32 = 0o644;

/// Reads the last `max_bytes` of a file.
pub fn read_end(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let start = file.metadata()?.len().saturating_sub(max_bytes);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Writes a new file. It appears completely and durably, or not at all.
pub fn create_new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let dir = disk::parent_dir(path);
    // This prefers a rename to a hard link, which FAT lacks.
    write_draft(dir, bytes, mode)?.persist_noclobber(path)?;
    RealDisk.sync_dir(dir)
}

/// Writes or replaces a file. It changes completely and durably, or not at all.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let dir = disk::parent_dir(path);
    write_draft(dir, bytes, mode)?.persist(path)?;
    RealDisk.sync_dir(dir)
}

/// Writes a temporary file in the same directory. It is deleted if the caller does not persist it.
fn write_draft(dir: &Path, bytes: &[u8], mode: u32) -> io::Result<tempfile::TempPath> {
    let make = |path: &Path| OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = tempfile::Builder::new().prefix(".draft-").make_in(dir, make)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    Ok(file.into_temp_path())
}

/// Writes a new file that all users can read.
pub fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    create_new(path, bytes, PUBLIC)
}

/// Writes or replaces a file that all users can read.
pub fn write_over(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace(path, bytes, PUBLIC)
}
