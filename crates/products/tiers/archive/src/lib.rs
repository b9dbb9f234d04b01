//! Keeps bundles of blocks outside the store: in a directory, a bucket, or through a program.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod bucket;
mod bundle_store;
mod directory;
mod format;
mod http;
mod key;
mod piece;
mod process;
mod program;
mod retrieval;

pub use bucket::{Bucket, MarkerInfo};
pub use bundle_store::{BUNDLE_BLOCKS, Bundle, BundleId, BundleStore};
pub use format::Entry;
pub use key::TierKey;
pub use piece::PieceCid;

use protocol::port::{Archive, ArchiveAddress, ArchiveError};
use std::{path::Path, sync::Arc};

/// The maximum length of a listing: 128 TiB in bundles of 32 MiB.
const MAX_OBJECTS: usize = 4 << 20;
const MAX_NAME_BYTES: usize = 128;
/// Characters of another program's message that an error repeats.
const EXCERPT_CHARS: usize = 400;

/// Opens an archive without contacting it. `secret` is the value of the secret that the address
/// names. A program's objects pass through unnamed files in `scratch`.
///
/// # Errors
/// If the address is malformed.
pub async fn open(
    address: &ArchiveAddress,
    secret: Option<&str>,
    scratch: &Path,
) -> Result<Arc<dyn Archive>, ArchiveError> {
    Ok(match address {
        ArchiveAddress::Directory(path) => Arc::new(directory::Directory::new(path)?),
        ArchiveAddress::Bucket(address) => Arc::new(Bucket::open(address, secret).await?),
        ArchiveAddress::Program { command, .. } => {
            Arc::new(program::Program::new(command, secret, scratch)?)
        }
    })
}

fn check_name(name: &str) -> Result<&str, ArchiveError> {
    let is_name = name.len() <= MAX_NAME_BYTES
        && name.starts_with(|letter: char| letter.is_ascii_lowercase())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    is_name
        .then_some(name)
        .ok_or_else(|| ArchiveError::Refused(format!("{name:?} cannot name an object of a tier.")))
}

/// Sorts a listing, and leaves out other prefixes and foreign files.
fn select_names(mut names: Vec<String>, prefix: &str) -> Vec<String> {
    names.retain(|name| name.starts_with(prefix) && check_name(name).is_ok());
    names.sort_unstable();
    names.dedup();
    names
}

/// Runs work that blocks or computes outside of the async threads.
async fn offload<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ArchiveError> + Send + 'static,
) -> Result<T, ArchiveError> {
    let work: Box<dyn FnOnce() -> _ + Send> = Box::new(work);
    let result = concurrency::blocking(work).await;
    result.map_err(|_| ArchiveError::Unavailable("The node is stopping.".into()))?
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has a source of randomness");
    bytes
}

/// The start of another program's message, on one line and without control characters.
fn excerpt(text: &str) -> String {
    let characters = text.trim().trim_end_matches('.').chars().take(EXCERPT_CHARS);
    characters.map(|character| if character.is_control() { ' ' } else { character }).collect()
}
