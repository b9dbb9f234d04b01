//! The values in a row: texts, missing values and categories.

use crate::{Defect, Error, number, split::Cell};
use icu_normalizer::ComposingNormalizerBorrowed;
use std::borrow::Cow;

/// How R, pandas, databases, SAS, spreadsheets and people write a missing value.
const MISSING: [&str; 17] = [
    "", "NA", "N/A", "n.a.", "NaN", "<NA>", "NULL", "\\N", ".", "?", "-", "#N/A", "#NULL!",
    "#DIV/0!", "#VALUE!", "#NUM!", "#REF!",
];

#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub(crate) text: &'a str,
    pub(crate) cells: &'a [Cell],
    pub(crate) line: u64,
    pub(crate) delimiter: u8,
}

impl<'a> Row<'a> {
    /// The line in which the row begins.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// The text of a cell, without the spaces around it.
    #[inline]
    pub fn text(&self, column: usize) -> &'a str {
        let text = self.cells.get(column).map_or("", |cell| &self.text[cell.range.clone()]);
        text.trim_matches(|c: char| c.is_whitespace() || c == '\0')
    }

    /// The text of a cell, unless the value is missing.
    pub fn value(&self, column: usize) -> Option<&'a str> {
        Some(self.text(column)).filter(|text| !is_missing(text))
    }

    /// The finite number in a cell, if it has one. [`crate::NumberColumn`] refuses other text.
    pub fn number(&self, column: usize) -> Option<f64> {
        number::parse(self.text(column), self.delimiter).map(|number| number.value)
    }

    /// The [`Category::key`] of a cell. Between semicolons, `1,000` is 1, and `1,125` is `1.125`.
    pub fn category(&self, column: usize) -> Cow<'a, str> {
        let text = self.text(column);
        if self.delimiter == b';'
            && let Some(number) = number::with_point(text)
        {
            return Category::key(&number).into_owned().into();
        }
        Category::key(text)
    }

    /// Whether a cell may stand for several whole numbers, as `1.23457E+11` and `1.000` may.
    pub fn is_unclear_integer(&self, column: usize) -> bool {
        let text = self.text(column);
        number::with_exponent(text).is_some()
            || self.delimiter != b',' && text.ends_with(".000") && number::is_grouped(text, &['.'])
    }

    pub(crate) fn error(&self, defect: Defect) -> Error {
        Error::Row { line: self.line, defect }
    }
}

/// A value in the form in which its spellings are equal: `1` and `1.0`, `0.5` and `0,5`, or `TRUE`
/// and `True`. Codes keep their other zeros, so `01` is not `1`, and `250.10` is not `250.1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Category(String);

impl Category {
    pub fn new(text: &str) -> Self {
        Self(Self::key(&composed(text.trim())).into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn matches(&self, row: &Row<'_>, column: usize) -> bool {
        self.0 == row.category(column)
    }

    /// That form for a text. Pseudonyms are made from it, so it never changes.
    pub fn key(text: &str) -> Cow<'_, str> {
        match text {
            // Spreadsheets write these in their user's language.
            "true" | "True" | "TRUE" | "WAHR" | "VRAI" | "VERDADERO" | "VERDADEIRO" | "VERO"
            | "WAAR" => "1".into(),
            "false" | "False" | "FALSE" | "FALSCH" | "FAUX" | "FALSO" | "ONWAAR" => "0".into(),
            _ => number::whole(text).unwrap_or_else(|| match number::with_point(text) {
                Some(decimal) if !number::is_grouped(text, &[',']) => decimal.into(),
                _ => text.into(),
            }),
        }
    }
}

pub fn is_missing(text: &str) -> bool {
    let is_listed = || MISSING.iter().any(|missing| text.eq_ignore_ascii_case(missing));
    // The first byte rules out most values quickly.
    match text.bytes().next() {
        Some(first) if first.is_ascii_alphanumeric() && !matches!(first, b'N' | b'n') => false,
        _ => text == "NaT" || is_listed(),
    }
}

/// The text with accents joined to their letters (NFC).
pub(crate) fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        text.into()
    } else {
        ComposingNormalizerBorrowed::new_nfc().normalize(text)
    }
}
