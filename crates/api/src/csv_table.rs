//! Turns the JSON lines of a stream into CSV (RFC 4180). Nodes write it to files, and clients print
//! it.

use protocol::flow::OTHER_COLUMNS;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Characters of a name that an error shows.
const SHOWN_CHARS: usize = 100;

/// A table that grows by one row for each line.
pub struct CsvTable {
    /// As in [`protocol::flow::SinkSpec::csv_columns`].
    columns: Vec<String>,
    /// The place of each name in the header.
    places: BTreeMap<String, usize>,
    /// The cells of a row; 0 until the table has a header.
    width: usize,
}

/// Why a line cannot be a row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CsvError {
    #[error("it is not a JSON object with fields")]
    NoObject,
    #[error("the header has no column for its field {0:?}")]
    NoColumn(String),
}

/// The rows for some lines, up to the first one that cannot be a row.
#[derive(Debug, Default)]
pub struct CsvRows {
    /// Begins with the header if the table had none.
    pub text: String,
    pub lines: u64,
    pub error: Option<CsvError>,
}

impl CsvTable {
    /// `header` has the names of a table that exists already, and is empty for a new one.
    pub fn new(columns: &[String], header: Vec<String>) -> Self {
        let columns = columns.iter().cloned().map(defuse).collect();
        let width = header.len();
        Self { columns, width, places: header.into_iter().map(defuse).zip(0..).collect() }
    }

    /// The first lines of a new table decide its header.
    pub fn rows(&mut self, lines: &str) -> CsvRows {
        let mut rows = CsvRows::default();
        if self.width == 0 && lines.lines().next().and_then(members).is_some() {
            let header = self.header_for(lines);
            write_row(&header, &mut rows.text);
            *self = Self::new(&self.columns, header);
        }
        let added = lines.lines().try_for_each(|line| {
            write_row(&self.cells(line)?, &mut rows.text);
            rows.lines += 1;
            Ok(())
        });
        CsvRows { error: added.err(), ..rows }
    }

    fn header_for(&self, lines: &str) -> Vec<String> {
        let mut known: BTreeSet<_> =
            self.columns.iter().filter(|name| *name != OTHER_COLUMNS).cloned().collect();
        let mut header = Vec::new();
        for column in &self.columns {
            if column == OTHER_COLUMNS {
                let names = lines.lines().map_while(members).flatten().map(|(name, _)| name);
                header.extend(names.filter(|name| known.insert(name.clone())));
            } else {
                header.push(column.clone());
            }
        }
        header
    }

    fn cells(&self, line: &str) -> Result<Vec<String>, CsvError> {
        let mut cells = vec![String::new(); self.width];
        for (name, value) in members(line).filter(|_| self.width > 0).ok_or(CsvError::NoObject)? {
            match self.places.get(&name) {
                Some(place) => cells[*place] = cell(value),
                None if self.columns.iter().any(|it| it == OTHER_COLUMNS || *it == name) => {
                    return Err(CsvError::NoColumn(name.chars().take(SHOWN_CHARS).collect()));
                }
                None => {}
            }
        }
        Ok(cells)
    }
}

/// Numbers keep their digits, and objects and arrays stay JSON. So does a string with half of a
/// surrogate pair, which UTF-8 cannot hold.
fn cell(json: &str) -> String {
    match json {
        "null" => String::new(),
        _ if json.starts_with('"') => {
            serde_json::from_str(json).map_or_else(|_| json.into(), defuse)
        }
        _ => json.into(),
    }
}

/// Puts an apostrophe before text that a spreadsheet would run as a formula, even in quotes.
fn defuse(text: String) -> String {
    let rest = text.trim_start().strip_prefix(['=', '+', '-', '@']);
    let is_formula =
        rest.is_some_and(|rest| !rest.is_empty()) && text.trim().parse::<f64>().is_err();
    if is_formula { format!("'{text}") } else { text }
}

fn write_row(cells: &[String], out: &mut String) {
    for (place, cell) in (1..).zip(cells) {
        // Readers guess the delimiter, and skip comments and blank lines.
        let is_blank_row = cells.len() == 1 && cell.trim().is_empty();
        if is_blank_row || cell.contains([',', ';', '\t', '"', '\n', '\r', '#']) {
            out.extend(["\"", &cell.replace('"', "\"\""), "\""]);
        } else {
            out.push_str(cell);
        }
        out.push(if place == cells.len() { '\n' } else { ',' });
    }
}

/// The members of an object in their order: each name as a header has it, and the JSON of its
/// value.
fn members(line: &str) -> Option<Vec<(String, &str)>> {
    let mut reader = serde_json::Deserializer::from_str(line);
    reader.deserialize_map(Members).ok().filter(|_| reader.end().is_ok())
}

struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, &'de str)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            members.push((defuse(name), value.get()));
        }
        Ok(members)
    }
}
