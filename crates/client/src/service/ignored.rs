//! The paths that a `.dockerignore` keeps out of a box.

use crate::{failure::Failure, text, text_file};
use glob::{MatchOptions, Pattern};
use std::path::{Path, PathBuf};

const FILE_NAME: &str = ".dockerignore";
const FILE_BYTES: u64 = 1 << 20;

pub(super) struct Ignored {
    dir: PathBuf,
    /// Each with whether it keeps out, or lets in again.
    patterns: Vec<(Pattern, bool)>,
}

impl Ignored {
    pub(super) fn read(dir: &Path) -> Result<Self, Failure> {
        let path = dir.join(FILE_NAME);
        let content =
            if path.exists() { text_file::read(&path, FILE_BYTES)? } else { String::new() };
        let mut patterns = Vec::new();
        for line in
            content.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#'))
        {
            let plain = line.trim_start_matches('!').trim_start_matches("./").trim_matches('/');
            let pattern = Pattern::new(&plain.replace("**.", "**/*.")).map_err(|error| {
                Failure::usage(format!(
                    "{}: {}: {}",
                    text::path(&path),
                    text::escape(line),
                    error.msg
                ))
            })?;
            patterns.push((pattern, !line.starts_with('!')));
        }
        Ok(Self { dir: dir.into(), patterns })
    }

    /// The last pattern that fits the path or a directory above it decides.
    pub(super) fn has(&self, path: &Path) -> bool {
        let Ok(relative) = path.strip_prefix(&self.dir) else { return false };
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let decides = |(pattern, keeps_out): &&(Pattern, bool)| {
            let is_on_the_way = !keeps_out && Path::new(pattern.as_str()).starts_with(relative);
            is_on_the_way || relative.ancestors().any(|it| pattern.matches_path_with(it, options))
        };
        self.patterns.iter().rfind(decides).is_some_and(|(_, keeps_out)| *keeps_out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_pattern_decides() {
        let dir = tempfile::tempdir().unwrap();
        let lines = "\u{feff}# no\r\n*.key\r\n/build/\n!build/app\n**/cache\n";
        std::fs::write(dir.path().join(FILE_NAME), lines).unwrap();
        let ignored = Ignored::read(dir.path()).unwrap();
        let all = ["a.key", "src/a.key", "build", "build/app", "build/junk", "src/cache", "# no"];
        let kept: Vec<_> =
            all.into_iter().filter(|it| !ignored.has(&dir.path().join(it))).collect();
        assert_eq!(kept, ["src/a.key", "build", "build/app", "# no"]);
    }
}
