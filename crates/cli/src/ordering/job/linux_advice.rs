//! Recognises why a Linux task failed. The Python package gives the same advice, in `_advice.py`.

use super::{missing_input, missing_module};
use crate::installing::environment;
use protocol::linux::Lock;
use std::path::Path;

/// In the words of glibc, curl and R.
const NETWORK_ERRORS: [&str; 6] = [
    "Temporary failure in name resolution",
    "Name or service not known",
    "Network is unreachable",
    "t resolve host",
    "cannot open URL",
    "cannot open the connection to 'http",
];
/// The text before and after the name of a missing file: R, its `readRDS`, readr, and shell tools.
const FILE_ERRORS: [(&str, &str); 4] = [
    ("file '", "': No such file or directory"),
    ("file '", "', probable reason 'No such file"),
    ("'", "' does not exist"),
    (": ", ": No such file or directory"),
];

/// The package that a task asked for. A module of the project is never taken for its namesake.
pub(crate) fn missing_package(printed: &str, lock: &Lock, script_dir: &Path) -> Option<String> {
    let is_local = missing_module::local_advice(printed, script_dir).is_some();
    environment::missing_package(printed, lock).filter(|_| !is_local)
}

pub(super) fn advice(printed: &str, lock: &Lock, script_dir: &Path) -> Option<String> {
    let add = "and repeat your 'polity run' command:\n  polity install environment --add";
    if let Some(package) = missing_package(printed, lock, script_dir) {
        return Some(format!("The environment lacks {package}. Add it, {add} {package}"));
    }
    if NETWORK_ERRORS.iter().any(|error| printed.contains(error)) {
        let advice = "The script needs the network, but a task has none. Download its files \
                      first, let it read those, and add: --input FILE";
        return Some(advice.into());
    }
    if let Some(command) = between(printed, (": ", ": command not found")) {
        let command = client::text::escape(command);
        return Some(format!(
            "The environment lacks the command {command}. Add its package, {add} PACKAGE"
        ));
    }
    missing_module::local_advice(printed, script_dir).or_else(|| {
        let path = FILE_ERRORS.into_iter().find_map(|error| between(printed, error))?;
        // R reports a failed write in the same words.
        let advice = missing_input::advice_for(path, script_dir)?;
        Some(match path.contains('/') {
            true => {
                format!("{advice}\nIf the script writes that file, let it create the directory.")
            }
            false => advice,
        })
    })
}

fn between<'a>(printed: &'a str, (before, after): (&str, &str)) -> Option<&'a str> {
    printed.lines().rev().find_map(|line| Some(line.split_once(after)?.0.rsplit_once(before)?.1))
}
