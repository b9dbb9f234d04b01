//! Patterns that choose paths within a snapshot.

use client::{Failure, text};
use glob::{MatchOptions, Pattern};
use std::{cell::Cell, path::Path};

/// As in `.gitignore`: a pattern with a slash matches from the top, any other one a name at any depth,
/// and one that ends in a slash only directories.
pub(crate) struct Patterns(Vec<Rule>);

struct Rule {
    text: String,
    pattern: Pattern,
    from_top: bool,
    only_directories: bool,
    has_matched: Cell<bool>,
}

impl Patterns {
    pub(crate) fn new(texts: &[String]) -> Result<Self, Failure> {
        texts.iter().map(|text| Rule::new(text, text)).collect::<Result<_, _>>().map(Self)
    }

    /// Also understands patterns that lead into `top` as paths of a shell in `working_dir` do.
    pub(crate) fn below(texts: &[String], top: &Path, working_dir: &Path) -> Result<Self, Failure> {
        let rule = |text: &String| {
            Rule::new(text, from_top(text, top, working_dir).as_ref().unwrap_or(text))
        };
        texts.iter().map(rule).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, path: &[u8], is_directory: bool) -> bool {
        let path = String::from_utf8_lossy(path);
        let name = path.rsplit('/').next().unwrap_or_default();
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let matches = |rule: &&Rule| {
            let text = if rule.from_top { &path } else { name };
            // A name with brackets is also meant as it stands.
            (is_directory || !rule.only_directories)
                && (rule.pattern.as_str() == text || rule.pattern.matches_with(text, options))
        };
        !path.is_empty()
            && self.0.iter().filter(matches).map(|rule| rule.has_matched.set(true)).count() > 0
    }

    /// The patterns with a slash that no path has matched. They are easy to get wrong.
    pub(crate) fn unused(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(|rule| rule.from_top && !rule.has_matched.get())
            .map(|rule| &*rule.text)
    }
}

impl Rule {
    fn new(text: &str, meant: &str) -> Result<Self, Failure> {
        let trimmed = meant.trim_end_matches('/');
        let relative = trimmed.strip_prefix("./").unwrap_or(trimmed).trim_start_matches('/');
        let pattern = Pattern::new(relative).map_err(|error| {
            Failure::usage(format!("the pattern {} is invalid: {}", text::escape(text), error.msg))
        })?;
        let from_top = trimmed.contains('/');
        let only_directories = meant.ends_with('/');
        Ok(Self {
            text: text.into(),
            pattern,
            from_top,
            only_directories,
            has_matched: Cell::new(false),
        })
    }
}

/// A pattern as seen from `top`, if its directory is not below `top` as it is written, but the shell
/// would find it there.
fn from_top(text: &str, top: &Path, working_dir: &Path) -> Option<String> {
    let literal = text.trim_end_matches('/').split(['*', '?', '[']).next()?;
    let (directory, rest) = text.split_at(literal.rfind('/')?);
    if top.join(directory.trim_start_matches('/')).is_dir() {
        return None;
    }
    let real = working_dir.join(directory).canonicalize().ok()?;
    Some(format!("/{}{rest}", Pattern::escape(real.strip_prefix(top).ok()?.to_str()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pattern_with_a_slash_is_bound_to_the_top() {
        let paths = ["a.log", "src/a.log", "src/deep/a.log", "x[1]"];
        for (pattern, expected) in [
            ("*.log", &paths[..3]),
            ("/a.log", &paths[..1]),
            ("./src/*.log", &paths[1..2]),
            ("src/**/*.log", &paths[1..3]),
            ("x[1]", &paths[3..]),
            ("a.log/", &[]),
        ] {
            let patterns = Patterns::new(&[pattern.into()]).unwrap();
            let found = paths.into_iter().filter(|path| patterns.matches(path.as_bytes(), false));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{pattern}");
        }
    }
}
