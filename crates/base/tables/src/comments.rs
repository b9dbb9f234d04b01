//! Tells the comments above a table from a header that begins with `#`.

use crate::split::{Row, after_line_break, delimiter_of, is_blank, is_title, split_row};
use memchr::memchr2;

/// What a first row that begins with `#` is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    Header,
    /// It looks like a comment, but no row below rules it out as the header.
    Doubtful,
    Comment,
}

/// A spreadsheet puts a comment in quotes if it contains the delimiter.
pub fn is_comment(bytes: &[u8]) -> bool {
    bytes.starts_with(b"#") || bytes.starts_with(b"\"# ")
}

pub fn first_line(bytes: &[u8]) -> &[u8] {
    &bytes[..memchr2(b'\n', b'\r', bytes).unwrap_or(bytes.len())]
}

/// The bytes from the start of each line on, up to the first line that is neither blank nor a comment.
pub fn leading_lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(bytes), |&rest| {
        let line = first_line(rest);
        let is_skipped = is_comment(line) || line.iter().all(|byte| b" \t;,".contains(byte));
        (is_skipped && !rest.is_empty()).then(|| after_line_break(&rest[line.len()..]))
    })
}

/// Compares a first row that begins with `#` with the rows below, up to the first one without `#`.
pub fn reading_of(bytes: &[u8], complete: bool) -> Reading {
    let (delimiter, mut names, mut cells) = (delimiter_of(bytes, true), Vec::new(), Vec::new());
    let Row::Whole(length) = split_row(bytes, delimiter, complete, usize::MAX, &mut names) else {
        return Reading::Comment;
    };
    let (line, is_wide) = (&bytes[..length], names.len() > 1);
    let is_filled_up = is_wide && names[1..].iter().all(|cell| cell.range.is_empty());
    if is_title(line, delimiter) || (is_filled_up && line.contains(&b' ')) {
        return Reading::Comment;
    }
    let (mut has_row, mut has_plain_row, mut has_prose) = (false, false, false);
    let below = leading_lines(after_line_break(&bytes[length..]));
    for rest in below.filter(|rest| !is_blank(first_line(rest), delimiter)) {
        let delimiter = if is_wide { delimiter } else { delimiter_of(rest, true) };
        match split_row(rest, delimiter, complete, usize::MAX, &mut cells) {
            Row::Whole(_) if cells.len() == names.len() => {}
            Row::Unfinished if !is_comment(rest) || first_line(rest) == rest => break,
            _ => return Reading::Comment,
        }
        (has_row, has_plain_row) = (true, !is_comment(rest));
        has_prose |= rest.starts_with(b"# ");
    }
    let is_setting = line.windows(2).any(|pair| pair == b": ");
    if is_setting && !is_wide && !has_plain_row {
        return Reading::Comment;
    }
    // A message can have the header alone, and all rows of a growing file can begin with `#`.
    let is_alone = complete && line.len() > 1 && !bytes[names[0].range.clone()].contains(&b' ');
    let has_names = is_wide && names.iter().all(|cell| is_name(&bytes[cell.range.clone()]));
    let fits = has_plain_row || is_alone || (has_row && has_names);
    if fits && !is_setting && !has_prose { Reading::Header } else { Reading::Doubtful }
}

/// Skips the comments above a header. A header can begin with `#` too, which shows in the row below
/// the comments. `None` until that row is whole.
pub fn after_comments(bytes: &[u8], complete: bool) -> Option<&[u8]> {
    let below = leading_lines(bytes).last()?;
    if !complete && first_line(below).len() == below.len() {
        return None;
    }
    let (mut row, mut names) = (Vec::new(), Vec::new());
    let delimiter = delimiter_of(below, true);
    split_row(below, delimiter, true, usize::MAX, &mut row);
    let is_data = row.first().is_some_and(|cell| begins_with_number(&below[cell.range.clone()]));
    let has_number = row.iter().any(|cell| begins_with_number(&below[cell.range.clone()]));
    let is_padded = row.iter().any(|cell| below[cell.range.clone()].starts_with(b" "));
    // Data needs a header, so above data the last comment of its width is one in any case.
    let mut header = below;
    for rest in leading_lines(bytes).filter(|rest| is_comment(rest)) {
        let line = first_line(rest);
        let delimiter = if below.is_empty() { delimiter_of(line, true) } else { delimiter };
        split_row(line, delimiter, true, usize::MAX, &mut names);
        if names.len() != row.len() && !below.is_empty() {
            continue;
        }
        if names.len() > 1 && names.iter().all(|cell| is_name(&line[cell.range.clone()])) {
            return Some(rest);
        }
        // Names can be years or padded. Two cells are more likely a setting, as in `#height,51`.
        let begins_with_word = names
            .first()
            .is_some_and(|cell| !line[cell.range.clone()].iter().any(|byte| b" :".contains(byte)));
        let is_like_row = is_padded && names.len() > 1 || has_number && names.len() > 2;
        if is_data || begins_with_word && is_like_row && !line.ends_with(&[delimiter]) {
            header = rest;
        }
    }
    Some(header)
}

fn begins_with_number(cell: &[u8]) -> bool {
    matches!(cell.trim_ascii_start(), [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..])
}

/// Whether a cell looks like the name of a column, and not like a value or a part of a sentence.
fn is_name(cell: &[u8]) -> bool {
    !matches!(cell, [] | [b' ' | b'0'..=b'9', ..]) && !cell.contains(&b':')
}
