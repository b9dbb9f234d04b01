//! Turns the rows of a table (RFC 4180) into JSON objects.
//!
//! The parser is strict about quotes, so that a stray one costs its own line and not the rows after it.

use crate::decode::{Output, Undecodable, defect_of, too_long};
use memchr::memchr2;
use protocol::flow::{LINE_BYTES, POSITION_BYTES};
use std::collections::HashSet;
use tables::{
    comments::{Reading, after_comments, first_line, is_comment, leading_lines, reading_of},
    encoding::BOM,
    split::{
        Cell, Row, after_line_break, declared_delimiter, delimiter_of, is_blank, is_title,
        split_row,
    },
};

/// The maximum size of a header as a JSON string, because a position contains it.
const HEADER_BYTES: usize = POSITION_BYTES / 2;

/// The columns of a table.
pub(crate) struct Table {
    delimiter: u8,
    /// The text before the value of each column, such as `,"price":`.
    keys: Vec<Vec<u8>>,
}

impl Table {
    pub(crate) fn new(header: &str) -> Self {
        let header = header.as_bytes();
        let delimiter = delimiter_of(header, true);
        let mut cells = Vec::new();
        split_row(header, delimiter, true, usize::MAX, &mut cells);
        let mut names = HashSet::new();
        let mut keys = Vec::new();
        for (number, cell) in (1..).zip(&cells) {
            let mut name = Vec::new();
            escape(header[cell.range.clone()].trim_ascii(), cell.quoted, &mut name);
            if name.is_empty() {
                name = format!("column_{number}").into_bytes();
            }
            // A JSON parser would drop one of two equal keys.
            while !names.insert(name.clone()) {
                name.extend_from_slice(format!("_{number}").as_bytes());
            }
            keys.push([if number == 1 { b"{\"" } else { b",\"" }, &name[..], b"\":"].concat());
        }
        Self { delimiter, keys }
    }

    /// Decodes whole rows until `output` is full. Returns the bytes that it has not used.
    pub(crate) fn decode<'a>(
        &self,
        mut rest: &'a [u8],
        complete: bool,
        output: &mut Output,
    ) -> &'a [u8] {
        let mut cells = Vec::new();
        let max_cells = 2 * self.keys.len();
        while !rest.is_empty() && !output.is_full() {
            let length = match split_row(rest, self.delimiter, complete, max_cells, &mut cells) {
                Row::Whole(length) => {
                    self.add_row(&rest[..length], &cells, output);
                    length
                }
                Row::Unfinished if rest.len() <= LINE_BYTES => break,
                Row::Unfinished | Row::StrayQuote => {
                    let end = memchr2(b'\n', b'\r', rest).or(complete.then_some(rest.len()));
                    let Some(length) = end else { break };
                    let reason = "A quoted cell does not end before a delimiter or the end of the \
                                  row. Write a quote inside of a cell twice.";
                    output.reject(&rest[..length], reason);
                    length
                }
            };
            rest = after_line_break(&rest[length..]);
        }
        rest
    }

    fn add_row(&self, row: &[u8], cells: &[Cell], output: &mut Output) {
        if is_blank(row, self.delimiter) {
            return;
        }
        if let Some(reason) = defect_of(row) {
            return output.reject(row, reason);
        }
        if cells.len() != self.keys.len() {
            let (cells, columns) = (cells.len(), self.keys.len());
            let advice =
                if columns == 1 { " If the header is really a title, remove it." } else { "" };
            let reason =
                format!("The row has {cells} cells, and the header has {columns}.{advice}");
            return output.reject(row, reason);
        }
        let lines = &mut output.content.lines;
        let start = lines.len();
        for (key, cell) in self.keys.iter().zip(cells) {
            lines.extend_from_slice(key);
            let text = &row[cell.range.clone()];
            if is_number(text) {
                lines.extend_from_slice(text);
            } else {
                lines.push(b'"');
                escape(text, cell.quoted, lines);
                lines.push(b'"');
            }
        }
        lines.extend_from_slice(b"}\n");
        if lines.len() - start > LINE_BYTES {
            lines.truncate(start);
            output.reject(row, too_long());
        }
    }
}

/// Returns the first row that is not blank, a comment or a title, if it is whole, and the bytes that it
/// has not used.
pub(crate) fn find_header<'a>(
    mut rest: &'a [u8],
    complete: bool,
    output: &mut Output,
) -> Result<(Option<String>, &'a [u8]), Undecodable> {
    let too_wide = Undecodable("has a header row of more than 32 KiB. Shorten the names in it.");
    while !rest.is_empty() {
        if is_comment(rest) {
            let reading = reading_of(rest, complete);
            let after = if reading == Reading::Header {
                Some(rest)
            } else {
                after_comments(rest, complete)
            };
            let Some(after) = after else { break };
            if reading == Reading::Doubtful && after.len() < rest.len() {
                let reason = "The row is taken for a comment, but could be the header. Remove the \
                              row, or its # if it is the header.";
                output.reject(first_line(rest), reason);
            }
            rest = after;
        }
        let delimiter = delimiter_of(rest, complete);
        let row = match split_row(rest, delimiter, complete, usize::MAX, &mut Vec::new()) {
            Row::Whole(length) => &rest[..length],
            Row::Unfinished if rest.len() > HEADER_BYTES => return Err(too_wide),
            Row::Unfinished => break,
            Row::StrayQuote => {
                return Err(Undecodable("has a stray quote in its header row. Remove the quote."));
            }
        };
        rest = after_line_break(&rest[row.len()..]);
        if is_blank(row, delimiter) || declared_delimiter(row).is_some() {
            continue;
        }
        if is_title(row, delimiter) {
            output.reject(
                row,
                "The row has a text only in its first cell, so it is taken for a title.",
            );
            continue;
        }
        if row.contains(&0) {
            return Err(Undecodable("has NUL bytes, as UTF-16 has. Save it as UTF-8."));
        }
        let header = String::from_utf8_lossy(row).into_owned();
        if !serde_json::to_string(&header).is_ok_and(|json| json.len() <= HEADER_BYTES) {
            return Err(too_wide);
        }
        if header.as_bytes() != row {
            output.reject(row, "The header is not UTF-8, so names have U+FFFD in place of bytes.");
        }
        return Ok((Some(header), rest));
    }
    Ok((None, rest))
}

/// The bytes after the header, if they begin with it, or with comments and then with it.
pub(crate) fn without_header<'a>(bytes: &'a [u8], header: &str) -> &'a [u8] {
    let mut rests = leading_lines(bytes).filter_map(|rest| rest.strip_prefix(header.as_bytes()));
    rests.find(|rest| matches!(rest, [] | [b'\r' | b'\n', ..])).unwrap_or(bytes)
}

/// The names in a header with commas. Only an empty file has none.
pub(crate) fn header_names(header: &[u8]) -> Vec<String> {
    if header.is_empty() {
        return Vec::new();
    }
    let (header, mut cells) = (header.strip_prefix(BOM).unwrap_or(header), Vec::new());
    split_row(header, b',', true, usize::MAX, &mut cells);
    let name = |cell: Cell| String::from_utf8_lossy(&header[cell.range]).replace("\"\"", "\"");
    cells.into_iter().map(name).collect()
}

/// Writes the text of a cell as the inside of a JSON string.
fn escape(mut text: &[u8], quoted: bool, out: &mut Vec<u8>) {
    while let Some(at) = text.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..b' ')) {
        out.extend_from_slice(&text[..at]);
        match text[at] {
            b'\r' if text.get(at + 1) == Some(&b'\n') => {}
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\t' => out.extend_from_slice(b"\\t"),
            byte @ (b'"' | b'\\') => out.extend_from_slice(&[b'\\', byte]),
            byte => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
        }
        let doubled = quoted && text[at..].starts_with(b"\"\"");
        text = &text[at + 1 + usize::from(doubled)..];
    }
    out.extend_from_slice(text);
}

/// Whether the text is a JSON number that keeps its value in a parser with 64-bit numbers.
fn is_number(text: &[u8]) -> bool {
    fn after_digits(text: &[u8]) -> Option<&[u8]> {
        let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
        (count > 0).then(|| &text[count..])
    }
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let Some(mut rest) = after_digits(unsigned) else { return false };
    let digits = unsigned.len() - rest.len();
    if digits > 1 && unsigned[0] == b'0' {
        return false;
    }
    let as_str = || std::str::from_utf8(text).unwrap_or_default();
    if rest.is_empty() {
        return digits < 19 || as_str().parse::<i64>().is_ok() || as_str().parse::<u64>().is_ok();
    }
    if let Some(fraction) = rest.strip_prefix(b".") {
        let Some(after) = after_digits(fraction) else { return false };
        rest = after;
    }
    if rest.is_empty() && text.len() < 300 {
        return true;
    }
    // Rust and JSON agree on the form of an exponent.
    let is_zero = text[..text.len() - rest.len()].iter().all(|byte| b"-0.".contains(byte));
    as_str().parse::<f64>().is_ok_and(|number| number.is_normal() || is_zero)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_growing_table_whose_rows_all_begin_with_a_number_sign_has_a_header() {
        let found = find_header(b"#colour,n\n#fff,1\n", false, &mut Output::new(usize::MAX));
        assert_eq!(found.unwrap().0.as_deref(), Some("#colour,n"));
    }

    #[test]
    fn a_row_below_a_title_without_delimiters_gets_advice() {
        for (header, is_title) in [("Monthly means", true), ("year,mean", false)] {
            let mut output = Output::new(usize::MAX);
            Table::new(header).decode(b"1958,1,2\n", true, &mut output);
            assert_eq!(output.content.dead[0].reason.contains("title"), is_title, "{header}");
        }
    }
}
