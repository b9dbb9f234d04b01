//! Runs the tools that need the user's own Python and pip.

use std::process::Command;

/// Runs its first argument. `-c` puts the working directory on the module path as an empty text,
/// and only Python 3.11 and later know `PYTHONSAFEPATH`.
const START: &str = "import sys; sys.path[:] = filter(None, sys.path); exec(sys.argv.pop(1))";

/// A command that runs a source, and imports nothing from its working directory.
pub(super) fn command(source: &str) -> Command {
    let mut command = Command::new("python3");
    // Python 3.13 imports `linecache` before it runs `START`.
    command.args(["-c", START, source]).env("PYTHONSAFEPATH", "1");
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_module_comes_from_the_working_directory() {
        let dir = tempfile::tempdir().unwrap();
        for module in ["json.py", "linecache.py"] {
            std::fs::write(dir.path().join(module), "print('the wrong one')").unwrap();
        }
        let mut python = command("import json, sys\nprint(json.dumps(sys.argv[1:]))");
        let ran = python.arg("a").current_dir(dir.path()).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&ran.stdout), "[\"a\"]\n");
    }
}
