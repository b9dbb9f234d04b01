//! The value of a field or of an expression.

use crate::{Reason, json, number::Number};
use std::borrow::Cow;

/// How many bytes of a value a message shows.
const SHOWN_BYTES: usize = 60;
/// What R, NumPy, spreadsheets and databases write for a missing number, in any case.
const MISSING: [&str; 7] = ["", "NA", "NaN", "-NaN", "N/A", "#N/A", "NULL"];

#[derive(Clone, Debug)]
pub(crate) enum Value<'a> {
    /// Also a field that is missing.
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'a, str>),
    /// Valid JSON other than `null`, as the line has it. It is decoded only when it is used.
    Json(&'a str),
}

impl<'a> Value<'a> {
    pub(crate) fn of_json(text: &'a str) -> Self {
        if text == "null" { Self::Null } else { Self::Json(text) }
    }

    /// The same value without a copy of its text.
    #[inline(always)]
    pub(crate) fn borrowed(&self) -> Value<'_> {
        match self {
            Self::Text(text) => Value::Text(Cow::Borrowed(text)),
            other => other.clone(),
        }
    }

    /// Leaves only objects and arrays as JSON.
    #[inline(always)]
    pub(crate) fn decoded(self) -> Result<Self, Reason> {
        if let Self::Json(text) = self { Self::decode(text) } else { Ok(self) }
    }

    fn decode(text: &'a str) -> Result<Self, Reason> {
        let decoded = match text.as_bytes()[0] {
            b'"' => json::unquote(text).map(Self::Text),
            b't' | b'f' => Some(Self::Bool(text == "true")),
            b'{' | b'[' => Some(Self::Json(text)),
            _ => Number::parse(text).map(Self::Number),
        };
        decoded.ok_or_else(|| format!("{} is no valid text or number", Self::Json(text).shown()))
    }

    /// Text counts if it is a number, as in a table. `None` for `null` and for [`MISSING`].
    pub(crate) fn number(&self) -> Result<Option<Number>, Reason> {
        let number = match self.borrowed().decoded()? {
            Value::Null => return Ok(None),
            Value::Text(text) => match Number::parse(text.trim_ascii()) {
                None if is_missing(text.trim_ascii()) => return Ok(None),
                number => number,
            },
            Value::Number(number) => Some(number),
            Value::Bool(_) | Value::Json(_) => None,
        };
        number.map(Some).ok_or_else(|| format!("{} is no number", self.shown()))
    }

    /// The text of a string, and the JSON of anything else. `None` for `null`.
    pub(crate) fn text(self) -> Result<Option<Cow<'a, str>>, Reason> {
        match self {
            Self::Null => Ok(None),
            Self::Text(text) => Ok(Some(text)),
            Self::Json(text) if text.starts_with('"') => self.decoded()?.text(),
            Self::Json(text) => Ok(Some(text.into())),
            Self::Bool(_) | Self::Number(_) => Ok(Some(self.json().into())),
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self, Self::Text(_)) || matches!(self, Self::Json(text) if text.starts_with('"'))
    }

    /// Whether it is `null` or empty text, as an empty cell of a table is.
    pub(crate) fn is_blank(&self) -> bool {
        match self {
            Self::Text(text) => text.is_empty(),
            other => matches!(other, Self::Null | Self::Json("\"\"")),
        }
    }

    pub(crate) fn write(&self, out: &mut String) {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Self::Number(number) => number.write(out),
            Self::Text(text) => json::write_text(out, text),
            Self::Json(text) => out.push_str(text),
        }
    }

    pub(crate) fn json(&self) -> String {
        let mut json = String::new();
        self.write(&mut json);
        json
    }

    /// The start of the value, for a message.
    pub(crate) fn shown(&self) -> String {
        let json = self.json();
        let end = json.floor_char_boundary(SHOWN_BYTES);
        if end == json.len() { json } else { format!("{}…", &json[..end]) }
    }
}

fn is_missing(text: &str) -> bool {
    MISSING.iter().any(|word| word.eq_ignore_ascii_case(text))
}
