//! Recognises a program that failed because a file of its user did not travel with it.

use client::text;
use std::path::{Component, Path, PathBuf};

/// The text before and after the name of a missing file: Python itself, and numpy.
const ERRORS: [(&str, &str); 2] =
    [("No such file or directory: '", "'"), ("FileNotFoundError: ", " not found.")];

/// The advice to name a file with `--input`, if a program did not find it although it is here. A
/// script has the files beside it in mind, or those in the working directory.
pub(crate) fn advice(printed: &str, script_dir: &Path) -> Option<String> {
    advice_for(printed.lines().rev().find_map(missing_path)?, script_dir)
}

/// Whether the interpreter has said that a script could not write a file. An earlier result of
/// that name must not become an input.
pub(crate) fn is_failed_write(printed: &str) -> bool {
    printed.contains("polity: the task has no directory ")
}

/// Advice for an argument, or the value after its `=`, that names a file which is not among `sent`.
pub(super) fn argument_advice(arg: &str, sent: &[PathBuf]) -> Option<String> {
    let values = [Some(arg), arg.split_once('=').map(|(_, value)| value)];
    let path = values.into_iter().flatten().map(Path::new).find(|path| has_content(path))?;
    let real = path.canonicalize().ok()?;
    if sent.iter().any(|file| file.canonicalize().is_ok_and(|file| file.starts_with(&real))) {
        return None;
    }
    let change = match path.components().all(|part| part == Component::CurDir || is_plain(part)) {
        true => String::new(),
        false if path.is_file() => {
            format!("pass '{}' instead, and ", text::path(path.file_name()?.as_ref()))
        }
        false => return None,
    };
    Some(format!(
        "--arg names {}, which was not sent. If the program reads it, {change}add: --input {}",
        text::path(path),
        shell_path(path)
    ))
}

/// `--input` refuses an empty directory.
fn has_content(path: &Path) -> bool {
    path.is_file() || path.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// As [`advice`], for a path that a program did not find.
pub(super) fn advice_for(path: &str, script_dir: &Path) -> Option<String> {
    let why = format!("{} is on this machine, but the program did not get it.", text::escape(path));
    let dirs = || [script_dir, Path::new("")].into_iter();
    // A program runs in its root directory, and finds its inputs there and in /in.
    let below = path.strip_prefix("/in/").or_else(|| path.strip_prefix('/')).unwrap_or(path);
    let below = Path::new(below.trim_start_matches("./"));
    if below.components().all(is_plain)
        && let Some(dir) = dirs().find(|dir| has_content(&dir.join(below)))
    {
        // In every engine, a directory keeps its tree.
        let first = dir.join(below.components().next()?);
        return Some(format!("{why} Add: --input {}", shell_path(&first)));
    }
    let file = Path::new(path).canonicalize().ok().filter(|file| has_content(file))?;
    // A program of somebody else can print any name, even that of a secret.
    let is_near = |dir: &Path| {
        let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        let below =
            dir.canonicalize().ok().and_then(|dir| Some(file.strip_prefix(dir).ok()?.into()));
        below.is_some_and(|below: PathBuf| below.components().all(is_plain))
    };
    dirs().find(|dir| is_near(dir))?;
    let name = text::escape(file.file_name()?.to_str()?).into_owned();
    Some(format!("{why} Let it open '{name}' instead, and add: --input {}", shell_path(&file)))
}

/// Whether a part of a path is a name that is not hidden.
fn is_plain(part: Component<'_>) -> bool {
    matches!(part, Component::Normal(name) if !name.as_encoded_bytes().starts_with(b"."))
}

pub(super) fn shell_path(path: &Path) -> String {
    let path = path.display().to_string();
    text::shell_quote(&if path.starts_with('-') { format!("./{path}") } else { path })
}

/// The file that a line of an error names.
fn missing_path(line: &str) -> Option<&str> {
    ERRORS.iter().find_map(|(before, after)| {
        let (_, rest) = line.split_once(before)?;
        rest.strip_suffix(after).filter(|path| !path.is_empty())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn files_that_are_here_but_did_not_travel_are_named() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("data")).unwrap();
        for file in ["model 1.json", "data/a.csv"] {
            fs::write(dir.path().join(file), "x").unwrap();
        }
        let root = dir.path().display().to_string();
        let advice_for = |path: &str| {
            let error =
                format!("FileNotFoundError: [Errno 44] No such file or directory: '{path}'");
            let advice = advice(&format!("Traceback …\n{error}\n"), dir.path())?;
            Some(advice.split_once("get it. ").unwrap().1.to_string())
        };
        assert_eq!(advice_for("model 1.json"), Some(format!("Add: --input '{root}/model 1.json'")));
        for path in ["data/a.csv", "./data/a.csv", "/data/a.csv", "/in/data/a.csv"] {
            assert_eq!(advice_for(path), Some(format!("Add: --input {root}/data")), "{path}");
        }
        let whole = format!("{root}/data/a.csv");
        let expected = format!("Let it open 'a.csv' instead, and add: --input {whole}");
        assert_eq!(advice_for(&whole), Some(expected));
        assert_eq!(advice_for("none.json"), None, "it is not here either");
        fs::write(dir.path().join(".secret"), "x").unwrap();
        for path in [".secret", &format!("{root}/.secret"), "/etc/passwd"] {
            assert_eq!(advice_for(path), None, "{path}");
        }
        let numpy = advice("FileNotFoundError: data/a.csv not found.", dir.path()).unwrap();
        assert!(numpy.ends_with(&format!("--input {root}/data")), "{numpy}");
        assert_eq!(advice("ValueError: data/a.csv", dir.path()), None);
    }
}
