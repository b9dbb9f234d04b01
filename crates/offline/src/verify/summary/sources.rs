//! Reads the scripts and modules of a run, and finds where they may not run as they read.

use super::{
    computation::Computation,
    roles::{Role, is_standard, python_module, split_last},
};
use crate::{notebook::Notebook, read};
use objects::Cid;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

/// The page shows this much of a script.
const MAX_SOURCE_BYTES: u64 = 1 << 20;
/// Encodings of Python files that leave ASCII as it is.
const ENCODING_PREFIXES: [&str; 6] = ["utf-8", "utf8", "ascii", "latin", "iso-8859", "cp125"];

#[derive(Debug, Default)]
pub(super) struct Sources {
    /// Files that may run something other than the text that a reader sees, each with the reason.
    pub(super) disguised: BTreeMap<PathBuf, String>,
    /// Modules that a library could import, although the script does not lead to them.
    pub(super) unimported: BTreeSet<String>,
    /// Notebooks that show outputs which nobody has signed.
    pub(super) with_outputs: BTreeSet<PathBuf>,
    /// The numbers of the notebook's code cells that did not run.
    pub(super) skipped_cells: BTreeSet<usize>,
}

impl Sources {
    /// Reads those that were `found`. If one changes Python's path, a module in any directory can
    /// replace a library, and gets that role.
    pub(super) fn read(computation: &mut Computation, found: &BTreeMap<Cid, PathBuf>) -> Self {
        let mut sources = Self::default();
        let mut texts = BTreeMap::new();
        for input in computation.inputs.iter().filter(|input| input.role.is_source()) {
            let Some(path) = found.get(&input.cid) else { continue };
            match sources.text_of(path, input.cid) {
                Ok(text) => texts.insert(input.cid, text),
                Err(error) => sources.disguised.insert(path.clone(), read::plain(&error)),
            };
        }
        sources.unimported = unimported(computation, &texts);
        if texts.values().any(|text| text.contains("sys.path")) {
            computation.reassign(Role::Shadow, |input| {
                input.role == Role::Module
                    && python_module(&input.name).is_some_and(|(_, name)| is_standard(name))
            });
        }
        sources
    }

    fn text_of(&mut self, path: &Path, signed: Cid) -> io::Result<String> {
        if let Some(notebook) = Notebook::in_file(path)? {
            self.skipped_cells.extend(&notebook.skipped);
            if notebook.has_stored_outputs {
                self.with_outputs.insert(path.into());
            }
            return notebook
                .listing_of(signed)?
                .ok_or(io::Error::other("it did not run as a notebook"));
        }
        let bytes = read::read_bounded(path, MAX_SOURCE_BYTES)?;
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if is_plain(&text) { Ok(text) } else { Err(io::Error::other("not plain text")) }
    }
}

/// Libraries import optional modules such as `numexpr` from beside the script. So the script must
/// import each module there, or a module that does.
fn unimported(computation: &Computation, texts: &BTreeMap<Cid, String>) -> BTreeSet<String> {
    let mut next: Vec<_> = computation.with_role(Role::Script).collect();
    let Some(script) = next.first().copied() else { return BTreeSet::new() };
    let mut left: Vec<_> = computation.with_role(Role::Module).collect();
    while let Some(file) = next.pop() {
        // An absent or unreadable file has a doubt of its own.
        let Some(text) = texts.get(&file.cid) else { return BTreeSet::new() };
        let words = imported_words(text);
        next.extend(left.extract_if(.., |module| {
            module.name.trim_end_matches(".py").split('/').any(|name| words.contains(name))
        }));
    }
    left.retain(|module| {
        python_module(&module.name).is_some_and(|(dir, name)| {
            (dir.is_empty() || dir == split_last(&script.name).0) && !name.contains(['-', ' ', '.'])
        })
    });
    left.into_iter().map(|module| module.name.clone()).collect()
}

/// The words of the lines that import a module, or that name a file of code.
fn imported_words(text: &str) -> BTreeSet<&str> {
    let code = text.lines().map(|line| line.split_once('#').map_or(line, |(code, _)| code));
    let imports = code.filter(|line| line.contains("import") || line.contains(".py"));
    imports.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_')).collect()
}

/// Python runs a zip archive at the end of a script in place of its text, and an encoding such as
/// UTF-7 turns comments into code. Some characters end a line unseen, or reorder it on the screen.
fn is_plain(text: &str) -> bool {
    let is_binary = |c: char| {
        (c.is_ascii_control() && c != '\t' && c != '\x0c')
            || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let comments = text.lines().take(2).filter_map(|line| line.split_once('#'));
    let mut encodings = comments
        .flat_map(|(_, comment)| comment.split("coding").skip(1))
        .filter_map(|rest| Some(rest.strip_prefix([':', '='])?.trim_start().to_lowercase()));
    !text.lines().any(|line| line.contains(is_binary))
        && encodings.all(|name| ENCODING_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_runs_differently_than_it_reads_is_not_plain() {
        assert!(is_plain("# -*- coding: UTF-8 -*-\r\nopen(x, encoding=y)\r\n"));
        for text in ["x\n#PK\x05\x06", "\n# coding=utf-7\n", "lie() #\rtruth()", "// \u{2028}lie()"]
        {
            assert!(!is_plain(text), "{text:?}");
        }
    }
}
