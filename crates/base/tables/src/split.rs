//! Finds the cells of a row (RFC 4180) in bytes. Bytes are `complete` if no more follow them.

use memchr::{memchr, memchr2, memchr3};
use std::ops::Range;

/// In a tie the last one wins.
pub(crate) const DELIMITERS: [u8; 3] = [b'\t', b';', b','];

/// The place of a cell in its row, without the quotes around it.
pub struct Cell {
    pub range: Range<usize>,
    pub quoted: bool,
}

pub enum Row {
    /// The row has that many bytes before its line break.
    Whole(usize),
    Unfinished,
    StrayQuote,
}

/// The delimiter that a row such as `sep=;` announces to Excel.
pub fn declared_delimiter(row: &[u8]) -> Option<u8> {
    match row {
        [b's', b'e', b'p', b'=', delimiter] => Some(*delimiter),
        _ => None,
    }
}

pub fn after_line_break(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\r\n").or(bytes.get(1..)).unwrap_or_default()
}

pub fn is_blank(row: &[u8], delimiter: u8) -> bool {
    row.iter().all(|byte| *byte == delimiter || *byte == b' ')
}

/// A spreadsheet fills the row of a title with empty cells.
pub fn is_title(row: &[u8], delimiter: u8) -> bool {
    let mut cells = Vec::new();
    split_row(row, delimiter, true, usize::MAX, &mut cells);
    cells.len() > 2 && cells[1..].iter().all(|cell| cell.range.is_empty())
}

/// The delimiter that splits the first row into the most cells.
pub fn delimiter_of(bytes: &[u8], complete: bool) -> u8 {
    let mut cells = Vec::new();
    let count =
        |delimiter: &u8| match split_row(bytes, *delimiter, complete, usize::MAX, &mut cells) {
            Row::Whole(_) => cells.len(),
            Row::Unfinished => usize::MAX,
            Row::StrayQuote => 0,
        };
    DELIMITERS.into_iter().max_by_key(count).unwrap_or(b',')
}

/// Finds the cells of the first row. After `max_cells`, a line break between quotes means a stray quote.
/// Otherwise rows such as `a","b` would each be searched to the end of the table.
pub fn split_row(
    bytes: &[u8],
    delimiter: u8,
    complete: bool,
    max_cells: usize,
    cells: &mut Vec<Cell>,
) -> Row {
    split(bytes, delimiter, complete, max_cells, cells, |at| at)
}

/// Like [`split_row`], but allows spaces around a quoted cell.
pub(crate) fn split_padded_row(
    bytes: &[u8],
    delimiter: u8,
    complete: bool,
    cells: &mut Vec<Cell>,
) -> Row {
    split(bytes, delimiter, complete, usize::MAX, cells, |mut at| {
        while delimiter != b' ' && bytes.get(at) == Some(&b' ') {
            at += 1;
        }
        at
    })
}

fn split(
    bytes: &[u8],
    delimiter: u8,
    complete: bool,
    max_cells: usize,
    cells: &mut Vec<Cell>,
    after_padding: impl Fn(usize) -> usize,
) -> Row {
    cells.clear();
    let mut start = 0;
    loop {
        start = after_padding(start);
        let quoted = bytes.get(start) == Some(&b'"');
        let end = if quoted {
            match after_closing_quote(bytes, start + 1) {
                Some(end) => end,
                None if complete => return Row::StrayQuote,
                None => return Row::Unfinished,
            }
        } else {
            memchr3(delimiter, b'\n', b'\r', &bytes[start..]).map_or(bytes.len(), |at| start + at)
        };
        let range = if quoted { start + 1..end - 1 } else { start..end };
        if cells.len() >= max_cells && memchr2(b'\n', b'\r', &bytes[start..end]).is_some() {
            return Row::StrayQuote;
        }
        cells.push(Cell { range, quoted });
        let end = after_padding(end);
        match bytes.get(end) {
            Some(byte) if *byte == delimiter => start = end + 1,
            Some(b'\n' | b'\r') => return Row::Whole(end),
            Some(_) => return Row::StrayQuote,
            None if complete => return Row::Whole(end),
            None => return Row::Unfinished,
        }
    }
}

fn after_closing_quote(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += memchr(b'"', &bytes[at..])? + 1;
        if bytes.get(at) != Some(&b'"') {
            return Some(at);
        }
        at += 1;
    }
}
