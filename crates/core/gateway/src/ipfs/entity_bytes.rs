//! Parses the query parameter `entity-bytes=from:to` of a CAR request. Both ends are included,
//! negative numbers count from the end of the file, and `*` is the end of the file.

use super::http_error::HttpError;
use std::{ops::Range, str::FromStr};

/// The range of a file whose blocks a CAR stream must contain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct EntityBytes {
    from: i64,
    /// `None` means the end of the file.
    to: Option<i64>,
}

impl FromStr for EntityBytes {
    type Err = HttpError;
    fn from_str(text: &str) -> Result<Self, HttpError> {
        let wrong =
            || HttpError::bad_request(format!("entity-bytes={text}: expected from:to, like 0:*"));
        let (from, to) = text.split_once(':').ok_or_else(wrong)?;
        let number = |text: &str| text.parse::<i64>().map_err(|_| wrong());
        let to = if to == "*" { None } else { Some(number(to)?) };
        Ok(Self { from: number(from)?, to })
    }
}

impl EntityBytes {
    /// The range within a file of this size; an empty one if no byte is in it.
    ///
    /// # Errors
    /// 400 if the whole range is outside the file.
    pub(super) fn of(self, size_bytes: u64) -> Result<Range<u64>, HttpError> {
        let at = |number: i64| match u64::try_from(number) {
            Ok(number) => i128::from(number),
            Err(_) => i128::from(size_bytes) + i128::from(number),
        };
        let end = i128::from(size_bytes);
        let (from, to) = (at(self.from), self.to.map_or(end, |to| at(to) + 1));
        if from >= end && size_bytes > 0 || to <= 0 && from < to {
            return Err(HttpError::bad_request("entity-bytes lie outside the file"));
        }
        let within = |number: i128| number.clamp(0, end) as u64;
        let (from, to) = (within(from), within(to));
        Ok(if from < to { from..to } else { 0..0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str, size_bytes: u64) -> Result<Range<u64>, HttpError> {
        text.parse::<EntityBytes>()?.of(size_bytes)
    }

    #[test]
    fn both_ends_are_included_and_may_count_from_the_end() {
        for (text, expected) in [
            ("0:*", 0..1026),
            ("0:0", 0..1),
            ("512:1023", 512..1024),
            ("512:-256", 512..771),
            ("-5:*", 1021..1026),
            ("-9999:*", 0..1026),
            ("-9999:-3", 0..1024),
            ("1000:9999", 1000..1026),
            ("499:-1000", 0..0),
            ("5:4", 0..0),
        ] {
            assert_eq!(of(text, 1026), Ok(expected), "{text}");
        }
        assert_eq!(of("0:*", 0), Ok(0..0));
        assert_eq!(of(&format!("{}:{}", i64::MIN, i64::MAX), 7), Ok(0..7));
    }

    #[test]
    fn ranges_outside_the_file_and_malformed_ones_are_refused() {
        for text in ["1026:*", "2000:3000", "-3000:-2000", "", "1", "a:b", "*:1", ":", "1:2:3"] {
            assert!(of(text, 1026).is_err(), "{text}");
        }
    }
}
