//! Finds founding, join and recovery lines in pasted text, whatever quotes, breaks or invisible
//! characters a mail program, an editor or a chat added.
//!
//! A line is recognised by its prefix, and is complete if its checksum matches (see
//! [`api::FoundingLine`]). The text around a line and the position of line breaks therefore do not
//! matter.

use api::LineError;
use std::str::FromStr;
use zeroize::Zeroizing;

pub(crate) const FOUNDING: &str = "polityfound1";
pub(crate) const JOIN: &str = "polityjoin1";
pub(crate) const RECOVERY: &str = "polityrecover1";
pub(crate) const GRANT: &str = "politygrant1";
/// The maximum number of pieces that one line may be broken into.
const PIECES: usize = 1024;

/// One row of a text. Rows are counted from 1.
pub(crate) struct PastedRow<T> {
    pub(crate) number: usize,
    /// Lines that begin in this row, complete or damaged.
    pub(crate) lines: Vec<Result<T, LineError>>,
    /// Whether a line from an earlier row continues here.
    pub(crate) continues: bool,
    /// The visible text. It may contain a secret.
    pub(crate) text: Zeroizing<String>,
}

/// Decodes the text of a file: UTF-8, or UTF-16 as some editors for Windows write it.
pub(crate) fn text(bytes: &[u8]) -> Zeroizing<String> {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<_> = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
        let units = Zeroizing::new(units);
        Zeroizing::new(String::from_utf16_lossy(&units))
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        // Without a byte-order mark: expected text never begins with a zero byte, and has none
        // after its first letter.
        [first, 0, ..] if *first != 0 => wide(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => wide(bytes, u16::from_be_bytes),
        _ => Zeroizing::new(String::from_utf8_lossy(bytes).into_owned()),
    }
}

/// Removes invisible characters, such as byte-order marks and zero-width spaces, turns every kind
/// of space into a plain one, and ends rows with a line feed.
pub(crate) fn visible(text: &str) -> Zeroizing<String> {
    let mut seen = Zeroizing::new(String::with_capacity(text.len()));
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\r' if chars.peek() == Some(&'\n') => {}
            '\r' | '\n' => seen.push('\n'),
            // Soft hyphen; zero-width spaces, joiners and marks of direction; byte-order mark.
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' => {}
            '\u{2060}'..='\u{206f}' | '\u{feff}' => {}
            _ if c.is_whitespace() || c.is_control() => seen.push(' '),
            _ => seen.push(c),
        }
    }
    seen
}

/// The rows of a text, with the lines in them that begin with `prefix`.
pub(crate) fn rows<T: FromStr<Err = LineError>>(text: &str, prefix: &str) -> Vec<PastedRow<T>> {
    let text = visible(text);
    let (mut rows, mut words) = (Vec::new(), Vec::new());
    for (row, line) in text.split('\n').enumerate() {
        words.extend(line.split_whitespace().map(|word| (row, word)));
        let text = Zeroizing::new(line.trim().to_string());
        rows.push(PastedRow { number: row + 1, lines: Vec::new(), continues: false, text });
    }
    let mut at = 0;
    while let Some(&(row, word)) = words.get(at) {
        at += 1;
        let mut rest = word;
        while let Some(begin) = find(rest, prefix) {
            let (line, after) = alphanumeric(&rest[begin..]);
            rest = after;
            let mut parsed = line.parse();
            if parsed.is_err()
                && may_continue(after)
                && let Some((whole, taken)) = join(line, &words[at..], prefix)
            {
                parsed = Ok(whole);
                at += taken;
                let last = words[at - 1].0;
                rows[row + 1..=last].iter_mut().for_each(|row| row.continues = true);
            }
            rows[row].lines.push(parsed);
        }
    }
    rows
}

/// Joins a line that was broken into words. Returns the line and how many of `words` belong to it.
fn join<T: FromStr<Err = LineError>>(
    line: &str,
    words: &[(usize, &str)],
    prefix: &str,
) -> Option<(T, usize)> {
    let mut whole = Zeroizing::new(line.to_string());
    for (at, (_, word)) in words.iter().take(PIECES).enumerate() {
        // Mail programs put quote marks before each row of a reply.
        let word = word.trim_start_matches(['>', '|']);
        let (piece, after) = alphanumeric(word);
        if find(word, prefix).is_some() || (piece.is_empty() && !word.is_empty()) {
            return None;
        }
        whole.push_str(piece);
        if let Ok(parsed) = whole.parse() {
            return Some((parsed, at + 1));
        }
        if !may_continue(after) {
            return None;
        }
    }
    None
}

/// Whether a line may continue in the next word. Mail programs break a line with `=` at its end
/// (quoted-printable, RFC 2045).
fn may_continue(after: &str) -> bool {
    matches!(after, "" | "=")
}

/// Splits a text after its leading letters and digits.
fn alphanumeric(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(text.len());
    text.split_at(end)
}

/// Whether a text contains `prefix`, whatever case it is written in.
pub(crate) fn contains(text: &str, prefix: &str) -> bool {
    find(&visible(text), prefix).is_some()
}

/// The position of `prefix` in `text`, whatever case it is written in.
fn find(text: &str, prefix: &str) -> Option<usize> {
    let mut windows = text.as_bytes().windows(prefix.len());
    windows.position(|window| window.eq_ignore_ascii_case(prefix.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test line that is complete if it ends in `end`.
    #[derive(Debug, PartialEq)]
    struct Line(String);

    impl FromStr for Line {
        type Err = LineError;
        fn from_str(text: &str) -> Result<Self, LineError> {
            let text = text.to_ascii_lowercase();
            let is_whole = text.starts_with("line1") && text.ends_with("end");
            if is_whole { Ok(Self(text)) } else { Err(LineError::Damaged("line")) }
        }
    }

    /// The complete lines with their rows, and the rows that contain no part of a line.
    fn read(text: &str) -> (Vec<(usize, String)>, Vec<usize>) {
        let rows = rows::<Line>(text, "line1");
        let whole = |row: &PastedRow<Line>| {
            let lines = row.lines.iter().map(|line| line.as_ref().map_or("?", |line| &line.0));
            lines.map(|line| (row.number, line.to_string())).collect::<Vec<_>>()
        };
        let others = rows.iter().filter(|row| row.lines.is_empty() && !row.continues);
        (rows.iter().flat_map(whole).collect(), others.map(|row| row.number).collect())
    }

    #[test]
    fn text_around_a_line_is_ignored() {
        for text in [
            "line1abcend",
            "  line1abcend\t",
            "\u{feff}line1abcend",
            "\u{200b}line1abc\u{ad}end\u{a0}",
            "> line1abcend",
            "> >> line1abcend",
            "\"line1abcend\",",
            "`line1abcend`",
            "<line1abcend>.",
            "* line1abcend",
            "3. line1abcend (Lab D)",
            "Lab D: line1abcend",
            "Lab D,line1abcend,x",
            "Line1abcend",
            "LINE1ABCEND",
        ] {
            assert_eq!(read(text), (vec![(1, "line1abcend".into())], vec![]), "{text:?}");
        }
    }

    #[test]
    fn a_broken_line_is_joined() {
        let whole = vec![(1, "line1abcend".to_string())];
        for text in
            ["line1a\nbc\nend", "> line1a\r\n> bc\r\n> end", "line1a=\nbc=\nend", "line1a bcend"]
        {
            assert_eq!(read(text), (whole.clone(), vec![]), "{text:?}");
        }
        assert_eq!(read("<line1a\nbcend> thanks\nx"), (whole.clone(), vec![3]));
        // Two truncated lines do not become one, and the line after them is still found.
        let cut = vec![(1, "?".to_string()), (2, "line1abcend".to_string())];
        assert_eq!(read("line1a\nline1abcend"), (cut, vec![]));
        assert_eq!(read("line1a\nthanks, end"), (vec![(1, "?".into())], vec![2]));
        let two = vec![(1, "line1aend".to_string()), (1, "line1bend".to_string())];
        assert_eq!(read("line1aend,line1bend"), (two, vec![]));
    }

    #[test]
    fn utf_16_and_other_line_endings_are_read() {
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            for begin in ["\u{feff}", ""] {
                let wide: Vec<_> = format!("{begin}a\nb").encode_utf16().flat_map(unit).collect();
                assert_eq!(visible(&text(&wide)).as_str(), "a\nb", "{begin:?}");
            }
        }
        assert_eq!(visible(&text(b"\xef\xbb\xbfa\r\nb\rc\xa0")).as_str(), "a\nb\nc\u{fffd}");
    }
}
