//! The paths that a `.dockerignore` keeps out of a box. Its patterns are translated for `globset`.

use crate::{failure::Failure, text, text_file};
use globset::{GlobBuilder, GlobSet, GlobSetBuilder};
use std::{
    path::{Path, PathBuf},
    str::Chars,
};

const FILE_NAME: &str = ".dockerignore";
const FILE_BYTES: u64 = 1 << 20;

pub(super) struct Ignored {
    dir: PathBuf,
    rules: Vec<Rule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Include,
    Skip,
    /// The path is ignored, but an exception may match something below it.
    Search,
}

struct Rule {
    /// Without `!`, and cleaned like a path.
    pattern: String,
    is_exception: bool,
    /// What the pattern matches, and everything below that.
    paths: GlobSet,
    /// The directories on the way to those.
    parents: GlobSet,
}

impl Ignored {
    pub(super) fn read(dir: &Path) -> Result<Self, Failure> {
        let path = dir.join(FILE_NAME);
        let content = if path.exists() {
            text_file::read_without_comments(&path, FILE_BYTES)?
        } else {
            String::new()
        };
        let lines =
            content.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#'));
        let rule = |line| {
            Rule::parse(line).map_err(|reason| {
                Failure::usage(format!("{}: {}: {reason}", text::path(&path), text::escape(line)))
            })
        };
        Ok(Self { dir: dir.into(), rules: lines.map(rule).collect::<Result<_, _>>()? })
    }

    /// The last pattern that matches the path or a directory above it decides.
    pub(super) fn select(&self, path: &Path) -> Selection {
        let Ok(relative) = path.strip_prefix(&self.dir) else { return Selection::Include };
        let relative = relative.to_string_lossy();
        let mut if_ignored = Selection::Skip;
        for rule in self.rules.iter().rev() {
            // For `globset` a `?` is one byte, so a character that only a wildcard can match
            // becomes one.
            let path =
                relative.replace(|it: char| !it.is_ascii() && !rule.pattern.contains(it), "\x1a");
            if rule.paths.is_match(&path) {
                return if rule.is_exception { Selection::Include } else { if_ignored };
            }
            if rule.is_exception && rule.parents.is_match(&path) {
                if_ignored = Selection::Search;
            }
        }
        Selection::Include
    }

    /// Unlike Docker, buildah enters an ignored directory only if an exception spells out its name.
    pub(super) fn buildah_warning(&self) -> Option<String> {
        let rule = self.rules.iter().find(|rule| {
            let dirs = rule.pattern.rsplit_once('/').map_or("", |(dirs, _)| dirs);
            rule.is_exception && dirs.contains(['*', '?', '['])
        })?;
        Some(format!(
            "buildah may not apply !{} of {FILE_NAME} within ignored directories. If files are missing, spell out their directories there.",
            text::escape(&rule.pattern)
        ))
    }
}

impl Rule {
    fn parse(line: &str) -> Result<Self, String> {
        let exception = line.strip_prefix('!');
        let mut names = Vec::new();
        for name in exception.unwrap_or(line).trim().split('/') {
            match name {
                "" | "." => {}
                ".." if names.last().is_some_and(|last| *last != "..") => {
                    names.truncate(names.len() - 1)
                }
                name => names.push(name),
            }
        }
        let pattern = names.join("/");
        let glob = translate(&pattern)?;
        let dirs = glob.match_indices('/').map(|(at, _)| &glob[..at]);
        Ok(Self {
            pattern,
            is_exception: exception.is_some(),
            paths: compile([glob.as_str(), format!("{glob}/**").as_str()])?,
            parents: compile(dirs.filter(|_| exception.is_some()))?,
        })
    }
}

fn compile<'a>(globs: impl IntoIterator<Item = &'a str>) -> Result<GlobSet, String> {
    let mut set = GlobSetBuilder::new();
    for glob in globs {
        let built = GlobBuilder::new(glob).literal_separator(true).backslash_escape(true).build();
        set.add(built.map_err(|error| error.kind().to_string())?);
    }
    set.build().map_err(|error| error.kind().to_string())
}

/// For Docker, braces are plain characters, and `**.log` matches at every depth.
fn translate(pattern: &str) -> Result<String, String> {
    let mut glob = String::new();
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        if next != '/' && glob.rsplit('/').next() == Some("**") {
            glob += "/*";
        }
        match next {
            '\\' => glob.extend(['\\'].into_iter().chain(rest.next())),
            '{' | '}' => glob.extend(['\\', next]),
            '[' => glob += &translate_class(&mut rest)?,
            _ => glob.push(next),
        }
    }
    Ok(glob)
}

/// Reads up to the closing bracket. For Docker only `^` negates, and a backslash escapes.
fn translate_class(rest: &mut Chars<'_>) -> Result<String, String> {
    let negation = if rest.as_str().starts_with('^') { "^" } else { "" };
    let mut rest = rest.skip(negation.len());
    let mut take = || rest.next().ok_or("a [ is not closed");
    // No name has a zero byte. It keeps a `!` from coming first.
    let (mut first, mut members, mut last) = ("\0", String::new(), "");
    loop {
        match take()? {
            ']' => break,
            '\\' => match take()? {
                ']' => first = "]",
                '-' => last = "-",
                member => members.push(member),
            },
            '-' if members.is_empty() => last = "-",
            member => members.push(member),
        }
    }
    if members.is_ascii() {
        return Ok(format!("[{negation}{first}{members}{last}]"));
    }
    if !negation.is_empty() || members.contains('-') {
        return Err("a class with ^ or a range takes only ASCII; list the characters".into());
    }
    let alternatives: String = members.chars().map(|member| format!(",\\{member}")).collect();
    Ok(format!("{{[{first}{last}]{alternatives}}}"))
}

#[cfg(test)]
mod tests {
    use super::{
        Selection::{Include, Search, Skip},
        *,
    };

    #[track_caller]
    fn check(lines: impl AsRef<[u8]>, expected: &[(&str, Selection)]) {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE_NAME), lines).unwrap();
        let ignored = Ignored::read(dir.path()).unwrap();
        for (path, selection) in expected {
            assert_eq!(ignored.select(&dir.path().join(path)), *selection, "{path}");
        }
    }

    #[test]
    fn the_last_pattern_decides() {
        let lines = "\u{feff}# no\r\n*.key\r\n/build/\n! build/app\n**/cache\n**.log";
        check(lines, &["src/a.key", "build/app", "# no"].map(|path| (path, Include)));
        check(lines, &["a.key", "build/junk", "src/cache", "a/b.log"].map(|path| (path, Skip)));
    }

    #[test]
    fn only_directories_in_which_an_exception_can_match_are_searched() {
        check("*\n!**/*.py\nvenv", &[("a/b", Search), ("a/b/c.py", Include), ("venv", Skip)]);
        check("*\n!s*/a/b", &[("src", Search), ("src/a", Search), ("src/c", Skip), ("data", Skip)]);
    }

    #[test]
    fn a_malformed_pattern_is_refused() {
        for line in ["[a", "a\\", "[z-a]", "[^é]"] {
            assert!(Rule::parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn a_comment_may_be_in_latin_1() {
        check(b"# cl\xe9s\n*.key", &[("a.key", Skip), ("a", Include)]);
    }
}
