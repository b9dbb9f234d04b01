//! Versions of a name, and the ways to choose one of them.

use crate::{Error, Time, encoding::as_text, printable};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The form of a time, with 0 for every digit.
const TIME_FORM: &str = "0000-00-00T00:00:00Z";
const VERSION_BYTES: usize = 128;

/// What follows the `@` of a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Version {
    /// As semver.org 2.0.0 defines it.
    Semantic(Box<semver::Version>),
    /// When a snapshot was taken, in UTC: `2027-01-31T02:00:00Z`.
    Time(Box<str>),
}

impl Version {
    /// The version of the second in which `time` lies.
    pub fn at(time: Time) -> Self {
        Self::Time(format!("{}Z", &time.to_string()[..TIME_FORM.len() - 1]).into())
    }

    pub fn is_prerelease(&self) -> bool {
        matches!(self, Self::Semantic(version) if !version.pre.is_empty())
    }
}

/// Whether a text is the beginning of a time, with at least its month.
fn begins_time(text: &str) -> bool {
    let fits = |(byte, form): (u8, u8)| byte == form || (form == b'0' && byte.is_ascii_digit());
    ("0000-00".len()..=TIME_FORM.len()).contains(&text.len())
        && text.bytes().zip(TIME_FORM.bytes()).all(fits)
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text.len() == TIME_FORM.len() && begins_time(text) {
            return Ok(Self::Time(text.into()));
        }
        let version = text.parse().ok().filter(|_| text.len() <= VERSION_BYTES);
        version.map(|version| Self::Semantic(Box::new(version))).ok_or_else(|| {
            let shown = printable(text, 80);
            Error::invalid(
                "version",
                format!("'{shown}' does not have three numbers, such as 1.2.0"),
            )
        })
    }
}

as_text!(Version);

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Semantic(version) => version.fmt(f),
            Self::Time(time) => f.write_str(time),
        }
    }
}

/// Which version of a name a reader wants. Among several that match, it is the highest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VersionChoice {
    /// `latest` is 0, and `-1` is the version before it. Pre-releases do not count.
    BeforeLatest(usize),
    Exact(Version),
    /// `^1.2`, `~1.2`, `>=1.2,<2`; `1.2` stands for every `1.2.x`.
    Range(semver::VersionReq),
    /// `2027-01-31`: the snapshots whose time begins with this text.
    During(String),
}

impl VersionChoice {
    pub fn matches(&self, version: &Version) -> bool {
        match (self, version) {
            (Self::BeforeLatest(_), _) => !version.is_prerelease(),
            (Self::Exact(wanted), _) => wanted == version,
            (Self::Range(range), Version::Semantic(version)) => range.matches(version),
            (Self::During(start), Version::Time(time)) => time.starts_with(start.as_str()),
            (Self::Range(_) | Self::During(_), _) => false,
        }
    }
}

impl FromStr for VersionChoice {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text == "latest" {
            return Ok(Self::BeforeLatest(0));
        }
        if let Some(Ok(steps)) = text.strip_prefix('-').map(str::parse) {
            return Ok(Self::BeforeLatest(steps));
        }
        if let Ok(version) = text.parse() {
            return Ok(Self::Exact(version));
        }
        if begins_time(text) {
            return Ok(Self::During(text.into()));
        }
        // Cargo would read a bare 1.2 as ^1.2.
        let is_bare = text.starts_with(|c: char| c.is_ascii_digit());
        let range = format!("{}{text}", if is_bare { "=" } else { "" });
        range.parse().map(Self::Range).map_err(|_| {
            let shown = printable(text, 80);
            let forms = "1.2.0, 1.2, ^1.2, latest, -1 or 2027-01-31";
            Error::invalid("version", format!("'{shown}' is not in one of the forms {forms}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_sort_by_their_numbers() {
        let sorted = ["0.9.0", "1.2.0-rc.1", "1.2.0", "1.10.0", "2026-12-26T02:00:00Z"];
        let versions = sorted.map(|text| text.parse::<Version>().unwrap());
        assert!(versions.is_sorted());
        assert_eq!(versions.map(String::from), sorted);
        assert_eq!(Version::at(Time(86_401_999)).to_string(), "1970-01-02T00:00:01Z");
    }

    #[test]
    fn a_choice_matches_what_people_mean_by_it() {
        let all = ["1.2.0", "1.2.7", "1.3.0", "2.0.0-rc.1", "2026-12-26T02:00:00Z"];
        for (choice, expected) in [
            ("^1.2", &all[..3]),
            ("1.2", &all[..2]),
            ("1.2.0", &all[..1]),
            (">=1.2.5,<1.3", &all[1..2]),
            ("2.0.0-rc.1", &all[3..4]),
            ("2026-12", &all[4..]),
            ("2026-12-25", &[]),
        ] {
            let parsed: VersionChoice = choice.parse().unwrap();
            let found = all.into_iter().filter(|text| parsed.matches(&text.parse().unwrap()));
            assert_eq!(found.collect::<Vec<_>>(), expected, "{choice}");
        }
        assert!(["", "newest", "v1.2"].iter().all(|text| text.parse::<VersionChoice>().is_err()));
    }
}
