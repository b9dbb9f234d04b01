//! Reads numbers with a decimal point or a decimal comma, and with separators between thousands.

use crate::{Category, Defect, Error, Reader, Row, is_missing};
use std::io::Read;

pub(crate) struct Number {
    pub(crate) value: f64,
    /// The decimal mark that this reading assumes, if it assumes one.
    mark: Option<char>,
    /// Whether the other mark is as likely, as in `1,234`.
    is_ambiguous: bool,
}

/// A column that must hold only numbers, all with the same decimal mark, and missing values.
#[derive(Clone, Debug)]
pub struct NumberColumn {
    name: String,
    position: usize,
    mark: Option<char>,
    /// The first line with a mark, as long as all numbers with a mark are ambiguous.
    ambiguous_line: Option<u64>,
}

impl NumberColumn {
    /// # Errors
    /// As for [`Reader::column`].
    pub fn new(reader: &Reader<impl Read>, name: &str) -> Result<Self, Error> {
        Ok(Self::at(reader.column(name)?, name))
    }

    pub(crate) fn at(position: usize, name: &str) -> Self {
        Self { name: name.into(), position, mark: None, ambiguous_line: None }
    }

    /// The number in this row, unless it is missing. `TRUE` is 1, and `FALSE` is 0.
    ///
    /// # Errors
    /// If the cell has other text, or another decimal mark than an earlier one.
    pub fn read(&mut self, row: &Row<'_>) -> Result<Option<f64>, Error> {
        let text = row.text(self.position);
        let Some(number) = parse(text, row.delimiter) else {
            // Elsewhere Python's None can be a category.
            if is_missing(text) || text == "None" {
                return Ok(None);
            }
            return Err(row.error(Defect::NotNumber(self.name.clone())));
        };
        if let Some(mark) = number.mark {
            match self.mark.replace(mark) {
                Some(earlier) if earlier != mark => {
                    return Err(row.error(Defect::AmbiguousNumber(self.name.clone())));
                }
                _ if !number.is_ambiguous => self.ambiguous_line = None,
                None => self.ambiguous_line = Some(row.line),
                Some(_) => {}
            }
        }
        Ok(Some(number.value))
    }

    /// Call this after the last row.
    ///
    /// # Errors
    /// If the column has numbers such as `1,234`, and no other one shows what the mark means.
    pub fn finish(&self) -> Result<(), Error> {
        let error = |line| Error::Row { line, defect: Defect::AmbiguousNumber(self.name.clone()) };
        self.ambiguous_line.map(error).map_or(Ok(()), Err)
    }
}

/// Spreadsheets separate cells by semicolons where the decimal mark is a comma, so the delimiter
/// says which mark to expect.
pub(crate) fn parse(text: &str, delimiter: u8) -> Option<Number> {
    let number = if let Ok(value) = text.parse::<f64>() {
        let mark = text.bytes().any(|byte| byte == b'.').then_some('.');
        Number { value, mark, is_ambiguous: delimiter == b';' && is_grouped(text, &['.']) }
    } else if text.starts_with(char::is_alphabetic) {
        Number { value: Category::key(text).parse().ok()?, mark: None, is_ambiguous: false }
    } else {
        let (likely, other) = if delimiter == b',' { ('.', ',') } else { (',', '.') };
        let read = |mark| Some((with_mark(text, mark)?, mark));
        let (value, mark) = read(likely).or_else(|| read(other))?;
        let is_ambiguous =
            delimiter != b';' && text.matches(',').count() == 1 && is_grouped(text, &[',']);
        Number { value, mark: text.contains([',', '.']).then_some(mark), is_ambiguous }
    };
    number.value.is_finite().then_some(number)
}

fn with_mark(text: &str, mark: char) -> Option<f64> {
    let separators = [if mark == '.' { ',' } else { '.' }, ' ', '\u{a0}', '\u{202f}', '\''];
    let (whole, fraction) = text.split_once(mark).unwrap_or((text, ""));
    if fraction.contains(separators)
        || whole.contains(separators) && !is_grouped(whole, &separators)
    {
        return None;
    }
    let mut plain = String::with_capacity(text.len());
    plain.extend(
        text.chars().filter(|c| !separators.contains(c)).map(|c| if c == mark { '.' } else { c }),
    );
    plain.parse().ok()
}

/// Whether the text is a whole number with one of these separators before each three digits.
fn is_grouped(text: &str, separators: &[char]) -> bool {
    text.trim_start_matches(['-', '+']).split_once(separators).is_some_and(|(first, rest)| {
        (1..=3).contains(&first.len())
            && !first.starts_with('0')
            && rest
                .split(separators)
                .all(|group| group.len() == 3 && group.bytes().all(|byte| byte.is_ascii_digit()))
    })
}
