//! Remembers where `run` took scripts and data from, so that `verify` finds them there.
//!
//! The record is in the user's data directory. If it were stored with the results, an author could
//! point the check at files that the reviewer never reads.

use client::{data::DataDir, failure::Failure, whole_file};
use identity::Digest;
use std::{
    ffi::OsStr,
    fs, io,
    os::unix::ffi::OsStrExt,
    path::{Component, Path, PathBuf},
};

const DIRECTORY: &str = "sources";
/// The start of a run's digest is the file name, which limits the number of records to 32,768.
/// A newer run overwrites an older one with the same prefix.
const FILE_NAME_CHARS: usize = 3;

/// Writes the digest, the working directory and the files, separated by zero bytes.
pub(crate) fn remember(
    data: &DataDir,
    run: &Digest,
    working_dir: &Path,
    files: &[PathBuf],
) -> io::Result<()> {
    let digest = run.to_string();
    let mut fields = vec![digest.as_bytes(), working_dir.as_os_str().as_bytes()];
    fields.extend(files.iter().map(|file| file.as_os_str().as_bytes()));
    fs::create_dir_all(data.root().join(DIRECTORY))?;
    whole_file::replace(&record_path(data, run), &fields.join(&0), 0o600)
}

/// The files of a run that lie below `dir`, as paths from there.
pub(crate) fn find_below(
    dir: &Path,
    data: &DataDir,
    run: &Digest,
) -> Result<Vec<PathBuf>, Failure> {
    let path = record_path(data, run);
    let record = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(|error| Failure::file(&path, &error))?,
    };
    let mut fields = record.split(|byte| *byte == 0).map(OsStr::from_bytes);
    if fields.next() != Some(run.to_string().as_ref()) {
        return Ok(Vec::new());
    }
    let working_dir = Path::new(fields.next().unwrap_or_default());
    // Also try relative to `dir`, in case the project was moved or copied.
    let places = fields.map(|file| [working_dir.join(file), dir.join(file)]);
    Ok(places.filter_map(|places| places.iter().find_map(|file| path_from(dir, file))).collect())
}

/// `None` unless the file exists below `dir`.
fn path_from(dir: &Path, file: &Path) -> Option<PathBuf> {
    let leads_up = file.components().any(|part| part == Component::ParentDir);
    let file = if leads_up { file.canonicalize().ok()? } else { file.into() };
    file.strip_prefix(dir).ok().filter(|_| file.is_file()).map(PathBuf::from)
}

fn record_path(data: &DataDir, run: &Digest) -> PathBuf {
    data.root().join(DIRECTORY).join(&run.to_string()[..FILE_NAME_CHARS])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_of_the_run_below_the_directory_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        let data = DataDir::at(top.join("node"));
        let code = top.join("code");
        fs::create_dir(&code).unwrap();
        let files = ["fit.py", "../a\n.csv", "deleted.csv"].map(PathBuf::from);
        for file in &files[..2] {
            fs::write(code.join(file), "").unwrap();
        }
        let mut run = Digest([1; 32]);
        remember(&data, &run, &code, &files).unwrap();
        assert_eq!(find_below(&code, &data, &run).unwrap(), files[..1]);
        assert_eq!(
            find_below(&top, &data, &run).unwrap(),
            ["code/fit.py", "a\n.csv"].map(Path::new)
        );

        let moved = top.join("moved");
        fs::rename(code, &moved).unwrap();
        assert_eq!(find_below(&moved, &data, &run).unwrap(), files[..1]);
        run.0[31] = 2;
        assert!(find_below(&moved, &data, &run).unwrap().is_empty());
    }
}
