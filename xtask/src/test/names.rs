//! Reads the names of a program's tests from its sources, so that nothing has to be built to find a
//! test. It relies on the layout that rustfmt gives to modules and attributes.

use crate::project::{Member, Target};
use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Ends the search in modules that include each other.
const MAX_DEPTH: usize = 32;

/// A module whose items are being read.
struct Module {
    /// The start of its tests' names: empty, or `a::b::`.
    prefix: String,
    /// The directory with the files of its modules.
    directory: PathBuf,
    /// The line that closes it; `None` for a whole file.
    last_line: Option<String>,
}

/// The full names of the tests in a program of a crate.
pub(super) fn full_names(member: &Member, program: &Target) -> anyhow::Result<Vec<String>> {
    Ok(of_program(&program.src_path)?.iter().map(|test| member.test_name(program, test)).collect())
}

/// The names of the tests in the program whose first file is `root`.
fn of_program(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    let module = Module { prefix: String::new(), directory: parent(root), last_line: None };
    read_file(root, module, &mut names)?;
    Ok(names)
}

fn read_file(file: &Path, module: Module, names: &mut Vec<String>) -> anyhow::Result<()> {
    let depth = module.prefix.matches("::").count();
    ensure!(depth < MAX_DEPTH, "{}: its modules include each other", file.display());
    let text = fs::read_to_string(file).with_context(|| file.display().to_string())?;
    let mut open = vec![module];
    // What the attributes say about the next function, and about the next module.
    let (mut is_test, mut path) = (false, None);
    for line in text.lines() {
        let module = open.last().expect("the module of the file stays open");
        let code = line.trim_start();
        if module.last_line.as_deref() == Some(line) {
            open.pop();
        } else if code == "#[test]" || code.starts_with("#[tokio::test") {
            is_test = true;
        } else if let Some(quoted) = code.strip_prefix("#[path = \"") {
            path = quoted.strip_suffix("\"]");
        } else if let Some((name, _)) = item(code, "fn").filter(|_| is_test) {
            names.push(format!("{}{name}", module.prefix));
            is_test = false;
        } else if let Some(name) = listed_by_hand(code) {
            names.push(name.into());
        } else if let Some((name, rest @ (";" | " {"))) = item(code, "mod") {
            let prefix = format!("{}{name}::", module.prefix);
            let directory = module.directory.join(name);
            if rest == " {" {
                let indent = &line[..line.len() - code.len()];
                open.push(Module { prefix, directory, last_line: Some(format!("{indent}}}")) });
                continue;
            }
            let (file, directory) = match path.take() {
                Some(path) => (parent(file).join(path), parent(&parent(file).join(path))),
                None if directory.join("mod.rs").is_file() => (directory.join("mod.rs"), directory),
                None => (directory.with_extension("rs"), directory),
            };
            // If the file is missing, the compiler has the better message.
            if file.is_file() {
                read_file(&file, Module { prefix, directory, last_line: None }, names)?;
            }
        }
    }
    Ok(())
}

/// If a line declares an item with this keyword: its name, and the rest of the line.
fn item<'a>(code: &'a str, keyword: &str) -> Option<(&'a str, &'a str)> {
    let (before, after) = code.split_once(&format!("{keyword} "))?;
    let is_qualifier = |word: &str| word == "async" || word == "pub" || word.starts_with("pub(");
    let end = after.find(|c: char| !c.is_alphanumeric() && c != '_')?;
    let is_item = before.split(' ').next().is_none_or(|word| word.is_empty() || is_qualifier(word));
    is_item.then(|| after.split_at(end))
}

/// A program with its own `main` prints a line for each of its tests, as the usual harness would.
fn listed_by_hand(code: &str) -> Option<&str> {
    Some(code.split_once("println!(\"")?.1.split_once(": test\")")?.0)
}

fn parent(file: &Path) -> PathBuf {
    file.parent().unwrap_or(file).into()
}

#[cfg(test)]
mod tests {
    use super::of_program;
    use std::{env, fs, path::PathBuf};

    #[test]
    fn the_names_are_those_that_the_built_program_lists() {
        let here = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
        let mut names = of_program(&here.join("src/lib.rs")).expect("the sources can be read");
        names.sort();
        let listed = crate::test::rust::list(&env::current_exe().expect("this program"));
        assert_eq!(names, listed.expect("this program runs"));
    }

    #[test]
    fn tests_are_found_in_modules_of_every_kind() {
        let dir = tempfile::tempdir().expect("a directory");
        let test = "#[tokio::test(start_paused = true)]\n#[should_panic]\nasync fn t() {}\n";
        for (path, text) in [
            ("lib.rs", "pub(crate) mod a;\nmod b {\n    mod c;\n}\n// mod a;\nmod missing;\n"),
            ("a.rs", "#[path = \"x/y.rs\"]\nmod d;\nmod e;\nfn helper() {}\n"),
            ("a/e/mod.rs", test),
            ("b/c.rs", "proptest! {\n    #[test]\n    fn p(n in 0..9) {}\n}\nfn helper() {}\n"),
            ("x/y.rs", "mod z;\n"),
            ("x/z.rs", test),
        ] {
            let path = dir.path().join(path);
            fs::create_dir_all(super::parent(&path)).expect("a directory");
            fs::write(path, text).expect("a file");
        }
        let names = of_program(&dir.path().join("lib.rs")).expect("the sources can be read");
        assert_eq!(names, ["a::d::z::t", "a::e::t", "b::c::p"]);
    }
}
