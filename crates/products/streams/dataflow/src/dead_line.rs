//! Lines that a flow cannot process, with the reason.

use serde::Serialize;

/// Bytes of a line that its record keeps. Escaped for JSON, they still fit into one line.
const KEPT_BYTES: usize = protocol::flow::LINE_BYTES / 8;

/// A line of a stream of dead lines: a JSON object with `reason`, and `line` or `base64`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DeadLine {
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
    /// Replaces `line` if the line is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
    /// Whether only the start of the line is kept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
}

impl DeadLine {
    pub fn new(line: &[u8], reason: impl Into<String>) -> Self {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let truncated = line.len() > KEPT_BYTES;
        let kept = &line[..line.len().min(KEPT_BYTES)];
        let text = match std::str::from_utf8(kept) {
            Ok(text) => Some(text),
            // The cut fell inside a character.
            Err(error) if truncated && error.error_len().is_none() => {
                std::str::from_utf8(&kept[..error.valid_up_to()]).ok()
            }
            Err(_) => None,
        };
        let text = text.filter(|text| !text.contains('\0'));
        Self {
            reason: reason.into(),
            line: text.map(str::to_string),
            base64: text.is_none().then(|| data_encoding::BASE64.encode(kept)),
            truncated,
        }
    }

    /// The records as lines of a stream.
    pub fn encode_all(records: &[Self]) -> Vec<u8> {
        let mut lines = Vec::new();
        for record in records {
            serde_json::to_writer(&mut lines, record).expect("a record has only texts and a flag");
            lines.push(b'\n');
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_text_as_text_and_other_bytes_in_base64() {
        let records = [DeadLine::new(b"a \"b\"\n", "why"), DeadLine::new(b"\xff", "no text")];
        assert_eq!(
            String::from_utf8(DeadLine::encode_all(&records)).unwrap(),
            "{\"reason\":\"why\",\"line\":\"a \\\"b\\\"\"}\n\
             {\"reason\":\"no text\",\"base64\":\"/w==\"}\n"
        );
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        let record = DeadLine::new(format!("a{}", "ä".repeat(KEPT_BYTES)).as_bytes(), "long");
        assert!(record.truncated);
        assert_eq!(record.line.unwrap().len(), KEPT_BYTES - 1);
    }
}
