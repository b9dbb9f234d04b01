//! Converts the kinds of fields that several services have. An error names the field.

use crate::error::malformed;
use api::ApiError;
use prost_types::Timestamp;
use protocol::Time;
use std::{fmt::Display, str::FromStr};

/// The end of the year 9999, after which clients refuse a timestamp.
const MAX_TIME_MS: u64 = 253_402_300_799_999;

pub(crate) fn parse<T: FromStr<Err: Display>>(field: &str, text: &str) -> Result<T, ApiError> {
    if text.is_empty() {
        return Err(malformed(field, "it is missing or empty"));
    }
    text.parse().map_err(|error| malformed(field, error))
}

pub(crate) fn parse_optional<T: FromStr<Err: Display>>(
    field: &str,
    text: Option<String>,
) -> Result<Option<T>, ApiError> {
    text.map(|text| parse(field, &text)).transpose()
}

pub(crate) fn parse_all<T: FromStr<Err: Display>, C: FromIterator<T>>(
    field: &str,
    texts: &[String],
) -> Result<C, ApiError> {
    texts.iter().map(|text| parse(field, text)).collect()
}

/// The value of an enum. The generated getters would take an unknown number for the default.
pub(crate) fn known<E: TryFrom<i32>>(field: &str, number: i32) -> Result<E, ApiError> {
    E::try_from(number).map_err(|_| {
        malformed(field, format!("this node does not know the value {number}"))
            .next("if your program is newer than the node, update the node")
    })
}

pub(crate) fn texts(items: &[impl ToString]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}

pub(crate) fn timestamp(time: Time) -> Timestamp {
    let ms = time.0.min(MAX_TIME_MS);
    Timestamp { seconds: (ms / 1_000) as i64, nanos: (ms % 1_000 * 1_000_000) as i32 }
}

pub(crate) fn time(field: &str, timestamp: Timestamp) -> Result<Time, ApiError> {
    match (u64::try_from(timestamp.seconds), u64::try_from(timestamp.nanos)) {
        (Ok(seconds), Ok(nanos @ ..1_000_000_000)) if seconds <= MAX_TIME_MS / 1_000 => {
            Ok(Time(seconds * 1_000 + nanos / 1_000_000))
        }
        _ => Err(malformed(field, "it must be a time between the years 1970 and 9999")),
    }
}
