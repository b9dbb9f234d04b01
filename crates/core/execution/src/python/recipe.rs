//! What one version of the interpreter adds to the published files.

use super::integers::{self, Change};
use crate::Error;
use bytes::Bytes;
use flate2::read::GzDecoder;
use std::io::{self, Read};

/// What the interpreter does before its memory is stored.
const START: &str = include_str!("../../../../../python/interpreter/start.py");
/// The modules that run calls of an executor, as `python/polity/_program.py` names them.
const CALL_MODULES: [(&str, &str); 8] = [
    ("_polity_attributes.py", include_str!("../../../../../python/polity/_attributes.py")),
    ("_polity_call.py", include_str!("../../../../../python/polity/_call.py")),
    ("_polity_instances.py", include_str!("../../../../../python/polity/_instances.py")),
    ("_polity_objects.py", include_str!("../../../../../python/polity/_objects.py")),
    ("_polity_parts.py", include_str!("../../../../../python/polity/_parts.py")),
    ("_polity_scientific.py", include_str!("../../../../../python/polity/_scientific.py")),
    ("_polity_tables.py", include_str!("../../../../../python/polity/_tables.py")),
    ("_polity_values.py", include_str!("../../../../../python/polity/_values.py")),
];
/// The package that `START` imports: each file with its path below `python/interpreter`.
const PACKAGE: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/python_package.rs"));
/// `overrides.wat` and `products.wat`, compiled.
const PATCHES: [&[u8]; 2] = [
    include_bytes!(concat!(env!("OUT_DIR"), "/overrides.wasm")),
    include_bytes!(concat!(env!("OUT_DIR"), "/products.wasm")),
];
/// The crates of `python/extensions`, compiled and compressed, in the order of their addresses.
const EXTENSIONS: [&[u8]; 2] = [include_bytes!("speed.wasm.gz"), include_bytes!("formats.wasm.gz")];
/// The functions with the largest shares in the profiles of `bench/programs`, one on each line.
const HOT_FUNCTIONS: &str = include_str!("hot_functions.txt");

type Changes = &'static [&'static [Change]];

const CHANGES: Changes = &[integers::DEFAULT_TYPE, integers::SCALAR_OVERFLOW];
/// The interpreters of releases. Receipts name their CIDs, so their archives never change.
const RELEASED: [(&str, Changes, &[u8]); 3] = [
    (
        "python@7dd813f",
        &[integers::DEFAULT_TYPE, integers::SCALAR_OVERFLOW],
        include_bytes!("../../../../../python/interpreter/released/7dd813f.tar.gz"),
    ),
    (
        "python@74de154",
        &[integers::DEFAULT_TYPE, integers::SCALAR_OVERFLOW],
        include_bytes!("../../../../../python/interpreter/released/74de154.tar.gz"),
    ),
    (
        "python@f90a517",
        &[integers::DEFAULT_TYPE, integers::SAME_KIND_CASTS],
        include_bytes!("../../../../../python/interpreter/released/f90a517.tar.gz"),
    ),
];

#[derive(Default)]
pub(super) struct Recipe {
    pub(super) changes: Changes,
    /// The modules to link in, in this order.
    pub(super) extensions: Vec<Vec<u8>>,
    /// The functions to inline into each other afterwards.
    pub(super) hot_functions: String,
    /// The code that runs before the memory is stored.
    pub(super) start: String,
    /// Files beside the published library, by their paths from its directory.
    pub(super) files: Vec<(String, Bytes)>,
}

impl Recipe {
    /// The recipe of `python`, or of a released version such as `python@74de154`.
    pub(super) fn of(version: &str) -> Result<Self, Error> {
        let recipe = match RELEASED.iter().find(|(name, ..)| *name == version) {
            Some((_, changes, archive)) => Self::unpack(changes, archive),
            None if version == "python" => Self::current(),
            None => return Err(Error::Library(format!("there is no version {version}"))),
        };
        recipe.map_err(|error| Error::Library(format!("the sources of {version}: {error}")))
    }

    fn current() -> io::Result<Self> {
        let mut extensions = PATCHES.map(Vec::from).to_vec();
        for compressed in EXTENSIONS {
            extensions.push(read_all(GzDecoder::new(compressed))?);
        }
        let mut files = Vec::new();
        for (directory, texts) in [("polity", &CALL_MODULES[..]), ("polity-runtime", PACKAGE)] {
            let path = |name| format!("{directory}/{name}");
            files.extend(texts.iter().map(|(name, text)| (path(name), Bytes::from(*text))));
        }
        let hot_functions = HOT_FUNCTIONS.into();
        Ok(Self { changes: CHANGES, extensions, hot_functions, start: START.into(), files })
    }

    /// An archive has `start.py`, `hot_functions.txt`, the extensions in `link/` and the files in `lib/`, each in their
    /// order. Other entries are sources of the extensions.
    fn unpack(changes: Changes, archive: &[u8]) -> io::Result<Self> {
        let mut recipe = Self { changes, ..Self::default() };
        for entry in tar::Archive::new(GzDecoder::new(archive)).entries()? {
            let mut entry = entry?;
            let path = entry.path()?.to_string_lossy().into_owned();
            if path == "start.py" {
                entry.read_to_string(&mut recipe.start)?;
            } else if path == "hot_functions.txt" {
                entry.read_to_string(&mut recipe.hot_functions)?;
            } else if path.starts_with("link/") {
                recipe.extensions.push(read_all(entry)?);
            } else if let Some(below) = path.strip_prefix("lib/") {
                recipe.files.push((below.into(), read_all(entry)?.into()));
            }
        }
        Ok(recipe)
    }
}

fn read_all(mut from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::Recipe;
    use identity::Digest;

    /// A digest of a version's recipe, without its changes of instructions.
    fn digest(cid: Option<&[u8]>, version: &str) -> String {
        let recipe = Recipe::of(version).unwrap();
        let mut parts: Vec<&[u8]> = cid.into_iter().collect();
        parts.push(recipe.start.as_bytes());
        parts.extend(recipe.extensions.iter().map(Vec::as_slice));
        parts.extend(recipe.hot_functions.lines().map(str::as_bytes));
        parts.extend(recipe.files.iter().flat_map(|(path, text)| {
            let (_, name) = path.split_once('/').unwrap();
            [name.as_bytes(), text]
        }));
        Digest::of("python", &parts).to_string()
    }

    /// The other tests keep an interpreter for as long as its CID is the pinned one.
    #[test]
    fn the_cid_of_the_interpreter_belongs_to_these_texts() {
        assert_eq!(
            digest(Some(include_bytes!("../../../../../python/interpreter/python.cid")), "python"),
            "3hv3bakgojs5deweexspp2jpr3koatc7niofhgslkmgxrhrrlcsa",
            "run 'cargo xtask python', write the new CID into python/interpreter/python.cid, \
             and this digest here"
        );
    }

    #[test]
    fn the_texts_of_the_released_interpreters_never_change() {
        let cid = include_bytes!("../../../../../python/interpreter/released/7dd813f.cid");
        assert_eq!(
            digest(Some(cid), "python@7dd813f"),
            "xq6w4v4gormxtvtwbgfwvun6r7krla3rnhil3qric2sktlzgbfua"
        );
        let cid = include_bytes!("../../../../../python/interpreter/released/74de154.cid");
        assert_eq!(
            digest(Some(cid), "python@74de154"),
            "3g6zhljbffa63pyvvab6ojv3owqgbem4a65avfbsxc3g77u2pzyq"
        );
        assert_eq!(
            digest(None, "python@f90a517"),
            "an3kfqvew3xbquo3tzzjc2tj4bcr3wgsotlinodl3iugyeg3ohya"
        );
    }
}
