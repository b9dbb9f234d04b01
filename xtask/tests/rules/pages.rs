//! Finds and reads the Markdown files of the project.

use crate::crates::root;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Every page below a directory of the project.
pub(crate) fn below(directory: &str) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    collect_pages(&root().join(directory), &mut pages);
    pages
}

pub(crate) fn read(page: &Path) -> String {
    fs::read_to_string(page).unwrap_or_else(|e| panic!("{}: {e}", page.display()))
}

pub(crate) fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

fn collect_pages(directory: &Path, pages: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("the directory is readable") {
        let entry = entry.expect("the directory is readable");
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if name.starts_with('.') || name == "target" || name == "node_modules" {
            continue;
        }
        if path.is_dir() {
            collect_pages(&path, pages);
        } else if is_page(&path) {
            pages.push(path);
        }
    }
}
