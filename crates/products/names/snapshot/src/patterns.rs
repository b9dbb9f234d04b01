//! The patterns of `--only`, which choose paths within a snapshot.

use client::{Failure, text};
use glob::{MatchOptions, Pattern};
use std::cell::Cell;

/// A pattern with a slash matches from the top, any other one a name at any depth,
/// and one that ends in a slash only directories.
pub(crate) struct Patterns(Vec<Rule>);

struct Rule {
    text: String,
    literal: String,
    pattern: Pattern,
    from_top: bool,
    only_directories: bool,
    has_matched: Cell<bool>,
}

impl Patterns {
    pub(crate) fn new(texts: &[String]) -> Result<Self, Failure> {
        texts.iter().map(|text| Rule::new(text)).collect::<Result<_, _>>().map(Self)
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
            // A name with brackets also matches literally.
            (is_directory || !rule.only_directories)
                && (rule.literal == text || rule.pattern.matches_with(text, options))
        };
        !path.is_empty()
            && self.0.iter().filter(matches).map(|rule| rule.has_matched.set(true)).count() > 0
    }

    /// The patterns that no path has matched.
    pub(crate) fn unused(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|rule| !rule.has_matched.get()).map(|rule| &*rule.text)
    }
}

impl Rule {
    fn new(text: &str) -> Result<Self, Failure> {
        let trimmed = text.trim_end_matches('/');
        let relative = trimmed.strip_prefix("./").unwrap_or(trimmed).trim_start_matches('/');
        let pattern = Pattern::new(&relative.replace("[^", "[!")).map_err(|error| {
            Failure::usage(format!("the pattern {} is invalid: {}", text::escape(text), error.msg))
        })?;
        let from_top = trimmed.contains('/');
        let only_directories = text.ends_with('/');
        Ok(Self {
            text: text.into(),
            literal: relative.into(),
            pattern,
            from_top,
            only_directories,
            has_matched: Cell::new(false),
        })
    }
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
            ("[^b].log", &paths[..3]),
            ("a.log/", &[]),
        ] {
            let patterns = Patterns::new(&[pattern.into()]).unwrap();
            let found = paths.into_iter().filter(|path| patterns.matches(path.as_bytes(), false));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{pattern}");
        }
    }
}
