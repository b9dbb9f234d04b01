//! The patterns of `--exclude`, which work as the lines of a `.gitignore` do.

use crate::Problem;
use client::{Failure, text};
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use std::{ffi::OsStr, os::unix::ffi::OsStrExt, path::Path};

pub(crate) struct Exclude {
    all: Gitignore,
    /// The patterns with a slash, a `!`, a line ending or a byte order mark that no path has matched yet.
    /// They are easy to get wrong.
    unused: Vec<(String, Gitignore)>,
}

impl Exclude {
    /// Also understands patterns that lead into `top` as paths of a shell in `working_dir` do.
    pub(crate) fn new(texts: &[String], top: &Path, working_dir: &Path) -> Result<Self, Failure> {
        let (mut all, mut unused) = (Vec::new(), Vec::new());
        for text in texts {
            let (sign, pattern) = text.split_at(usize::from(text.starts_with('!')));
            let (directory, rest) = from_top(pattern, top, working_dir).unwrap_or_else(|| {
                (String::new(), if pattern.starts_with("./") { &pattern[1..] } else { pattern })
            });
            let mut lines = vec![format!("{sign}{directory}{}", as_line(rest))];
            // A name with brackets or backslashes also matches literally.
            if rest.contains(['[', '\\']) {
                lines.push(format!("{sign}{directory}{}", escape(rest)));
            }
            let matcher = compile(&lines).map_err(|error| {
                let message = format!("the pattern {text} is invalid: {error}");
                Failure::usage(text::escape(&message).into_owned())
            })?;
            if !sign.is_empty()
                || pattern.trim_end_matches('/').contains(['/', '\r', '\n', '\u{feff}'])
            {
                unused.push((text.clone(), matcher));
            }
            all.append(&mut lines);
        }
        let all = compile(&all).map_err(|error| Failure::usage(format!("--exclude: {error}")))?;
        Ok(Self { all, unused })
    }

    pub(crate) fn check(texts: &[String]) -> Result<(), Failure> {
        Self::new(texts, Path::new("/"), Path::new("/")).map(drop)
    }

    pub(crate) fn matches(&mut self, path: &[u8], is_directory: bool) -> bool {
        let path = Path::new(OsStr::from_bytes(path));
        let found = self.all.matched(path, is_directory);
        if !found.is_none() {
            self.unused.retain(|(_, matcher)| matcher.matched(path, is_directory).is_none());
        }
        found.is_ignore()
    }

    pub(crate) fn notes(&self) -> impl Iterator<Item = Problem> {
        self.unused.iter().map(|(text, _)| {
            let limit = if text.starts_with('!') { " outside of excluded directories" } else { "" };
            Problem::new(text.as_bytes(), format!("--exclude matches no path{limit}"))
        })
    }
}

fn compile(lines: &[String]) -> Result<Gitignore, ignore::Error> {
    let mut builder = GitignoreBuilder::new(".");
    builder.allow_unclosed_class(false);
    for line in lines {
        builder.add_line(None, line)?;
    }
    builder.build()
}

/// An argument is never a comment and keeps its spaces. Braces are plain characters to git, but not to
/// the library.
fn as_line(pattern: &str) -> String {
    let mut line = String::new();
    let mut chars = pattern.chars().peekable();
    while let Some(next) = chars.next() {
        match next {
            '#' | ' ' | '{' | '}' => line.extend(['\\', next]),
            '\\' => line.extend([next, chars.next().unwrap_or(next)]),
            '/' if line.ends_with('/') => {}
            '[' => {
                line.push(next);
                line.extend(chars.next_if(|it| matches!(it, '!' | '^')));
                line.extend(chars.next());
                line.extend(std::iter::from_fn(|| chars.next_if(|it| *it != ']')));
            }
            _ => line.push(next),
        }
    }
    line
}

/// A pattern that matches only this text.
fn escape(text: &str) -> String {
    let escaped = |it| "\\*?[]{}#! ".contains(it).then_some('\\').into_iter().chain([it]);
    text.chars().flat_map(escaped).collect()
}

/// Splits a pattern into its directory as seen from `top` and the rest, if that directory is not below
/// `top` as it is written, but the shell would find it there.
fn from_top<'t>(text: &'t str, top: &Path, working_dir: &Path) -> Option<(String, &'t str)> {
    let literal = text.trim_end_matches('/').split(['*', '?', '[']).next()?;
    let (directory, rest) = text.split_at(literal.rfind('/')?);
    if top.join(directory.trim_start_matches('/')).is_dir() {
        return None;
    }
    let real = working_dir.join(directory).canonicalize().ok()?;
    Some((escape(real.strip_prefix(top).ok()?.to_str()?), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_pattern_with_a_line_ending_or_byte_order_mark_gets_a_note() {
        let top = Path::new("/");
        for (pattern, notes) in [(".env", 0), (".env\r", 1), ("\u{feff}.env", 1), (".env\nb", 1)] {
            let exclude = Exclude::new(&[pattern.into()], top, top).unwrap();
            assert_eq!(exclude.notes().count(), notes, "{pattern:?}");
        }
    }

    #[test]
    fn an_argument_is_also_a_name_as_it_stands() {
        let paths = ["#a#", "x[1]", "x1", "end ", "end", r"a\x2db", "src/a"];
        for (pattern, expected) in [
            ("#*#", &paths[..1]),
            ("x[1]", &paths[1..3]),
            ("end ", &paths[3..4]),
            (r"a\x2db", &paths[5..6]),
            ("./src/a", &paths[6..]),
        ] {
            let top = Path::new("/");
            let mut exclude = Exclude::new(&[pattern.into()], top, top).unwrap();
            let found = paths.into_iter().filter(|path| exclude.matches(path.as_bytes(), false));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{pattern}");
        }
        assert!(Exclude::check(&["a[".into()]).is_err());
    }
}
