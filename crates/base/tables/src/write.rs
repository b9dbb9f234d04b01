//! Writes rows that spreadsheets, R and pandas read back as they were.

use crate::number;

/// Appends a row and its line break. Text that a spreadsheet would run as a formula gets an
/// apostrophe before it.
pub fn write_row<'a>(cells: impl IntoIterator<Item = &'a str>, delimiter: u8, out: &mut String) {
    let start = out.len();
    for (at, cell) in cells.into_iter().enumerate() {
        if at > 0 {
            out.push(delimiter.into());
        }
        write_cell(cell, delimiter, out);
    }
    out.push_str(if out.len() == start { "\"\"\n" } else { "\n" });
}

/// Appends one cell, as [`write_row`] does.
pub fn write_cell(cell: &str, delimiter: u8, out: &mut String) {
    let is_formula = matches!(cell.trim_start().as_bytes(), [b'=' | b'+' | b'-' | b'@', _, ..])
        && number::parse(cell, delimiter).is_none();
    let guard = if is_formula { "'" } else { "" };
    // Readers guess the delimiter, and skip comments.
    let needs_quotes = |byte| {
        byte == delimiter || matches!(byte, b',' | b';' | b'\t' | b'"' | b'\n' | b'\r' | b'#')
    };
    if cell.bytes().any(needs_quotes) {
        out.push('"');
        out.push_str(guard);
        for c in cell.chars() {
            if c == '"' {
                out.push('"');
            }
            out.push(c);
        }
        out.push('"');
    } else {
        out.push_str(guard);
        out.push_str(cell);
    }
}
