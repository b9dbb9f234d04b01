//! Recognises a script that failed because a module did not travel with it. The Python package
//! gives the same advice, in `_advice.py`.

use super::{missing_input::shell_path, traceback};
use std::{
    fs,
    path::{Path, PathBuf},
};

const ERROR: &str = "ModuleNotFoundError: No module named '";
/// What the interpreter notes if pandas or xarray miss a compiled package.
const COMPILED_NOTES: [&str; 3] =
    ["the interpreter lacks pyarrow", "need compiled packages", "PyTables is compiled"];
/// The maximum number of entries that are read from one directory.
const ENTRIES: usize = 1000;
/// Modules of Python's library that need a terminal, a screen or another system. Those that begin
/// with `_` count, too.
const OF_PYTHON: [&str; 10] = [
    "fcntl", "grp", "msvcrt", "pwd", "readline", "resource", "syslog", "termios", "tkinter",
    "winreg",
];

/// What to do about the module or the program that a script in WebAssembly misses.
pub(crate) fn advice(printed: &str, script_dir: &Path, has_requirements: bool) -> Option<String> {
    if printed.contains("a task cannot start other programs") {
        return Some("A Linux task can start other programs. Add: --linux".into());
    }
    let Some(module) = module_in(printed) else {
        let lacks_package = COMPILED_NOTES.iter().any(|note| printed.contains(note));
        return lacks_package
            .then(|| "A Linux task can use compiled packages. Add: --linux".into());
    };
    Some(if let Some(advice) = local_advice(printed, script_dir) {
        advice
    } else if module.starts_with('_') || OF_PYTHON.contains(&module) {
        format!("The interpreter lacks the module {module}. For the whole of Python, add: --linux")
    } else if has_requirements {
        format!(
            "Neither the interpreter nor the packages of --requirements have the module {module}. \
             Add its package to that file. If the package is there and was left out for its compiled \
             code, add: --linux"
        )
    } else {
        format!(
            "The interpreter lacks the module {module}. If its package has compiled code, add \
             --linux. Otherwise name it in a file and add: --requirements FILE"
        )
    })
}

/// The module that the last traceback misses.
fn module_in(printed: &str) -> Option<&str> {
    let last = printed.rsplit(traceback::HEADER).next()?;
    let (module, _) =
        last.lines().rev().find_map(|line| line.strip_prefix(ERROR))?.split_once('\'')?;
    // A program of somebody else can print any name, even a path. A name with a dot is that of a
    // part which its package lacks, and Python's own message says so.
    let is_name = module.chars().all(|c| c.is_alphanumeric() || c == '_');
    (is_name && (1..=100).contains(&module.len())).then_some(module)
}

/// The advice for a missing module that no package should supply.
pub(super) fn local_advice(printed: &str, script_dir: &Path) -> Option<String> {
    let module = module_in(printed)?;
    if module == "polity" {
        let advice = "A task cannot reach a node or its live keys. Read the key before you start the \
                      job, and pass the value as an input or an argument.";
        return Some(advice.into());
    }
    let path = shell_path(&find_nearby(module, script_dir)?);
    Some(format!(
        "The module {module} is on this machine, but the script did not get it. Add: --input {path}"
    ))
}

/// The module's file or directory: beside the script, in the working directory, above the script,
/// or in a directory of one of these.
fn find_nearby(module: &str, script_dir: &Path) -> Option<PathBuf> {
    let above = match script_dir.file_name() {
        Some(_) => script_dir.parent()?.into(),
        None => script_dir.join(".."),
    };
    let near = [script_dir.into(), PathBuf::new(), above];
    let below = near.iter().flat_map(|dir| entries(dir)).filter(|path| path.is_dir());
    let is_source = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "py");
    near.iter().cloned().chain(below).find_map(|dir| {
        let file = dir.join(format!("{module}.py"));
        let package = dir.join(module);
        match entries(&package).iter().any(is_source) {
            true => Some(package),
            false => file.is_file().then_some(file),
        }
    })
}

/// The entries of a directory that are not hidden, sorted. None if it cannot be read.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(Path::new(".").join(dir)).into_iter().flatten().flatten().take(ENTRIES);
    let names = all.map(|entry| entry.file_name());
    let shown = names.filter(|name| name.to_str().is_some_and(|name| !name.starts_with('.')));
    let mut paths: Vec<_> = shown.map(|name| dir.join(name)).collect();
    paths.sort();
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_nearby_is_an_input_and_any_other_a_requirement() {
        let dir = tempfile::tempdir().unwrap();
        for file in ["lib/helper.py", "shared/fits/a.py", "run/src/own.py", ".hidden/secret.py"] {
            fs::create_dir_all(dir.path().join(file).parent().unwrap()).unwrap();
            fs::write(dir.path().join(file), "").unwrap();
        }
        let script_dir = dir.path().join("run");
        let printed = |module: &str| format!("{}\n{ERROR}{module}'. Did you…\n", traceback::HEADER);
        let of = |module: &str| advice(&printed(module), &script_dir, false);
        for (module, path) in
            [("helper", "lib/helper.py"), ("fits", "shared/fits"), ("own", "run/src/own.py")]
        {
            let expected = format!("Add: --input {}", dir.path().join(path).display());
            assert!(of(module).unwrap().ends_with(&expected), "{:?}", of(module));
        }
        for module in ["xarray", "secret"] {
            assert!(of(module).unwrap().ends_with("add: --requirements FILE"), "{module}");
        }
        assert!(of("polity").unwrap().contains("pass the value as an input"));
        assert!(of("_ctypes").unwrap().ends_with("add: --linux"));
        let of_program = advice("OSError: a task cannot start other programs", &script_dir, false);
        assert!(of_program.unwrap().ends_with("Add: --linux"));
        assert!(advice(&printed("zmq"), &script_dir, true).unwrap().contains("was left out"));
        assert_eq!([of("sklearn.cross_validation"), of("../lib/helper")], [None, None]);
        let handled = printed("xarray") + traceback::HEADER + "\nKeyError: 'a'";
        assert_eq!(advice(&handled, &script_dir, false), None);
    }
}
