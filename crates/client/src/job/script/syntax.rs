//! Finds syntax errors in Python before anything is sent, with the user's own `python3`.

use crate::failure::Failure;
use std::{
    io::{Seek, Write},
    path::Path,
    process::{Command, Stdio},
};

/// Prints the first syntax error in the files as Python prints it, and then ends with 1.
const CHECK: &str = "\
import sys, traceback
if sys.version_info < (3, 10):
    sys.exit()
for name in sys.argv[1:]:
    with open(name, 'rb') as source:
        try:
            compile(source.read(), name, 'exec')
        except (SyntaxError, ValueError) as error:
            print(*traceback.format_exception_only(type(error), error), sep='', end='')
            sys.exit(1)
";

/// The same for the script of a notebook on stdin, which runs no cell unless it is the main module.
const CHECK_NOTEBOOK: &str = "\
import sys, traceback
if sys.version_info < (3, 10):
    sys.exit()
try:
    exec(sys.stdin.buffer.read(), {'__name__': 'notebook', '__file__': sys.argv[1]})
except SyntaxError as error:
    print(*traceback.format_exception_only(type(error), error), sep='', end='')
    sys.exit(1)
";

/// Checks sources in Python. Without a recent `python3` on this machine the interpreter finds the
/// errors later.
///
/// # Errors
/// The first syntax error.
pub(super) fn check<'a>(sources: impl Iterator<Item = &'a Path>) -> Result<(), Failure> {
    let mut sources = sources.peekable();
    if sources.peek().is_none() {
        return Ok(());
    }
    run(CHECK, sources, Stdio::null())
}

/// Like [`check`], for the cells in the script of the notebook at `path`.
pub(super) fn check_notebook(path: &Path, script: &str) -> Result<(), Failure> {
    let mut file = tempfile::tempfile().map_err(Failure::internal)?;
    file.write_all(script.as_bytes()).and_then(|()| file.rewind()).map_err(Failure::internal)?;
    run(CHECK_NOTEBOOK, [path].into_iter(), file.into())
}

fn run<'a>(code: &str, args: impl Iterator<Item = &'a Path>, stdin: Stdio) -> Result<(), Failure> {
    let mut python = Command::new("python3");
    python.args(["-I", "-S", "-W", "ignore", "-c", code]).args(args);
    let Ok(ran) = python.stdin(stdin).stderr(Stdio::null()).output() else { return Ok(()) };
    let found = String::from_utf8_lossy(&ran.stdout);
    match ran.status.code() {
        Some(1) if !found.is_empty() => Err(Failure::usage(found.trim().to_string()).next(
            "nothing was sent; a script that needs a newer Python can be run when that is the \
             'python3' of this shell",
        )),
        _ => Ok(()),
    }
}
