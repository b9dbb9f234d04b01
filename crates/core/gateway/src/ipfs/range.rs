//! Parses the headers `Range` (RFC 9110, section 14) and `If-Range` (section 13.1.5).

use axum::http::HeaderValue;
use std::ops::Range;

/// The part of a body that a request asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RequestedRange {
    /// The whole body: the request has no range, or one that is not understood, which the standard
    /// says to ignore.
    Whole,
    Bytes(Range<u64>),
    /// The range lies outside the body.
    Unsatisfiable,
}

/// The value of `Range`, if it applies to the content with this ETag. It does not if the client
/// holds a part of other content, because joining the two would give a mixture. This happens if a
/// proxy serves changing content under one name.
pub(crate) fn applicable_range<'a>(
    range: Option<&'a str>,
    if_range: Option<&HeaderValue>,
    etag: &str,
) -> Option<&'a str> {
    // Neither a weak ETag nor a date guarantees that the bytes are the same.
    range.filter(|_| if_range.is_none_or(|tag| tag == etag))
}

/// Parses a `Range` header. Of several ranges, only the first that lies inside the body is used.
pub(crate) fn parse_range(header: Option<&str>, size_bytes: u64) -> RequestedRange {
    let Some(ranges) = header.and_then(|text| text.trim().strip_prefix("bytes=")) else {
        return RequestedRange::Whole;
    };
    let mut parsed = ranges.split(',').map(|range| parse_one(range.trim(), size_bytes));
    parsed
        .find(|range| *range != RequestedRange::Unsatisfiable)
        .unwrap_or(RequestedRange::Unsatisfiable)
}

fn parse_one(range: &str, size_bytes: u64) -> RequestedRange {
    let Some((from, to)) = range.split_once('-') else { return RequestedRange::Whole };
    let number = |text: &str| match text {
        _ if text.bytes().any(|byte| !byte.is_ascii_digit()) => None,
        // A number too large for `u64` lies past the end of any content.
        _ => text.parse().ok().or((!text.is_empty()).then_some(u64::MAX)),
    };
    let range = match (from, to) {
        ("", suffix) => match number(suffix) {
            // The last bytes of empty content are the whole content.
            Some(1..) if size_bytes == 0 => return RequestedRange::Whole,
            Some(length) => size_bytes.saturating_sub(length)..size_bytes,
            None => return RequestedRange::Whole,
        },
        (from, "") => match number(from) {
            Some(from) => from..size_bytes,
            None => return RequestedRange::Whole,
        },
        (from, to) => match (number(from), number(to)) {
            (Some(from), Some(to)) if from <= to => from..to.saturating_add(1).min(size_bytes),
            _ => return RequestedRange::Whole,
        },
    };
    if range.start < range.end {
        RequestedRange::Bytes(range)
    } else {
        RequestedRange::Unsatisfiable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_parsed_as_in_rfc_9110() {
        for (text, expected) in [
            ("bytes=0-0", RequestedRange::Bytes(0..1)),
            ("bytes=2-5", RequestedRange::Bytes(2..6)),
            ("bytes=2-500", RequestedRange::Bytes(2..10)),
            ("bytes=2-", RequestedRange::Bytes(2..10)),
            ("bytes=-3", RequestedRange::Bytes(7..10)),
            ("bytes=-30", RequestedRange::Bytes(0..10)),
            ("bytes= 1-2 , 4-5", RequestedRange::Bytes(1..3)),
            ("bytes=0-99999999999999999999999", RequestedRange::Bytes(0..10)),
            ("bytes=99-, 0-1", RequestedRange::Bytes(0..2)),
            ("bytes=99-, 98-", RequestedRange::Unsatisfiable),
            ("bytes=10-", RequestedRange::Unsatisfiable),
            ("bytes=99999999999999999999999-", RequestedRange::Unsatisfiable),
            ("bytes=10-11", RequestedRange::Unsatisfiable),
            ("bytes=-0", RequestedRange::Unsatisfiable),
            ("bytes=5-2", RequestedRange::Whole),
            ("bytes=", RequestedRange::Whole),
            ("bytes=-", RequestedRange::Whole),
            ("bytes=a-b", RequestedRange::Whole),
            ("bytes=+1-2", RequestedRange::Whole),
            ("lines=1-2", RequestedRange::Whole),
            ("", RequestedRange::Whole),
        ] {
            assert_eq!(parse_range(Some(text), 10), expected, "{text}");
        }
        assert_eq!(parse_range(None, 10), RequestedRange::Whole);
        assert_eq!(parse_range(Some("bytes=0-"), 0), RequestedRange::Unsatisfiable);
        assert_eq!(parse_range(Some("bytes=-0"), 0), RequestedRange::Unsatisfiable);
        assert_eq!(parse_range(Some("bytes=-5"), 0), RequestedRange::Whole);
    }

    #[test]
    fn a_range_applies_only_if_the_client_holds_the_same_content() {
        let asked = |if_range: Option<&'static str>| {
            let if_range = if_range.map(HeaderValue::from_static);
            applicable_range(Some("bytes=5-"), if_range.as_ref(), "\"one\"")
        };
        assert_eq!(asked(None), Some("bytes=5-"));
        assert_eq!(asked(Some("\"one\"")), Some("bytes=5-"));
        for other in ["\"two\"", "W/\"one\"", "Sat, 29 Oct 1994 19:43:31 GMT"] {
            assert_eq!(asked(Some(other)), None, "{other}");
        }
    }
}
