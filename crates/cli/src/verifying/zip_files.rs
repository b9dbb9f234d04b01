//! Lets `polity verify` take a zip file wherever it takes a directory.

use super::rerun_files::temp_dir;
use client::{failure::Failure, text, unzip};
use std::path::PathBuf;
use tempfile::TempDir;

/// Replaces each zip file among `places` with its unpacked folder, which lasts as long as the result.
pub(crate) fn unpack<'a>(
    places: impl Iterator<Item = &'a mut PathBuf>,
) -> Result<Vec<TempDir>, Failure> {
    let mut dirs = Vec::new();
    for place in places.filter(|place| unzip::is_zip(place)) {
        let dir = temp_dir()?;
        let into = dir.path().join(place.file_name().unwrap_or_default());
        *place = unzip::unpack(place, &into)?;
        dirs.push(dir);
    }
    Ok(dirs)
}

/// Makes the paths in a failure begin with the name of their zip file.
pub(crate) fn hide_dirs(mut failure: Failure, dirs: &[TempDir]) -> Failure {
    for dir in dirs {
        let prefix = format!("{}/", text::path(dir.path()));
        failure.message = failure.message.replace(&prefix, "");
        failure.next = failure.next.map(|next| next.replace(&prefix, ""));
    }
    failure
}
