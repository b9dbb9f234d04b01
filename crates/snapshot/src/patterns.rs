//! Patterns that choose paths within a snapshot.

use client::{Failure, text};
use glob::{MatchOptions, Pattern};

/// As in `.gitignore`: a pattern with a slash matches from the top, any other one a name at any depth.
pub(crate) struct Patterns(Vec<(Pattern, bool)>);

impl Patterns {
    pub(crate) fn new(texts: &[String]) -> Result<Self, Failure> {
        let parse = |text: &String| {
            let trimmed = text.trim_end_matches('/');
            let relative = trimmed.strip_prefix("./").unwrap_or(trimmed).trim_start_matches('/');
            let pattern = Pattern::new(relative).map_err(|error| {
                Failure::usage(format!(
                    "the pattern {} is invalid: {}",
                    text::escape(text),
                    error.msg
                ))
            })?;
            Ok((pattern, trimmed.contains('/')))
        };
        texts.iter().map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, path: &[u8]) -> bool {
        let path = String::from_utf8_lossy(path);
        let name = path.rsplit('/').next().unwrap_or_default();
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let matches = |(pattern, from_top): &(Pattern, bool)| {
            let text = if *from_top { &path } else { name };
            // A name with brackets is also meant as it stands.
            pattern.as_str() == text || pattern.matches_with(text, options)
        };
        !path.is_empty() && self.0.iter().any(matches)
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
        ] {
            let patterns = Patterns::new(&[pattern.into()]).unwrap();
            let found = paths.into_iter().filter(|path| patterns.matches(path.as_bytes()));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{pattern}");
        }
    }
}
