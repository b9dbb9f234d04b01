//! The files that the path of a source selects.

use crate::{
    Error,
    local::{cannot, check_absolute},
};
use disk::if_present;
use glob::{MatchOptions, Pattern};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Endings of files that editors and downloads have not finished.
const TEMPORARY: [&str; 10] = [
    "~",
    ".tmp",
    ".temp",
    ".part",
    ".partial",
    ".swp",
    ".crdownload",
    "___jb_tmp___",
    "___jb_old___",
    "___jb_bak___",
];
const WILDCARDS: [char; 3] = ['*', '?', '['];
const AS_A_SHELL: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

pub(crate) struct Selection {
    pub(super) path: PathBuf,
    /// It counts only while nothing has the path as its literal name.
    pattern: Option<Pattern>,
}

impl Selection {
    pub(crate) fn new(path: &str) -> Result<Self, Error> {
        check_absolute(path)?;
        let path: PathBuf = Path::new(path).components().collect();
        let text = path.to_string_lossy();
        let pattern = text.contains(WILDCARDS).then(|| Pattern::new(&text));
        let pattern = pattern.filter(|pattern| pattern.is_ok() || !path.exists());
        let pattern = pattern.transpose().map_err(|error| {
            Error::Failed(format!("{path:?} is not a pattern: {}. Write `[[]` for `[`.", error.msg))
        })?;
        Ok(Self { path, pattern })
    }

    pub(super) fn contains(&self, file: &Path) -> bool {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let temporary = TEMPORARY.iter().find(|ending| name.ends_with(**ending));
        // Emacs keeps unsaved changes in `#name#`.
        let temporary =
            temporary.or((name.starts_with('#') && name.ends_with('#')).then_some(&"#"));
        let in_directory = file.parent() == Some(&self.path);
        let matches = |pattern: &Pattern| {
            pattern.matches_path_with(file, AS_A_SHELL)
                && temporary.is_none_or(|ending| pattern.as_str().ends_with(ending))
        };
        file == self.path
            || in_directory && !name.starts_with('.') && temporary.is_none()
            || self.pattern.as_ref().is_some_and(matches)
    }

    /// The paths in the order of their names, or `None` if there is no such file or directory.
    pub(super) fn list(&self) -> Result<Option<Vec<PathBuf>>, Error> {
        let metadata = if_present(fs::metadata(&self.path)).map_err(cannot("read", &self.path))?;
        let mut paths = match (metadata, &self.pattern) {
            (Some(metadata), _) if metadata.is_file() => vec![self.path.clone()],
            (Some(metadata), _) if metadata.is_dir() => entries_of(&self.path)?,
            (Some(_), _) => {
                return Err(Error::Failed(format!(
                    "{:?} is neither a file nor a directory. Read a pipe or a device with a program, \
                     such as `cat`.",
                    self.path
                )));
            }
            (None, Some(pattern)) => match matches_of(pattern)? {
                paths if paths.is_empty() => return Ok(None),
                paths => paths,
            },
            (None, None) => return Ok(None),
        };
        paths.retain(|path| self.contains(path));
        paths.sort_unstable_by(|a, b| a.as_os_str().cmp(b.as_os_str()));
        Ok(Some(paths))
    }

    /// Whether the path exists, or the directory in which its pattern begins.
    pub(super) fn exists(&self) -> bool {
        let is_literal = |path: &&Path| !path.to_string_lossy().contains(WILDCARDS);
        self.path.ancestors().skip(1).find(is_literal).is_some_and(Path::is_dir)
            && (self.pattern.is_some() || self.path.exists())
    }

    /// The deepest directory that exists and will contain all files.
    pub(super) fn base(&self) -> &Path {
        self.path.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"))
    }
}

/// The paths in a directory; none if it is missing.
fn entries_of(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = if_present(fs::read_dir(directory)).map_err(cannot("list", directory))?;
    let paths = entries.into_iter().flatten().map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<Result<_, _>>().map_err(cannot("list", directory))
}

fn matches_of(pattern: &Pattern) -> Result<Vec<PathBuf>, Error> {
    let paths = glob::glob(pattern.as_str()).map_err(|error| Error::Failed(error.to_string()))?;
    let mut found = Vec::new();
    for path in paths {
        match path {
            Ok(path) => found.push(path),
            Err(error) if error.error().kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(cannot("list", error.path())(error.error().kind().into())),
        }
    }
    Ok(found)
}
