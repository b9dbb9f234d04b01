//! Makes the interpreter for scripts in Python, with numpy and pandas, of the files that PyPI has.

mod integers;
mod link;
mod recipe;

use crate::{Error, Interpreter, preinitialize};
use bytes::Bytes;
use recipe::Recipe;
use std::{fs, io, path::Path};

/// The directory of the interpreter's files.
const FILES: &str = "/usr/local/lib";
/// Where CPython looks for its library.
const LIBRARY: &str = "/usr/local/lib/python315.zip";
/// Where scripts can write, and no other place for time zones than the library.
const ENVIRONMENT: [(&str, &str); 3] = [("HOME", "/tmp"), ("TMPDIR", "/tmp"), ("PYTHONTZPATH", "")];

/// Makes `python`, or a released version such as `python@74de154`, from the files that
/// `python/tools/fetch_interpreter.py` has fetched. Every machine makes the same bytes, in some minutes.
///
/// # Errors
/// What is wrong with a file, or what the interpreter printed before it failed.
pub fn make_python(version: &str, parts: &Path) -> Result<Vec<u8>, Error> {
    let recipe = Recipe::of(version)?;
    let mut module = read(&parts.join("python.wasm"))?;
    for changes in recipe.changes {
        integers::apply(changes, &mut module)?;
    }
    for extension in &recipe.extensions {
        module = link::link(&module, extension)?;
    }
    if !recipe.hot_functions.is_empty() {
        module = link::inline(&module, &recipe.hot_functions.lines().collect::<Vec<_>>())?;
    }
    let library = read(&parts.join("python-stdlib.zip"))?;
    let mut files = vec![(LIBRARY.into(), Bytes::from(library))];
    add_files(&parts.join("data"), FILES, &mut files)?;
    files.extend(recipe.files.into_iter().map(|(path, text)| (format!("{FILES}/{path}"), text)));
    preinitialize(&Interpreter {
        module: &module,
        start: "wizer.initialize",
        files,
        code: &recipe.start,
        environment: ENVIRONMENT.map(|(name, value)| (name.into(), value.into())).into(),
    })
}

/// Adds the files of a directory, in the order of their names, so that the program is always the same.
fn add_files(directory: &Path, path: &str, files: &mut Vec<(String, Bytes)>) -> Result<(), Error> {
    let failed = |error| unreadable(directory, &error);
    let entries = fs::read_dir(directory).map_err(failed)?;
    let mut entries = entries.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = format!("{path}/{}", entry.file_name().to_string_lossy());
        if entry.file_type().map_err(failed)?.is_dir() {
            add_files(&entry.path(), &path, files)?;
        } else {
            files.push((path, read(&entry.path())?.into()));
        }
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    fs::read(path).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &io::Error) -> Error {
    Error::Library(format!("{}: {error}", path.display()))
}
