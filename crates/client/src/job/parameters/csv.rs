//! Reads tables as spreadsheets save them: comma-separated values (RFC 4180), or with semicolons or
//! tabs instead of commas.

use std::{iter::Peekable, str::Chars};

/// The prefix of a first line that declares the separator for Excel.
const DECLARATION: &str = "sep=";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::job) struct CsvRecord {
    /// The line in which the record begins.
    pub(in crate::job) line: usize,
    pub(in crate::job) fields: Vec<Field>,
}

/// One value of a table. Spaces around it are removed, unless they are in quotes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::job) struct Field {
    pub(in crate::job) text: String,
    pub(in crate::job) quoted: bool,
}

impl Field {
    /// Whether the field has no text and no quotes.
    pub(in crate::job) fn is_empty(&self) -> bool {
        self.text.is_empty() && !self.quoted
    }
}

/// The records of a text. Empty ones are left out.
///
/// # Errors
/// A quote without an end, text after a closing quote, or a first line with two kinds of
/// separators.
pub(in crate::job) fn records(text: &str) -> Result<Vec<CsvRecord>, String> {
    let (separator, hint) = match declared_separator(text) {
        Some(separator) => (separator, true),
        None => (detect_separator(text)?, false),
    };
    let mut records = Vec::new();
    let mut chars = text.chars().peekable();
    let mut line = 1;
    while chars.peek().is_some() {
        let record = record(&mut chars, separator, &mut line)?;
        let is_hint = hint && record.line == 1;
        if !is_hint && !record.fields.iter().all(Field::is_empty) {
            records.push(record);
        }
    }
    Ok(records)
}

/// The separator that the first line declares, if it does.
fn declared_separator(text: &str) -> Option<char> {
    let mut rest = text.strip_prefix(DECLARATION)?.chars();
    let separator = rest.next()?;
    matches!(rest.next(), None | Some('\r' | '\n')).then_some(separator)
}

/// Detects the separator from the first line with text: column names contain separators only in
/// quotes.
fn detect_separator(text: &str) -> Result<char, String> {
    let lines = text.lines().enumerate();
    let Some((at, names)) = { lines }.find(|(_, line)| !line.trim().is_empty()) else {
        return Ok(',');
    };
    let names: String = names.split('"').step_by(2).collect();
    let found: Vec<_> = [',', ';', '\t'].into_iter().filter(|c| names.contains(*c)).collect();
    match found.as_slice() {
        [] => Ok(','),
        [only] => Ok(*only),
        [one, other, ..] => {
            Err(format!("line {}: its names are separated by both {one:?} and {other:?}", at + 1))
        }
    }
}

fn record(
    chars: &mut Peekable<Chars<'_>>,
    separator: char,
    line: &mut usize,
) -> Result<CsvRecord, String> {
    let begin = *line;
    let mut fields = Vec::new();
    let mut field = Field::default();
    loop {
        match chars.next() {
            Some(c) if c == separator => fields.push(std::mem::take(&mut field).trimmed()),
            Some('"') if field.text.trim().is_empty() && !field.quoted => {
                let text = quoted_text(chars, line)
                    .ok_or_else(|| format!("line {begin}: the closing quote is missing"))?;
                field = Field { text, quoted: true };
            }
            Some('\r') if chars.peek() == Some(&'\n') => {}
            None | Some('\n' | '\r') => break,
            Some(c) if field.quoted && c.is_whitespace() => {}
            Some(_) if field.quoted => {
                return Err(format!("line {line}: there is text after a closing quote"));
            }
            Some(other) => field.text.push(other),
        }
    }
    *line += 1;
    fields.push(field.trimmed());
    Ok(CsvRecord { line: begin, fields })
}

/// The text up to the closing quote.
fn quoted_text(chars: &mut Peekable<Chars<'_>>, line: &mut usize) -> Option<String> {
    let mut field = String::new();
    loop {
        match chars.next()? {
            '"' if chars.peek() == Some(&'"') => {
                chars.next();
                field.push('"');
            }
            '"' => return Some(field),
            other => {
                *line += usize::from(other == '\n');
                field.push(other);
            }
        }
    }
}

impl Field {
    fn trimmed(self) -> Self {
        if self.quoted { self } else { Self { text: self.text.trim().into(), ..self } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<Vec<String>> {
        let texts = |record: CsvRecord| record.fields.into_iter().map(|field| field.text).collect();
        records(text).unwrap().into_iter().map(texts).collect()
    }

    #[test]
    fn records_are_lines_of_comma_separated_fields() {
        assert_eq!(read("x,y\n1,a\r\n2,\n"), [["x", "y"], ["1", "a"], ["2", ""]]);
        assert_eq!(read("x\n\n1"), [["x"], ["1"]]);
        assert_eq!(read("x,y\n , \n,\n1,2\r3,4"), [["x", "y"], ["1", "2"], ["3", "4"]]);
        assert_eq!(read(""), [[""; 0]; 0]);
    }

    #[test]
    fn the_first_line_decides_the_separator() {
        assert_eq!(read("x;y\n1,5;a\n"), [["x", "y"], ["1,5", "a"]]);
        assert_eq!(read("x\ty\n1;2\t\n"), [["x", "y"], ["1;2", ""]]);
        assert_eq!(read("x\n1;2\n"), [["x"], ["1;2"]]);
        assert_eq!(read("sep=;\r\nx;y\r\n1;2\r\n"), [["x", "y"], ["1", "2"]]);
        assert!(
            records("\nx;y,z\n")
                .unwrap_err()
                .contains("line 2: its names are separated by both ',' and ';'")
        );
    }

    #[test]
    fn quoted_fields_may_contain_commas_line_feeds_and_quotes() {
        assert_eq!(read("\"a,b\",\"c\nd\",\"\"\"e\"\"\"\n"), [["a,b", "c\nd", "\"e\""]]);
        assert_eq!(read("\"\"\n"), [[""]], "an empty value is one");
        assert_eq!(records("\"a\nb\"\nc").unwrap()[1].line, 3, "lines are counted inside");
    }

    #[test]
    fn spaces_are_trimmed_outside_of_quotes() {
        assert_eq!(read("x, y\n 1 ,\u{a0}a b\n"), [["x", "y"], ["1", "a b"]]);
        assert_eq!(read("x,y\n1, \" a,b \" \n"), [["x", "y"], ["1", " a,b "]]);
    }

    #[test]
    fn malformed_tables_are_refused_with_the_line() {
        assert!(records("a\n\"b").unwrap_err().contains("line 2"));
        assert!(records("a\n\"b\"c").unwrap_err().contains("line 2"));
    }
}
