//! Reads the records in a stream of dead lines.

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

/// A line that a source or a stage could not process.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeadLine {
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<String>,
    /// In place of a line that is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    /// Whether only the start of the line is kept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl DeadLine {
    /// Programs write their own records, so one of another form counts as the line itself.
    pub fn parse(record: &str) -> Self {
        let parsed = serde_json::from_str::<Self>(record).ok();
        let parsed = parsed.filter(|dead| dead.line.is_some() || dead.base64.is_some());
        parsed.unwrap_or_else(|| Self { line: Some(record.into()), ..Self::default() })
    }

    /// The line for people, with U+FFFD in place of bytes that are not UTF-8.
    pub fn text(&self) -> String {
        let decode = |base64: &String| match BASE64.decode(base64.as_bytes()) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(_) => base64.clone(),
        };
        self.line.clone().or_else(|| self.base64.as_ref().map(decode)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_record_shows_its_line() {
        for (record, text, reason) in [
            (r#"{"reason":"why","line":"a"}"#, "a", "why"),
            (r#"{"reason":"why","base64":"Y2Fm6Q=="}"#, "caf\u{fffd}", "why"),
            (r#"{"price":1}"#, r#"{"price":1}"#, ""),
            ("plain", "plain", ""),
        ] {
            let dead = DeadLine::parse(record);
            assert_eq!((dead.text().as_str(), dead.reason.as_str()), (text, reason));
        }
    }
}
