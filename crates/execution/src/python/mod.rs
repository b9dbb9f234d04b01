//! Makes the interpreter for scripts in Python, with numpy and pandas, of the files that PyPI has.

mod integers;
mod overrides;

use crate::{Error, Interpreter, preinitialize};
use bytes::Bytes;
use std::{fs, io, path::Path};

/// What the interpreter does before its memory is stored.
const START: &str = include_str!("../../../../python/interpreter/start.py");
/// The modules that run calls of an executor, as `python/polity/_program.py` names them.
const CALL_MODULES: [(&str, &str); 8] = [
    ("_polity_attributes.py", include_str!("../../../../python/polity/_attributes.py")),
    ("_polity_call.py", include_str!("../../../../python/polity/_call.py")),
    ("_polity_instances.py", include_str!("../../../../python/polity/_instances.py")),
    ("_polity_objects.py", include_str!("../../../../python/polity/_objects.py")),
    ("_polity_parts.py", include_str!("../../../../python/polity/_parts.py")),
    ("_polity_scientific.py", include_str!("../../../../python/polity/_scientific.py")),
    ("_polity_tables.py", include_str!("../../../../python/polity/_tables.py")),
    ("_polity_values.py", include_str!("../../../../python/polity/_values.py")),
];
/// The package that `START` imports: each file with its path below `python/interpreter`.
const PACKAGE: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/python_package.rs"));
/// `overrides.wat`, compiled.
const OVERRIDES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/overrides.wasm"));
/// `products.wat`, compiled.
const PRODUCTS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/products.wasm"));

/// The texts of the interpreter of f90a517. Receipts name its CID, so they never change.
const START_F90A517: &str = include_str!("../../../../python/interpreter/f90a517/start.py");
const CALL_MODULES_F90A517: [(&str, &str); 4] = [
    ("_polity_call.py", include_str!("../../../../python/interpreter/f90a517/_polity_call.py")),
    (
        "_polity_instances.py",
        include_str!("../../../../python/interpreter/f90a517/_polity_instances.py"),
    ),
    ("_polity_tables.py", include_str!("../../../../python/interpreter/f90a517/_polity_tables.py")),
    ("_polity_values.py", include_str!("../../../../python/interpreter/f90a517/_polity_values.py")),
];

/// The directory of the interpreter's files.
const FILES: &str = "/usr/local/lib";
/// Where CPython looks for its library.
const LIBRARY: &str = "/usr/local/lib/python315.zip";
/// Where scripts can write, and no other place for time zones than the library.
const ENVIRONMENT: [(&str, &str); 3] = [("HOME", "/tmp"), ("TMPDIR", "/tmp"), ("PYTHONTZPATH", "")];

/// Makes the program of the files that `python/tools/fetch_interpreter.py` has fetched. Every machine
/// makes the same bytes, in some minutes.
///
/// # Errors
/// What is wrong with a file, or what the interpreter printed before it failed.
pub fn make_python(parts: &Path) -> Result<Vec<u8>, Error> {
    let mut module = read(&parts.join("python.wasm"))?;
    integers::apply(integers::DEFAULT_TYPE, &mut module)?;
    integers::apply(integers::SCALAR_OVERFLOW, &mut module)?;
    let module = overrides::link(&module, OVERRIDES)?;
    let module = overrides::link(&module, PRODUCTS)?;
    make(parts, &module, START, &[("polity", &CALL_MODULES), ("polity-runtime", PACKAGE)])
}

/// Makes the interpreter that commit f90a517 made of the same files, to rerun its receipts.
///
/// # Errors
/// Those of [`make_python`].
pub fn make_python_f90a517(parts: &Path) -> Result<Vec<u8>, Error> {
    let mut module = read(&parts.join("python.wasm"))?;
    integers::apply(integers::DEFAULT_TYPE, &mut module)?;
    integers::apply(integers::SAME_KIND_CASTS, &mut module)?;
    make(parts, &module, START_F90A517, &[("polity", &CALL_MODULES_F90A517)])
}

/// A directory below [`FILES`], and the names and texts of its files.
type Sources = (&'static str, &'static [(&'static str, &'static str)]);

fn make(parts: &Path, module: &[u8], start: &str, own: &[Sources]) -> Result<Vec<u8>, Error> {
    let library = read(&parts.join("python-stdlib.zip"))?;
    let mut files = vec![(LIBRARY.into(), Bytes::from(library))];
    add_files(&parts.join("data"), FILES, &mut files)?;
    for (directory, sources) in own {
        let path = |name| format!("{FILES}/{directory}/{name}");
        files.extend(sources.iter().map(|(name, text)| (path(name), Bytes::from(*text))));
    }
    preinitialize(&Interpreter {
        module,
        start: "wizer.initialize",
        files,
        code: start,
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

#[cfg(test)]
mod tests {
    use super::{
        CALL_MODULES, CALL_MODULES_F90A517, OVERRIDES, PACKAGE, PRODUCTS, START, START_F90A517,
    };
    use identity::Digest;

    fn digest(texts: &[&[u8]], files: &[(&str, &str)]) -> String {
        let files = files.iter().flat_map(|(name, text)| [name.as_bytes(), text.as_bytes()]);
        let parts: Vec<&[u8]> = texts.iter().copied().chain(files).collect();
        Digest::of("python", &parts).to_string()
    }

    /// The other tests keep an interpreter for as long as its CID is the pinned one.
    #[test]
    fn the_cid_of_the_interpreter_belongs_to_these_texts() {
        let cid = include_bytes!("../../../../python/interpreter/python.cid");
        assert_eq!(
            digest(
                &[cid, START.as_bytes(), OVERRIDES, PRODUCTS],
                &[&CALL_MODULES, PACKAGE].concat()
            ),
            "3g6zhljbffa63pyvvab6ojv3owqgbem4a65avfbsxc3g77u2pzyq",
            "run 'cargo xtask python', write the new CID into python/interpreter/python.cid, \
             and this digest here"
        );
    }

    #[test]
    fn the_texts_of_the_released_interpreter_never_change() {
        assert_eq!(
            digest(&[START_F90A517.as_bytes()], &CALL_MODULES_F90A517),
            "an3kfqvew3xbquo3tzzjc2tj4bcr3wgsotlinodl3iugyeg3ohya"
        );
    }
}
