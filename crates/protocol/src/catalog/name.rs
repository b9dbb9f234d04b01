//! Names in the catalog of one owner.

use crate::{Error, is_printable, limits, printable};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// A name without its owner and version, such as `weather/2013`. Names that begin with a dot are
/// for the records that nodes write for themselves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Name(Box<str>);

impl Name {
    /// The first text that begins with `prefix`, for searches. It need not be a valid name.
    pub fn lower_bound(prefix: &str) -> Self {
        Self(prefix.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// `a`, `a/b` and `a/b/c` for the name `a/b/c`.
    pub(crate) fn with_parents(&self) -> impl Iterator<Item = Self> {
        let ends = self.0.match_indices('/').map(|(at, _)| at).chain([self.0.len()]);
        ends.map(|end| Self(self.0[..end].into()))
    }

    pub fn is_reserved(&self) -> bool {
        self.0.starts_with('.')
    }
}

/// Whether `name` is `parent`, or begins with it and a slash.
pub fn is_below(name: &str, parent: &str) -> bool {
    name.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl TryFrom<String> for Name {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        let reason = if text.len() > limits::NAME_BYTES {
            format!("has more than {} bytes", limits::NAME_BYTES)
        } else if text.split('/').any(|part| matches!(part, "" | "." | "..")) {
            "has an empty part, or one of dots".into()
        } else if text.starts_with('-') {
            "begins with a dash".into()
        } else if text.contains(|c: char| c == '@' || c.is_whitespace() || !is_printable(c)) {
            "has a space, an @ or a control character".into()
        } else {
            return Ok(Self(text.into()));
        };
        let shown = printable(&text, 80);
        Err(Error::invalid("name", format!("'{shown}' {reason}; write it as weather/2013")))
    }
}

impl FromStr for Name {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.to_string().try_into()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_one_spelling_and_is_safe_to_print() {
        for text in ["a", "weather/2013", "image-ubuntu-20.04", "größe/年", ".keys/ci"] {
            assert_eq!(text.parse::<Name>().unwrap().as_str(), text);
        }
        let long = "a".repeat(256);
        for text in ["", "/a", "a/", "a//b", "a/../b", "a b", "a@1", "-a", "a\u{1b}[0m", &long] {
            assert!(text.parse::<Name>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn only_whole_parts_make_a_parent() {
        assert!(is_below("a/b", "a") && is_below("a", "a"));
        assert!(!is_below("ab", "a") && !is_below("a", "a/b"));
    }
}
