//! What the name of a file says about its rotation and compression.

use std::{cmp::Reverse, path::Path};

const UNSUPPORTED: [&str; 6] = ["xz", "bz2", "zst", "lz4", "zip", "Z"];
const BACKUPS: [&str; 4] = ["~", ".bak", ".old", ".orig"];
const SEPARATORS: [char; 3] = ['.', '-', '_'];
/// A date has at least a year and a month.
const DATE_DIGITS: usize = 6;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Compression {
    None,
    Gzip,
    Unsupported,
}

impl Compression {
    pub(super) fn of(path: &Path) -> Self {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("gz") => Self::Gzip,
            Some(extension) if UNSUPPORTED.contains(&extension) => Self::Unsupported,
            _ => Self::None,
        }
    }
}

/// Sorts the files of one log, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Age {
    /// A backup, a deleted file, or one with an unrelated name.
    Unknown,
    Numbered(Reverse<u16>),
    Dated(Vec<u64>),
    Current,
}

impl Age {
    pub(super) fn is_rotated(&self) -> bool {
        matches!(self, Self::Numbered(_) | Self::Dated(_))
    }

    /// Whether the name has the form `YYYYMMDD-HHMMSS`. Other dates may not sort by time.
    pub(super) fn is_timestamp(&self) -> bool {
        matches!(self, Self::Dated(parts) if matches!(parts[..], [19_700_101..=29_991_231, 0..=235_959]))
    }

    /// The age of the file at `place` among the files of `log`.
    pub(super) fn of(place: &Path, log: &Path) -> Self {
        if place.to_string_lossy() == log.to_string_lossy() {
            return Self::Current;
        }
        let origin = origins(place).into_iter().find(|(name, _)| log.ends_with(name));
        origin.map_or(Self::Unknown, |(_, age)| age)
    }

    fn parse(suffix: &str) -> Option<Self> {
        if let Some(text) = suffix.strip_prefix('.')
            && let Ok(number) = text.parse::<u16>()
            && number.to_string() == text
        {
            return Some(Self::Numbered(Reverse(number)));
        }
        let parts = suffix[1..].split(['.', '-', '_', ':', 'T']);
        let numbers = parts.map(|part| part.parse().ok()).collect::<Option<Vec<u64>>>()?;
        let digits = suffix.bytes().filter(u8::is_ascii_digit).count();
        (digits >= DATE_DIGITS).then_some(Self::Dated(numbers))
    }
}

/// The names of the logs that a file may come from, the likeliest first. `app.log.2.gz`,
/// `app.log-20260131`, `app.2.log` and `app.log~` all give `app.log`.
pub(super) fn origins(path: &Path) -> Vec<(String, Age)> {
    let is_compressed = Compression::of(path) != Compression::None;
    let name = if is_compressed { path.file_stem() } else { path.file_name() };
    let name = name.unwrap_or_default().to_string_lossy();
    let mut found = Vec::new();
    let before_extension = name.rfind('.').map(|dot| name.split_at(dot));
    for (stem, extension) in [(&*name, "")].into_iter().chain(before_extension) {
        for (at, _) in stem.match_indices(SEPARATORS).filter(|(at, _)| *at > 0) {
            let (start, suffix) = stem.split_at(at);
            found.extend(Age::parse(suffix).map(|age| (format!("{start}{extension}"), age)));
        }
    }
    let original = BACKUPS.iter().find_map(|ending| name.strip_suffix(ending));
    let original = original.or(is_compressed.then_some(&*name)).filter(|name| !name.is_empty());
    found.extend(original.map(|name| (name.to_string(), Age::Unknown)));
    found
}
