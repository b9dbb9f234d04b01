//! The places that packages come from.

pub(crate) mod conda;
pub(crate) mod cran;
pub(crate) mod pypi;

use crate::Error;
use protocol::linux::{Package, PackageFormat};

/// For the file in an archive that lists its dependencies.
const MAX_METADATA_BYTES: u64 = 16 << 20;

/// Validates the fields from a server, before they become part of a path.
fn checked(
    format: PackageFormat,
    channel: &str,
    file_name: &str,
    sha256: &str,
    size_bytes: u64,
) -> Result<Package, Error> {
    let line = format!("{format} {channel} {file_name} {sha256} {size_bytes}");
    line.parse().map_err(|reason: String| Error::download(file_name, reason))
}
