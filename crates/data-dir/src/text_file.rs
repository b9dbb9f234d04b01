//! Reads text files that users save with other programs: lists, tables, job files, settings. All of
//! them accept the same encodings.

use crate::{failure::Failure, text, whole_file};
use std::path::Path;
use tables::encoding::{BOM, Signature, from_utf_16};

/// Advice for a file that cannot be read as text.
pub const SAVE_AS: &str = "save the file as UTF-8 text; in a spreadsheet choose 'CSV UTF-8'";

/// Spaces that break no line, and characters without any width. Web pages and word processors add
/// them, and programs do not expect them.
const INVISIBLE: [char; 7] =
    ['\u{a0}', '\u{ad}', '\u{2007}', '\u{200b}', '\u{202f}', '\u{2060}', '\u{feff}'];
/// Quotes that word processors write instead of plain ones.
const CURLY_QUOTES: [char; 6] =
    ['\u{2018}', '\u{2019}', '\u{201a}', '\u{201c}', '\u{201d}', '\u{201e}'];

/// The first character in a text that people do not see, or see as a plain space.
pub fn invisible_character(text: &str) -> Option<char> {
    text.chars().find(|c| INVISIBLE.contains(c) || (c.is_control() && !"\r\n\t".contains(*c)))
}

/// Why a line of a TOML file may be invalid although it looks right.
pub fn hidden_cause(line: &str) -> Option<String> {
    if line.starts_with("```") {
        return Some("this line was copied from around the text; remove it".into());
    }
    if let Some(c) = invisible_character(line) {
        let code = u32::from(c);
        return Some(format!(
            "there is an invisible character in it (U+{code:04X}); retype the line"
        ));
    }
    let quote = line.chars().find(|c| CURLY_QUOTES.contains(c))?;
    Some(format!("{quote} is not a plain quote; write \" instead"))
}

/// Like [`hidden_cause`], for the line of `text` at a byte offset, where a parser failed.
pub fn hidden_cause_at(text: &str, offset: usize) -> Option<String> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
    hidden_cause(text[start..].lines().next()?)
}

/// Reads a text file of at most `limit_bytes`.
///
/// # Errors
/// The message names the file, and the advice says how to save it.
pub fn read(path: &Path, limit_bytes: u64) -> Result<String, Failure> {
    read_with(path, limit_bytes, decode)
}

/// Like [`read`], but empties the lines that begin with `#`, which may be in any code page.
///
/// # Errors
/// As for [`read`].
pub fn read_without_comments(path: &Path, limit_bytes: u64) -> Result<String, Failure> {
    read_with(path, limit_bytes, |bytes| {
        let bytes = without_byte_order_mark(bytes)?;
        let lines = bytes.split(|byte| *byte == b'\n');
        let lines: Vec<&[u8]> =
            lines.map(|line| if line.starts_with(b"#") { &line[..0] } else { line }).collect();
        decode(lines.join(&b'\n'))
    })
}

fn read_with(
    path: &Path,
    limit_bytes: u64,
    decode: impl FnOnce(Vec<u8>) -> Result<String, String>,
) -> Result<String, Failure> {
    let bytes =
        whole_file::read_bounded(path, limit_bytes).map_err(|error| Failure::file(path, &error))?;
    decode(bytes)
        .map_err(|reason| Failure::usage(format!("{}: {reason}", text::path(path))).next(SAVE_AS))
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark. Code pages are never guessed.
///
/// # Errors
/// The reason, with the line number.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let text = String::from_utf8(without_byte_order_mark(bytes)?).map_err(|error| {
        let good = error.utf8_error().valid_up_to();
        let line = line_of(&error.as_bytes()[..good]);
        format!("line {line} is not UTF-8 text")
    })?;
    match text.find('\0') {
        None => Ok(text),
        Some(at) => Err(format!("line {} has a zero byte in it", line_of(&text.as_bytes()[..at]))),
    }
}

/// Like [`decode`], for text with file names, which may contain any bytes: removes the byte-order
/// mark, converts UTF-16 to UTF-8, and ends lines with line feeds.
///
/// # Errors
/// Why the bytes are not text.
pub fn without_byte_order_mark(mut bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    match Signature::of(&bytes) {
        Signature::Workbook => return Err("this is a workbook or an archive, not text".into()),
        Signature::Utf16(unit) => {
            bytes = from_utf_16(&bytes[2..], unit).ok_or("the text is damaged UTF-16")?.into();
        }
        Signature::Utf8 => drop(bytes.drain(..BOM.len())),
        Signature::Compressed | Signature::None => {}
    }
    // Without any line feed, carriage returns end lines, as on old Macs.
    if !bytes.contains(&b'\n') {
        bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    }
    Ok(bytes)
}

/// The number of the line that follows these bytes.
fn line_of(before: &[u8]) -> usize {
    before.iter().filter(|byte| **byte == b'\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect()
    }

    #[test]
    fn every_supported_encoding_is_decoded_without_its_mark() {
        let text = "x,name\n1,café 👩\n";
        let marked = format!("\u{feff}{text}").into_bytes();
        for bytes in [
            text.as_bytes().to_vec(),
            marked,
            utf_16(text, u16::to_le_bytes),
            utf_16(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes).as_deref(), Ok(text));
        }
        assert_eq!(decode(b"x\r1\r".to_vec()).as_deref(), Ok("x\n1\n"), "lines of an old Mac");
        assert_eq!(decode(b"x\r\n1\r\n".to_vec()).as_deref(), Ok("x\r\n1\r\n"));
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        for (bytes, expected) in [
            (&b"x\n1\ncaf\xe9\n"[..], "line 3 is not UTF-8"),
            (b"x\na\0b\n", "line 2 has a zero byte"),
            (b"PK\x03\x04...", "a workbook"),
            (b"\xff\xfea\0b", "damaged"),
            (b"\xff\xfe\0\xd8", "damaged"),
        ] {
            let reason = decode(bytes.to_vec()).unwrap_err();
            assert!(reason.contains(expected), "{reason}");
        }
    }

    #[test]
    fn hidden_causes_of_invalid_lines_are_named() {
        for (line, expected) in [
            ("price =\u{a0}7", "U+00A0"),
            ("name = \u{201c}x\u{201d}", "\u{201c} is not a plain quote"),
            ("```toml", "copied"),
        ] {
            let text = format!("# first\n{line}\nlast = 1\n");
            let cause = hidden_cause_at(&text, "# first\n".len() + 2).unwrap();
            assert!(cause.contains(expected), "{cause}");
        }
        assert_eq!(hidden_cause("price = x"), None);
        assert_eq!(hidden_cause_at("a\u{a0}\nb", 4), None, "another line");
    }

    #[test]
    fn a_refused_file_is_named_with_advice() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cases.csv");
        std::fs::write(&path, b"caf\xe9").unwrap();
        let failure = read(&path, 100).unwrap_err();
        assert!(failure.message.ends_with("cases.csv: line 1 is not UTF-8 text"), "{failure}");
        assert!(failure.next.unwrap().contains("CSV UTF-8"));
        assert!(read(&path, 3).unwrap_err().message.contains("more than 3 bytes"));
    }
}
