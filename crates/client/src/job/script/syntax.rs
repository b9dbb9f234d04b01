//! Finds syntax errors in Python before anything is sent, with the user's own `python3`.

use crate::failure::Failure;
use std::{
    io::{Seek, Write},
    path::Path,
    process::{Command, Stdio},
};

/// Defines `report`, which prints a syntax error and exits with 1. Tasks run on Python 3.15, so
/// with an older `python3` it ignores errors on lines that may use newer syntax.
const REPORT: &str = r#"
import re, sys, traceback
if sys.version_info < (3, 10):
    sys.exit()
# Patterns for the line or the message, by the version that introduced the syntax.
NEW_SYNTAX = [
    (11, r'\bexcept\s*\*'),
    (11, r'[\[:](.*,)?\s*\*\s*[\w(\[]'),  # a[*index], args: *Ts
    (12, r"""f-string|(?<![\w\\'"%])(r?f|fr)['"].*\{[^}]*(['"]|$)"""),  # f"{d["a"]}"
    (13, r'\b(def|class)\s+\w+\s*\[|\btype\s+\w+\s*[=\[]'),  # type parameters and aliases
    (14, r"""(?<![\w\\'"%])(r?t|tr)['"]|\bexcept\b.*,"""),  # t-strings; except A, B
    (15, r'\blazy\s+(import|from)\b|\bcase\b.*\+|[(\[{]\s*\*.*\bfor\b|unpacking.*comprehension'),
]
def report(error):
    text = ''.join(traceback.format_exception_only(type(error), error))
    unknown = (pattern for minor, pattern in NEW_SYNTAX if sys.version_info < (3, minor))
    may_be_new = any(re.search(it, text.partition('\n')[2], re.I | re.M) for it in unknown)
    if isinstance(error, IndentationError) or '(unicode error)' in text or not may_be_new:
        print(text)
        sys.exit(1)
"#;

/// Reports the first syntax error in the files.
const CHECK: &str = "\
for name in sys.argv[1:]:
    with open(name, 'rb') as source:
        try:
            compile(source.read(), name, 'exec')
        except (SyntaxError, ValueError) as error:
            report(error)
";

/// The same for the script of a notebook on stdin, which runs no cell unless it is the main module.
const CHECK_NOTEBOOK: &str = "\
try:
    exec(sys.stdin.buffer.read(), {'__name__': 'notebook', '__file__': sys.argv[1]})
except SyntaxError as error:
    report(error)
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
    python.args(["-I", "-S", "-W", "ignore", "-c", &[REPORT, code].concat()]).args(args);
    let Ok(ran) = python.stdin(stdin).stderr(Stdio::null()).output() else { return Ok(()) };
    let found = String::from_utf8_lossy(&ran.stdout);
    if ran.status.code() != Some(1) || found.is_empty() {
        return Ok(());
    }
    let next = if found.contains("'utf-8' codec") || found.contains("Non-UTF-8") {
        "save the file as UTF-8"
    } else if found.contains("<>") {
        "correct the line; tasks run Python 3, which writes != for the <> of Python 2"
    } else if found.contains("Missing parentheses in call") {
        "correct the line; it is Python 2, and tasks run Python 3"
    } else {
        "correct the line or, if it uses new syntax, put a newer 'python3' on your PATH"
    };
    Err(Failure::usage(found.trim()).next(format!("nothing was sent; {next}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_source(source: &[u8]) -> Result<(), Failure> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(source).unwrap();
        check([file.path()].into_iter())
    }

    #[test]
    fn syntax_that_only_the_interpreter_may_know_passes() {
        for source in [
            "print(f\"{d[\"a\"]}\")",
            "print(f'{\"\\n\".join(rows)}')",
            "x = f'{\n1}'",
            "x = t'{a}'",
            "def first[T](items: list[T]): pass",
            "class Box[T = int]: pass",
            "type Point = tuple[float, float]",
            "lazy import json",
            "match x:\n    case +1: pass",
            "try: pass\nexcept OSError, ValueError: pass",
            "try: pass\nexcept* OSError: pass",
            "x = a[0, *index]",
            "x = [*row for row in rows]",
            "x = sum(*row for row in rows)",
        ] {
            assert_eq!(check_source(source.as_bytes()), Ok(()), "{source}");
        }
    }

    #[test]
    fn mistakes_are_refused_with_advice_that_fits() {
        for source in [
            "if x\n    pass",
            "print 'a'",
            "x = a[1] * b c",
            " print(f'{x}')",
            "print(f'{x}'",
            "open(p, 'rt'",
            "input('type a name'",
            "print(a, sep='\\t'",
        ] {
            let next = check_source(source.as_bytes()).unwrap_err().next.unwrap();
            assert!(next.contains("correct the line"), "{source}: {next}");
        }
        for source in ["if 1 <> 2: pass", "print 'a'"] {
            let next = check_source(source.as_bytes()).unwrap_err().next.unwrap();
            assert!(next.contains("Python 2") && !next.contains("newer"), "{source}: {next}");
        }
        assert!(check_source(b"print('\xe9')").unwrap_err().next.unwrap().ends_with("as UTF-8"));
    }
}
