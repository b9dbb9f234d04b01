//! Fetches the Python packages that a script needs with the user's own pip.

use crate::{failure::Failure, job::local_python, machine, text, whole_file};
use bytes::Bytes;
use std::{
    ffi::OsString,
    fs, io,
    os::unix::{ffi::OsStringExt, fs::FileTypeExt},
    path::{Path, PathBuf},
    process::Stdio,
};

/// Runs pip, and keeps what it fetched. It gets the interpreter, the requirements and the cache,
/// and prints the directory with the wheels. Its notes for the user go to stderr.
const FETCH: &str = include_str!("../../../../../python/tools/fetch_packages.py");
/// The largest file of requirements.
const FILE_BYTES: u64 = 1 << 20;

/// A wheel: its file name and its content.
pub type Wheel = (String, Bytes);

/// The wheels of all packages that `requirements` name and that the interpreter lacks. They stay in
/// the user's cache, so that the same file gives the same packages the next time.
///
/// # Errors
/// What is missing here, or what pip refused.
pub fn fetch(requirements: &Path, interpreter: &Path) -> Result<Vec<Wheel>, Failure> {
    // A wrong file gets a shorter message than that of pip. A pipe can be read only once.
    if !requirements.metadata().is_ok_and(|found| found.file_type().is_fifo()) {
        whole_file::read_bounded(requirements, FILE_BYTES)
            .map_err(|error| Failure::file(requirements, &error))?;
    }
    let cache = machine::cache_dir().ok_or_else(|| {
        Failure::usage("there is no directory for the packages, because HOME is not set")
    })?;
    read_all(&run_pip(requirements, interpreter, &cache.join("packages"))?)
}

fn read_all(directory: &Path) -> Result<Vec<Wheel>, Failure> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| Failure::file(directory, &error))?;
    let read = |entry: fs::DirEntry| {
        let bytes = fs::read(entry.path()).map_err(|error| Failure::file(&entry.path(), &error))?;
        Ok((entry.file_name().to_string_lossy().into_owned(), bytes.into()))
    };
    let mut wheels: Vec<Wheel> = entries.into_iter().map(read).collect::<Result<_, Failure>>()?;
    wheels.sort();
    Ok(wheels)
}

fn run_pip(requirements: &Path, interpreter: &Path, cache: &Path) -> Result<PathBuf, Failure> {
    let mut command = local_python::command(FETCH);
    command.args([interpreter, requirements, cache]).stdin(Stdio::null());
    let ran = command.stderr(Stdio::inherit()).output();
    let name = text::path(requirements);
    match ran {
        Ok(done) if done.status.success() => Ok(OsString::from_vec(done.stdout).into()),
        Ok(_) => Err(Failure::usage(format!("{name}: pip could not get these packages")).next(
            "its reason is above; packages that are not pure Python work only if the interpreter has \
             them, or with --linux",
        )),
        Err(error) => Err(Failure::usage(format!("python3 cannot be run: {error}"))
            .next("install Python with pip, which fetches the packages")),
    }
}
