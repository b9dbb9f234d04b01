//! Reads Jupyter notebooks from files. [`offline::notebook`] turns them into scripts.

use crate::{failure::Failure, private_dir, text, text_file};
use offline::notebook::{self, ENDING, FILE_BYTES};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// The maximum number of files and directories among which a rerun looks for notebooks, and their
/// maximum depth.
const SEARCHED_ENTRIES: usize = 200_000;
const SEARCHED_DEPTH: usize = 32;

/// The code cells of a notebook in Python.
#[derive(Debug, PartialEq, Eq)]
pub struct Notebook(notebook::Notebook);

impl Notebook {
    /// Whether a file has the name of a notebook.
    pub fn is_at(path: &Path) -> bool {
        path.extension().is_some_and(|ending| ending == ENDING)
    }

    /// # Errors
    /// If the file is not a notebook with code in Python.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let json = text_file::read(path, FILE_BYTES)?;
        notebook::Notebook::parse(&json).map(Self).map_err(|failure| Failure {
            message: format!("{}: {}", text::path(path), failure.message),
            ..failure
        })
    }

    /// The script that runs the cells.
    pub fn script(&self) -> String {
        self.0.script()
    }

    /// The script for a job with parameters.
    pub fn script_with_parameters(&self) -> String {
        self.0.script_with_parameters()
    }

    pub(super) fn code(&self) -> String {
        self.0.code()
    }
}

/// A temporary directory with the scripts of all notebooks at and below some paths, so that a rerun
/// finds them among its inputs. `None` if there are no notebooks.
///
/// # Errors
/// If the scripts cannot be written.
pub fn scripts_below(paths: &[PathBuf]) -> Result<Option<TempDir>, Failure> {
    let notebooks = notebooks_below(paths);
    if notebooks.is_empty() {
        return Ok(None);
    }
    let dir = private_dir::create("polity-scripts-").map_err(Failure::internal)?;
    for (at, path) in notebooks.iter().enumerate() {
        // A notebook that cannot run is not that of the job. The rerun names what it lacks.
        let Ok(notebook) = Notebook::read(path) else { continue };
        for (version, script) in notebook.0.scripts().iter().enumerate() {
            let file = dir.path().join(format!("{at}-{version}.py"));
            fs::write(&file, script).map_err(|error| Failure::file(&file, &error))?;
        }
    }
    Ok(Some(dir))
}

/// Links in directories are not followed. The rerun itself reports what cannot be read.
fn notebooks_below(paths: &[PathBuf]) -> Vec<PathBuf> {
    let mut next: Vec<_> = paths.iter().map(|path| (path.clone(), path.is_dir(), 0)).collect();
    let mut found = Vec::new();
    for _ in 0..SEARCHED_ENTRIES {
        let Some((path, is_dir, depth)) = next.pop() else { break };
        if !is_dir {
            found.extend(Some(path).filter(|path| Notebook::is_at(path) && path.is_file()));
        } else if depth < SEARCHED_DEPTH {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            next.extend(entries.take(SEARCHED_ENTRIES).map(|entry| {
                (entry.path(), entry.file_type().is_ok_and(|kind| kind.is_dir()), depth + 1)
            }));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    const PLAIN: &str = r#"{"nbformat": 4, "cells": [{"cell_type": "code", "source": "x"}]}"#;

    #[test]
    fn a_rerun_gets_the_scripts_of_the_notebooks_in_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [dir.path().to_path_buf()];
        assert!(scripts_below(&paths).unwrap().is_none());
        fs::create_dir(dir.path().join("below")).unwrap();
        fs::write(dir.path().join("below/a.ipynb"), format!("\u{feff}{PLAIN}")).unwrap();
        fs::write(dir.path().join("damaged.ipynb"), "{").unwrap();
        let scripts = scripts_below(&paths).unwrap().unwrap();
        assert_eq!(scripts.path().metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let files = fs::read_dir(scripts.path()).unwrap();
        let made: Vec<_> =
            files.map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
        assert_eq!(made, [notebook::Notebook::parse(PLAIN).unwrap().script()]);
    }
}
