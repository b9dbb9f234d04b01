//! Reads and writes job files: the command line of a run as TOML. The keys are the long option
//! names without their dashes.

use client::{failure::Failure, job::path_list::ListBase, text, text_file, whole_file};
use std::{
    io,
    path::{Component, Path, PathBuf},
};
use toml::{Table, Value};

/// The largest job file.
const FILE_BYTES: u64 = 4 << 20;

/// The key of the program, which is not an option.
const PROGRAM: &str = "program";
/// The key of the directory where relative paths in the job's lists and in its script start, which
/// is not an option either. It is the working directory of the user who saved the file.
pub(crate) const DIRECTORY: &str = "directory";

/// The key of a value that its option gets as it is: `arg = ["a", { raw = "{}" }]` stands for
/// `--arg=a --arg-raw={}`.
pub(crate) const RAW: &str = "raw";

const HEADER: &str = "# A job for 'polity run'. Paths are as seen from this file.";
/// The comment above that directory, which is the last line.
const NOTE: &str = "# Those in its lists and its script begin in this directory:\n";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct JobFile {
    /// The command line: the program first, then `--key=value`.
    pub(crate) words: Vec<String>,
    /// Where relative paths in the job's lists start.
    pub(crate) lists: ListBase,
    /// Whether `--save` wrote the file.
    pub(crate) is_saved: bool,
}

/// Whether the program argument of a command is a job file.
pub(crate) fn is_job_file(program: &Path) -> bool {
    program.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}

/// Reads a job file. `keys` are the allowed options.
///
/// # Errors
/// A file that cannot be read, or an unknown key.
pub(crate) fn read(path: &Path, keys: &[String]) -> Result<JobFile, Failure> {
    parse(&text_file::read(path, FILE_BYTES)?, path, keys)
}

/// Reads the text of the job file at `path`.
fn parse(text: &str, path: &Path, keys: &[String]) -> Result<JobFile, Failure> {
    let shown = text::path(path);
    let wrong = |reason: String| Failure::usage(format!("{shown}: {reason}"));
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let line = error.span().map(|span| text[..span.start].lines().count().max(1));
        let at = line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let failure = wrong(format!("{at}{}", error.message()));
        match error.span().and_then(|span| text_file::hidden_cause_at(text, span.start)) {
            Some(cause) => failure.next(cause),
            None => failure,
        }
    })?;
    let Some(program) = table.get(PROGRAM) else {
        return Err(
            wrong("it does not name a program".into()).next("add a line: program = \"NAME.wasm\"")
        );
    };
    let Some(program) = program.as_str() else {
        return Err(wrong("the value of program must be a quoted string".into()));
    };
    let lists = match table.get(DIRECTORY).map(Value::as_str) {
        None => ListBase::HereOrIn(dir_of(path).into()),
        Some(None) => {
            return Err(wrong(format!("the value of {DIRECTORY} must be a quoted string")));
        }
        Some(Some(noted)) => {
            let noted = dir_of(path).join(noted);
            // If the job file was moved its data is expected beside it.
            ListBase::In(if noted.is_dir() { noted } else { dir_of(path).into() })
        }
    };
    let mut words = vec![program.to_string()];
    for (key, value) in
        table.iter().filter(|(key, _)| ![PROGRAM, DIRECTORY].contains(&key.as_str()))
    {
        if !keys.contains(key) {
            let failure = wrong(format!("'{key}' is not an option of job files"));
            return Err(match closest_key(key, keys) {
                Some(meant) => failure.next(format!("did you mean '{meant}'?")),
                None => failure
                    .next(format!("the options are: {PROGRAM}, {}, {DIRECTORY}", keys.join(", "))),
            });
        }
        let values = match value {
            Value::Array(values) => values.as_slice(),
            single => std::slice::from_ref(single),
        };
        for value in values {
            words
                .extend(to_option(key, value).map_err(|reason| wrong(format!("{key}: {reason}")))?);
        }
    }
    Ok(JobFile { words, lists, is_saved: text.contains(HEADER) })
}

fn to_option(key: &str, value: &Value) -> Result<Option<String>, String> {
    match value {
        Value::String(text) => Ok(Some(format!("--{key}={text}"))),
        Value::Integer(number) => Ok(Some(format!("--{key}={number}"))),
        // TOML keeps no text of a number, so this may differ slightly from the file.
        Value::Float(number) => Ok(Some(format!("--{key}={number}"))),
        Value::Boolean(true) => Ok(Some(format!("--{key}"))),
        Value::Boolean(false) => Ok(None),
        Value::Table(table) if key == "arg" && table.len() == 1 => {
            let text = table.get(RAW).and_then(Value::as_str);
            let text = text.ok_or_else(|| format!("write {{ {RAW} = \"TEXT\" }}"))?;
            Ok(Some(format!("--{key}-{RAW}={text}")))
        }
        other => Err(format!("this option cannot have a value of type {}", other.type_str())),
    }
}

/// The key that a mistyped word probably means.
fn closest_key<'a>(word: &str, keys: &'a [String]) -> Option<&'a str> {
    text::closest(
        &word.replace('_', "-"),
        keys.iter().map(String::as_str).chain([PROGRAM, DIRECTORY]),
    )
}

/// Writes a job file. An existing one must describe the same job: `is_same` compares the command
/// lines of two files. `keys` are the allowed options.
pub(crate) fn write(
    path: &Path,
    lines: &[(String, Value)],
    keys: &[String],
    is_same: impl Fn(&[String], &[String]) -> bool,
) -> Result<(), Failure> {
    let mut text = format!("{HEADER}\n");
    for (key, value) in lines {
        if key == DIRECTORY {
            text.push_str(NOTE);
        }
        text.push_str(&format!("{key} = {value}\n"));
    }
    let failed = |error: io::Error| Failure::file(path, &error);
    if !path.try_exists().map_err(failed)? {
        return whole_file::write_new(path, text.as_bytes()).map_err(failed);
    }
    let older_text = text_file::read(path, FILE_BYTES)?;
    let new = parse(&text, path, keys)?;
    let older = parse(&older_text, path, keys).map_err(|_| other_job(path))?;
    if !is_same(&older.words, &new.words) {
        return Err(other_job(path));
    }
    match (older.lists == new.lists, text.split_once(NOTE)) {
        (true, _) => Ok(()),
        // Version 0.1.0 wrote no directory. The rest of the file stays as it is.
        (false, Some((_, directory))) if matches!(older.lists, ListBase::HereOrIn(_)) => {
            let end = if older_text.ends_with('\n') { "" } else { "\n" };
            let whole = format!("{older_text}{end}{NOTE}{directory}");
            whole_file::write_over(path, whole.as_bytes()).map_err(failed)
        }
        _ => Err(other_job(path)),
    }
}

fn other_job(path: &Path) -> Failure {
    Failure::usage(format!("{}: another job file has this name", text::path(path)))
        .next("remove that file, or choose another name with --save FILE")
}

pub(crate) fn dir_of(file: &Path) -> &Path {
    file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The relative path that leads from `dir` to `path`. Absolute paths stay unchanged.
pub(crate) fn relative_to(dir: &Path, path: &Path) -> Result<PathBuf, Failure> {
    if path.is_absolute() {
        return Ok(path.into());
    }
    // Links must be resolved first, because `..` after a link leads elsewhere than the path
    // suggests.
    let dir = dir.canonicalize().map_err(|error| Failure::file(dir, &error))?;
    let here = Path::new(".").canonicalize().map_err(Failure::internal)?;
    let path = normalize(&here.join(path));
    let dir = normalize(&dir);
    let shared =
        dir.components().zip(path.components()).take_while(|(one, two)| one == two).count();
    let up = dir.components().skip(shared).map(|_| Component::ParentDir);
    let seen: PathBuf = up.chain(path.components().skip(shared)).collect();
    Ok(if seen.as_os_str().is_empty() { ".".into() } else { seen })
}

/// A path of a job file in `dir`, as the user who saved the file gave it. The result is absolute if
/// that path led out of the user's working directory.
pub(crate) fn as_written(path: &Path, dir: &Path, lists: &ListBase) -> Result<PathBuf, Failure> {
    let (ListBase::In(start), true) = (lists, path.is_relative()) else { return Ok(path.into()) };
    let whole = |dir: &Path| dir.canonicalize().map_err(|error| Failure::file(dir, &error));
    let path = normalize(&whole(dir)?.join(path));
    Ok(path.strip_prefix(whole(start)?).unwrap_or(&path).into())
}

pub(crate) fn only_utf8(name: &Path) -> Failure {
    Failure::usage(format!("{}: a job file can only contain names in UTF-8", text::path(name)))
}

/// A path as seen from `dir`.
pub(crate) fn path_text(path: &Path, dir: &Path) -> Result<String, Failure> {
    let seen = relative_to(dir, path)?;
    seen.into_os_string().into_string().map_err(|name| only_utf8(Path::new(&name)))
}

/// Like [`path_text`], for a path that may stand for stdin.
pub(crate) fn file_path_text(path: &Path, dir: &Path) -> Result<String, Failure> {
    if path == Path::new("-") {
        return Err(Failure::usage("a job file cannot store input from stdin")
            .next("write it to a file, and name that file"));
    }
    path_text(path, dir)
}

/// Removes `.` and, where possible, `..` from a path.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if normal.file_name().is_some() => {
                normal.pop();
            }
            other => normal.push(other),
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn keys() -> [String; 6] {
        ["each", "fuel", "param-file", "null", "memory", "verify"].map(str::to_string)
    }

    fn read_text(text: &str) -> Result<Vec<String>, Failure> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("job.toml");
        fs::write(&path, text).unwrap();
        read(&path, &keys()).map(|job_file| job_file.words)
    }

    #[test]
    fn a_job_file_is_read_as_a_command_line() {
        let words = read_text(
            "program = \"p.wasm\"\neach = [\"a\", \"-b\"]\nfuel = 5\nnull = true\nmemory = \"64M\"\n",
        );
        let expected = ["p.wasm", "--each=a", "--each=-b", "--fuel=5", "--memory=64M", "--null"];
        assert_eq!(words.unwrap(), expected);
        assert_eq!(read_text("program = \"p\"\nnull = false\n").unwrap(), ["p"]);
    }

    #[test]
    fn unknown_keys_are_refused_with_a_suggestion() {
        for (text, expected, next) in [
            ("program = \"p\"\nfule = 1\n", "'fule' is not an option", "'fuel'"),
            ("program = \"p\"\nparam_file = \"x\"\n", "'param_file'", "'param-file'"),
            ("program = \"p\"\nzzz = 1\n", "'zzz'", "the options are: program, each"),
            ("fuel = 1\n", "not name a program", "program ="),
        ] {
            let failure = read_text(text).unwrap_err();
            assert!(failure.message.contains(expected), "{failure}");
            assert!(failure.next.as_ref().unwrap().contains(next), "{failure:?}");
        }
        let curly = read_text("# mine\nprogram = \u{201c}p\u{201d}\n").unwrap_err();
        assert!(curly.message.contains("line 2") && curly.next.unwrap().contains("plain quote"));
        for (text, expected) in [
            ("program = 1\n", "must be a quoted string"),
            ("program = \"p\"\nfuel = {}\n", "a value of type table"),
            ("program = \"p\"\n\nfuel =\n", "line 3"),
        ] {
            assert!(read_text(text).unwrap_err().message.contains(expected), "{text}");
        }
    }

    #[test]
    fn an_input_keeps_the_path_that_the_author_of_the_file_gave() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("jobs");
        fs::create_dir(&dir).unwrap();
        let saved_above = ListBase::In(dir.join(".."));
        let written = |path: &str, lists| as_written(Path::new(path), &dir, lists).unwrap();
        assert_eq!(written("../data/a.csv", &saved_above), Path::new("data/a.csv"));
        assert_eq!(written("a.csv", &saved_above), Path::new("jobs/a.csv"));
        assert!(written("../../a.csv", &saved_above).is_absolute());
        let by_hand = ListBase::HereOrIn(dir.clone());
        assert_eq!(written("data/a.csv", &by_hand), Path::new("data/a.csv"));
    }

    fn write_lines(path: &Path, lines: &[(&str, Value)]) -> Result<(), Failure> {
        let lines: Vec<_> =
            lines.iter().map(|(key, value)| (key.to_string(), value.clone())).collect();
        write(path, &lines, &keys(), |older, new| older == new)
    }

    #[test]
    fn another_job_file_is_never_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("job.toml");
        let lines = [("program", Value::from("p \"q\".wasm")), ("fuel", Value::from(5_i64))];
        write_lines(&path, &lines).unwrap();
        write_lines(&path, &lines).unwrap();
        assert_eq!(read(&path, &keys()).unwrap().words, ["p \"q\".wasm", "--fuel=5"]);
        // The same job in other words stays as its author wrote it.
        let theirs = "# mine\nfuel = \"5\"\nprogram = 'p \"q\".wasm'\n";
        fs::write(&path, theirs).unwrap();
        write_lines(&path, &lines).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), theirs);
        let failure = write_lines(&path, &lines[..1]).unwrap_err();
        assert!(failure.message.contains("another job file"));
    }

    #[test]
    fn the_directory_of_lists_is_stored_and_added_to_older_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("job.toml");
        let lines = [("program", Value::from("p")), (DIRECTORY, Value::from("sub"))];
        write_lines(&path, &lines[..1]).unwrap();
        let lists = || read(&path, &keys()).unwrap().lists;
        assert_eq!(lists(), ListBase::HereOrIn(dir.path().into()));
        let older = fs::read_to_string(&path).unwrap() + "# mine";
        fs::write(&path, &older).unwrap();
        write_lines(&path, &lines).unwrap();
        assert!(fs::read_to_string(&path).unwrap().starts_with(&older), "only a line was added");
        assert_eq!(lists(), ListBase::In(dir.path().into()), "there is no such directory");
        fs::create_dir(dir.path().join("sub")).unwrap();
        assert_eq!(lists(), ListBase::In(dir.path().join("sub")));
        assert!(read_text("program = \"p\"\ndirectory = 1\n").is_err());
    }

    #[test]
    fn paths_are_relative_to_the_job_file() {
        let here = Path::new(".").canonicalize().unwrap();
        let seen = |dir: &str, path: &str| {
            relative_to(&here.join(dir), Path::new(path)).unwrap().display().to_string()
        };
        assert_eq!(seen("src", "x/../data/*.csv"), "../data/*.csv");
        assert_eq!(seen("src", "src/a.csv"), "a.csv");
        assert_eq!(seen("", "./a.csv"), "a.csv");
        assert_eq!(seen("src", "src"), ".");
        assert_eq!(seen("src", "/etc/hosts"), "/etc/hosts");
    }
}
