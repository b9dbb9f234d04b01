//! Reads lists of paths: one in each line, or separated by zero bytes as `find -print0` writes
//! them.

use crate::{failure::Failure, text, text_file};
use std::{
    ffi::OsStr,
    fs::{self, Metadata},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
};

/// Where relative paths in a list start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ListBase {
    #[default]
    Here,
    /// In this directory, which the job file names.
    In(PathBuf),
    /// In the working directory, or else in the directory of the job file. Job files of version
    /// 0.1.0 name no directory.
    HereOrIn(PathBuf),
}

/// The paths in a list. Empty lines are ignored. `name` is the list's name for messages.
pub(super) fn paths(
    name: &str,
    bytes: Vec<u8>,
    null: bool,
    base: &ListBase,
) -> Result<Vec<PathBuf>, Failure> {
    let wrong = |reason: String| Failure::usage(format!("{name}: {reason}"));
    let bytes = match null {
        true => bytes,
        false => text_file::without_byte_order_mark(bytes)
            .map_err(|reason| wrong(reason).next(text_file::SAVE_AS))?,
    };
    let end = if null { 0 } else { b'\n' };
    let mut paths = Vec::new();
    for (at, entry) in bytes.split(|byte| *byte == end).enumerate() {
        let entry = if null { entry } else { entry.strip_suffix(b"\r").unwrap_or(entry) };
        if entry.is_empty() || (!null && entry.trim_ascii().is_empty()) {
            continue;
        }
        let found = if null { base.find(entry) } else { find_line(entry, base) };
        paths.push(found.map_err(|failure| Failure {
            message: format!("{name}:{}: {}", at + 1, failure.message),
            ..failure
        })?);
    }
    if paths.is_empty() {
        return Err(Failure::usage(format!("{name} lists no file")));
    }
    Ok(paths)
}

/// Finds the file that a line names: first exactly as written, then without the surrounding spaces
/// or quotes that other programs add.
fn find_line(line: &[u8], base: &ListBase) -> Result<PathBuf, Failure> {
    if line.contains(&0) {
        return Err(Failure::usage("the list has zero bytes in it").next(
            "if 'find -print0' wrote it, add --null; if it is UTF-16 text, save it as UTF-8",
        ));
    }
    let trimmed = line.trim_ascii();
    let quoted = trimmed.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\""));
    let others = [Some(trimmed), quoted].into_iter().flatten().filter(|other| *other != line);
    let found = base.find(line);
    match others.filter(|_| found.is_err()).find_map(|other| base.find(other).ok()) {
        Some(path) => Ok(path),
        None if std::str::from_utf8(line).is_ok() => found,
        None => found.map_err(|failure| failure.next(text_file::SAVE_AS)),
    }
}

impl ListBase {
    /// The directory in which a script's relative paths begin. Empty for the working directory.
    pub fn start(&self) -> &Path {
        match self {
            Self::Here => Path::new(""),
            Self::HereOrIn(_) if Path::new(protocol::linux::Lock::FILE_NAME).exists() => {
                Path::new("")
            }
            Self::In(dir) | Self::HereOrIn(dir) => dir,
        }
    }

    /// Finds the file with this name.
    fn find(&self, name: &[u8]) -> Result<PathBuf, Failure> {
        let path = PathBuf::from(OsStr::from_bytes(name));
        let (first, second) = match self {
            Self::Here => (path, None),
            Self::In(dir) => (dir.join(path), None),
            Self::HereOrIn(dir) => (path.clone(), Some(dir.join(path))),
        };
        match (file_metadata(&first), second.map(|path| (file_metadata(&path), path))) {
            (Ok(one), Some((Ok(two), path)))
                if (one.dev(), one.ino()) != (two.dev(), two.ino()) =>
            {
                let whole = std::path::absolute(&first).unwrap_or(first);
                Err(ambiguous_path(&whole, &path).next(
                    "name the directory of the paths in the job file; directory = \".\" is that of \
                     the job file",
                ))
            }
            (Err(_), Some((Ok(_), path))) => Ok(path),
            (Ok(_), _) => Ok(first),
            (Err(failure), _) => Err(failure),
        }
    }
}

pub(super) fn ambiguous_path(one: &Path, other: &Path) -> Failure {
    let one = text::path(one);
    let other = text::path(other);
    Failure::usage(format!("the path can mean two different files: {one} and {other}"))
}

fn file_metadata(path: &Path) -> Result<Metadata, Failure> {
    fs::metadata(path).map_err(|error| Failure::file(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::files::tests::dir_with;

    fn read(bytes: &[u8], base: &ListBase) -> Result<Vec<PathBuf>, Failure> {
        paths("list.txt", bytes.to_vec(), false, base)
    }

    #[test]
    fn lists_from_other_programs_are_read() {
        let dir = dir_with(&["d/a.csv", "d/b c.csv", "d/ e.csv ", "f,g.csv"]);
        let base = ListBase::In(dir.path().into());
        let utf_16: Vec<u8> =
            "\u{feff}d/a.csv\r\nd/b c.csv\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            &b"d/a.csv\nd/b c.csv\n"[..],
            b"\xef\xbb\xbfd/a.csv\r\nd/b c.csv",
            b"d/a.csv \nd/b c.csv\t\n  \n\n",
            b"\"d/a.csv\"\n\"d/b c.csv\"\n",
            b"d/a.csv\rd/b c.csv\r",
            &utf_16,
        ] {
            let expected = [dir.path().join("d/a.csv"), dir.path().join("d/b c.csv")];
            assert_eq!(read(bytes, &base).unwrap(), expected, "{}", bytes.escape_ascii());
        }
        let spaces = read(b"d/ e.csv \n", &base).unwrap();
        assert_eq!(spaces, [dir.path().join("d/ e.csv ")], "as it is called, if it is there");
    }

    #[test]
    fn a_line_without_a_file_is_shown_exactly() {
        let dir = dir_with(&["caf\u{e9}.csv"]);
        let base = ListBase::In(dir.path().into());
        for (bytes, expected) in [
            (&b"gone.csv \n"[..], "list.txt:1: \""),
            ("cafe\u{301}.csv\n".as_bytes(), "a file with the same name exists"),
            (b"a\0b\0", "list.txt:1: the list has zero bytes"),
            (b"PK\x03\x04", "list.txt: this is a workbook"),
            (b" \n", "lists no file"),
        ] {
            let failure = read(bytes, &base).unwrap_err();
            assert!(failure.message.contains(expected), "{failure}");
        }
        let code_page = read(b"caf\xe9.csv\n", &base).unwrap_err();
        assert!(code_page.message.contains("caf\\xe9.csv"), "{code_page}");
        assert_eq!(code_page.next.as_deref(), Some(text_file::SAVE_AS));
    }

    #[test]
    fn without_a_directory_paths_start_here_or_beside_the_job_file() {
        let here = tempfile::tempdir_in(".").unwrap();
        let name = here.path().file_name().unwrap().to_str().unwrap();
        fs::write(here.path().join("a.csv"), "here").unwrap();
        let line = format!("{name}/a.csv\n").into_bytes();
        let beside = dir_with(&["b.csv"]);
        let base = ListBase::HereOrIn(beside.path().into());
        let first = PathBuf::from(name).join("a.csv");
        assert_eq!(read(&line, &base).unwrap(), std::slice::from_ref(&first));
        assert_eq!(read(b"b.csv\n", &base).unwrap(), [beside.path().join("b.csv")]);
        // Two paths to the same file do not conflict.
        std::os::unix::fs::symlink(here.path().canonicalize().unwrap(), beside.path().join(name))
            .unwrap();
        assert_eq!(read(&line, &base).unwrap(), [first]);
        fs::remove_file(beside.path().join(name)).unwrap();
        fs::create_dir(beside.path().join(name)).unwrap();
        fs::write(beside.path().join(name).join("a.csv"), "there").unwrap();
        let failure = read(&line, &base).unwrap_err();
        for dir in [here.path().canonicalize().unwrap(), beside.path().join(name)] {
            assert!(failure.message.contains(dir.to_str().unwrap()), "{failure}");
        }
        assert!(failure.next.unwrap().contains("directory = "));
    }
}
