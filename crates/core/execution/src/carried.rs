//! The files that a program carries. Each is a custom section of its module, whose name is `file:`
//! and the absolute path under which the program finds the file.

use crate::{
    Error,
    inspect::printable,
    wasi::{SYSTEM, paths},
};
use bytes::Bytes;
use std::{borrow::Cow, collections::BTreeSet};
use wasm_encoder::{CustomSection, Encode, Section};
use wasmparser::{Parser, Payload};

const PREFIX: &str = "file:";

/// Maximum number of carried files and the directories above them.
const NODES: usize = 16_384;

/// The files of a valid module, by absolute path. They share the memory of `program`.
pub(crate) fn files(program: &Bytes) -> Vec<(String, Bytes)> {
    sections(program).map(|(path, bytes)| (path.to_owned(), program.slice_ref(bytes))).collect()
}

fn sections(program: &[u8]) -> impl Iterator<Item = (&str, &[u8])> {
    Parser::new(0).parse_all(program).filter_map(|payload| match payload {
        Ok(Payload::CustomSection(section)) => {
            Some((section.name().strip_prefix(PREFIX)?, section.data()))
        }
        _ => None,
    })
}

/// Checks that the files of a valid module can be placed at their paths, whatever the inputs are.
pub(crate) fn check(program: &[u8]) -> Result<(), Error> {
    let (mut files, mut directories) = (BTreeSet::new(), BTreeSet::new());
    for (path, _) in sections(program) {
        let refused = |reason| Err(Error::CarriedFile { path: printable(path), reason });
        let Some(relative) = path.strip_prefix('/') else { return refused("has no absolute path") };
        if path.len() > paths::PATH_BYTES {
            return refused("has too long a path");
        }
        if relative.split('/').any(|name| paths::check_name(name).is_err()) {
            return refused("has an invalid path");
        }
        if relative.split('/').next().is_some_and(|first| SYSTEM.contains(&first)) {
            return refused("would be in a directory of the system");
        }
        if !files.insert(path) {
            return refused("is there twice");
        }
        directories.extend(relative.match_indices('/').map(|(at, _)| &path[..=at]));
        if files.len() + directories.len() > NODES {
            return refused("is one too many");
        }
    }
    match files.intersection(&directories).next() {
        Some(path) => Err(Error::CarriedFile {
            path: printable(path),
            reason: "would also be a directory of another file",
        }),
        None => Ok(()),
    }
}

/// Checks that a valid component carries no files, which nobody would find.
pub(crate) fn check_component(program: &[u8]) -> Result<(), Error> {
    match sections(program).next() {
        Some((path, _)) => Err(Error::CarriedFile {
            path: printable(path),
            reason: "only a module can carry files, not a component",
        }),
        None => Ok(()),
    }
}

/// Adds a file to the end of a module.
pub(crate) fn append(module: &mut Vec<u8>, path: &str, bytes: &[u8]) {
    let section =
        CustomSection { name: format!("{PREFIX}{path}").into(), data: Cow::Borrowed(bytes) };
    module.push(section.id());
    section.encode(module);
}

#[cfg(test)]
mod tests {
    use super::{append, check, check_component, files};
    use bytes::Bytes;

    fn module_with(paths: &[&str]) -> Vec<u8> {
        let mut module = wat::parse_str("(module)").unwrap();
        paths.iter().for_each(|path| append(&mut module, path, b"text"));
        module
    }

    #[test]
    fn files_are_found_by_their_absolute_path() {
        let module = Bytes::from(module_with(&["/lib/a", "/lib/deep/b", "/c"]));
        check(&module).unwrap();
        let text = Bytes::from_static(b"text");
        let expected = ["/lib/a", "/lib/deep/b", "/c"].map(|path| (path.to_owned(), text.clone()));
        assert_eq!(files(&module), expected);
    }

    #[test]
    fn a_component_cannot_carry_files() {
        let mut component = wat::parse_str("(component (core module))").unwrap();
        check_component(&component).unwrap();
        append(&mut component, "/a", b"text");
        assert!(check_component(&component).expect_err("a file").to_string().contains("/a"));
    }

    #[test]
    fn a_file_that_cannot_be_at_its_path_is_named_with_the_reason() {
        let long = format!("/{}", "d/".repeat(2050));
        for (paths, reason) in [
            (&["lib/a"][..], "no absolute path"),
            (&[""], "no absolute path"),
            (&["/"], "invalid path"),
            (&["/lib//a"], "invalid path"),
            (&["/lib/../a"], "invalid path"),
            (&["/lib/a/"], "invalid path"),
            (&["/a\nb"], "invalid path"),
            (&[&long], "too long"),
            (&["/in/a"], "directory of the system"),
            (&["/tmp"], "directory of the system"),
            (&["/dev/null"], "directory of the system"),
            (&["/a", "/b", "/a"], "twice"),
            (&["/a", "/a/b"], "a directory of another"),
            (&["/a/b/c", "/a/b"], "a directory of another"),
        ] {
            let error = check(&module_with(paths)).expect_err(reason).to_string();
            assert!(error.contains(reason), "{paths:?}: {error}");
        }
        let many: Vec<String> = (0..300).map(|n| format!("/{n}/{}f", "d/".repeat(100))).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert!(check(&module_with(&many)).expect_err("many").to_string().contains("too many"));
    }
}
