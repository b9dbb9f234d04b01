//! Terms: the values of an entry by which queries find it.

use crate::{Refusal, record::unreadable};
use protocol::{catalog::Entry, limits};
use serde_json::{Map, Value as Json};

/// Numbers are compared with this many decimal places.
const PLACES: i32 = 12;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    pub(crate) field: Field,
    pub(crate) value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field {
    Type,
    Tag,
    /// A path into the metadata, with dots between its names.
    Metadata(Box<str>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value {
    /// In units of the last of [`PLACES`].
    Number(i128),
    Text(Box<str>),
}

impl Term {
    pub(crate) fn text(field: Field, text: &str) -> Self {
        Self { field, value: Value::Text(text.into()) }
    }

    pub(crate) fn text_bytes(&self) -> usize {
        let path = if let Field::Metadata(path) = &self.field { path.len() } else { 0 };
        path + if let Value::Text(text) = &self.value { text.len() } else { 0 }
    }

    /// The type, the tags, and every value in the metadata.
    pub(crate) fn all_of(entry: &Entry) -> Result<Vec<Self>, Refusal> {
        entry.check_tags().map_err(unreadable)?;
        let mut terms: Vec<_> = entry.tags.iter().map(|tag| Self::text(Field::Tag, tag)).collect();
        if !entry.metadata.is_empty() {
            let fields: Map<String, Json> =
                serde_json::from_str(&entry.metadata).map_err(unreadable)?;
            fields.iter().try_for_each(|(name, value)| add_values(name, value, &mut terms))?;
        }
        if terms.len() > limits::ENTRY_VALUES {
            return Err(Refusal::TooManyValues);
        }
        terms.push(Self::text(Field::Type, entry.entry_type.as_str()));
        terms.sort();
        terms.dedup();
        Ok(terms)
    }
}

/// The JSON parser has bounded the depth.
fn add_values(path: &str, json: &Json, terms: &mut Vec<Term>) -> Result<(), Refusal> {
    // Every term has a copy of its path.
    if path.len() > limits::NAME_BYTES {
        return Err(unreadable(format!(
            "a field's name has more than {} bytes",
            limits::NAME_BYTES
        )));
    }
    let value = match json {
        Json::Object(fields) => {
            let add = |(name, value)| add_values(&format!("{path}.{name}"), value, terms);
            return fields.iter().try_for_each(add);
        }
        Json::Array(items) => return items.iter().try_for_each(|it| add_values(path, it, terms)),
        Json::String(text) => Value::Text(text.as_str().into()),
        Json::Null | Json::Bool(_) | Json::Number(_) => {
            let text = json.to_string();
            fixed_point(&text).map_or_else(|| Value::Text(text.into()), Value::Number)
        }
    };
    terms.push(Term { field: Field::Metadata(path.into()), value });
    Ok(())
}

/// Reads a decimal number such as `-1.5` or `2e-3`. One that is too large becomes the largest.
pub(crate) fn fixed_point(text: &str) -> Option<i128> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let append = |number: i128, digit: char| {
        Some(number.saturating_mul(10).saturating_add(digit.to_digit(10)?.into()))
    };
    let number = whole.chars().chain(fraction.chars()).try_fold(0, append)?;
    let shift = PLACES + i32::from(exponent.parse::<i16>().ok()?)
        - i32::from(i16::try_from(fraction.len()).ok()?);
    let factor = 10_i128.saturating_pow(shift.unsigned_abs());
    Some(sign * if shift < 0 { number / factor } else { number.saturating_mul(factor) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_numbers_keep_their_order() {
        let sorted =
            ["-1e300", "-2", "-0.5", "0", "1e-7", ".5", "1", "1.5", "2E3", "1e+21", "1e300"];
        let numbers = sorted.map(|text| fixed_point(text).unwrap());
        assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
        assert_eq!(fixed_point("1.50"), fixed_point("15e-1"));
        for text in ["", "-", ".", "e5", "1.2.3", "2024-01", "true", "1e", "+1"] {
            assert_eq!(fixed_point(text), None, "{text}");
        }
    }
}
