//! Compiles programs from text to WebAssembly, and lists the files of the Python interpreter's package.
#![allow(clippy::unwrap_used)]

use std::{
    env, fs,
    path::{Path, PathBuf},
};

const INTERPRETER: &str = "../../../python/interpreter";

fn main() {
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap());
    let mut programs = files(Path::new("src/known_answers"), "wat");
    programs.extend(files(Path::new("src/python"), "wat"));
    for path in programs {
        let program = wat::parse_file(&path).unwrap_or_else(|error| panic!("{error}"));
        fs::write(out.join(path.with_extension("wasm").file_name().unwrap()), program).unwrap();
    }
    let row = |path: &PathBuf| {
        let name = path.strip_prefix(INTERPRETER).unwrap();
        format!("({name:?}, {:?})", fs::read_to_string(path).unwrap())
    };
    let package = files(&Path::new(INTERPRETER).join("_polity"), "py");
    let rows: Vec<String> = package.iter().map(row).collect();
    fs::write(out.join("python_package.rs"), format!("&[{}]", rows.join(",\n"))).unwrap();
}

/// The files with this extension at any depth, sorted.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    println!("cargo:rerun-if-changed={}", directory.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}
