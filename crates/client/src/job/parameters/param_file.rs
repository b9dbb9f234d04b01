//! Reads the table of `--param-file`: parameter names in the first row, one task in every other
//! row. Ambiguous content is refused with its line number.

use super::csv::{self, CsvRecord, Field};
use crate::{failure::Failure, text, text_file};
use protocol::{Axis, Step, is_param_name};
use std::{
    collections::{HashMap, HashSet},
    path::Path,
};

/// The largest file.
pub(in crate::job) const FILE_BYTES: u64 = 64 << 20;

/// What spreadsheets write instead of a value that they could not compute.
const CELL_ERRORS: [&str; 8] =
    ["#CALC!", "#DIV/0!", "#NAME?", "#NULL!", "#NUM!", "#REF!", "#SPILL!", "#VALUE!"];

/// What is wrong with a table, and the advice for it.
type TableError = (String, &'static str);

const TABLE: &str = "write the names of the parameters in the first line, such as x,y, and the \
                     values of one task in every other line, such as 1,a; put a value with a comma \
                     in quotes";

/// The names of the columns, and each row with the number of its line.
pub(in crate::job) struct ParamTable {
    pub(in crate::job) names: Vec<String>,
    pub(in crate::job) rows: Vec<(usize, Vec<String>)>,
}

pub(super) fn read(path: &Path) -> Result<Axis, Failure> {
    let text = text_file::read(path, FILE_BYTES)?;
    let ParamTable { names, rows } = table_of(path, csv::records(&text))?;
    Ok(Axis { names, steps: rows.into_iter().map(|(_, values)| Step::Row(values)).collect() })
}

/// Checks what [`csv::records`] found in the file at `path`.
pub(in crate::job) fn table_of(
    path: &Path,
    records: Result<Vec<CsvRecord>, String>,
) -> Result<ParamTable, Failure> {
    let table = records.map_err(|reason| (reason, TABLE)).and_then(table);
    table.map_err(|(reason, next)| {
        Failure::usage(format!("{}: {reason}", text::path(path))).next(next)
    })
}

fn table(records: Vec<CsvRecord>) -> Result<ParamTable, TableError> {
    let wrong = |reason: String| Err((reason, TABLE));
    let mut records = records.into_iter();
    let Some(first) = records.next() else { return wrong("the file is empty".into()) };
    // Spreadsheets may leave whole columns empty.
    let mut columns: Vec<_> = first.fields.into_iter().map(|field| field.text).collect();
    columns.iter_mut().for_each(|name| *name = name.trim().into());
    let named = |name: &&String| !name.is_empty();
    if let Some(name) = columns.iter().filter(named).find(|name| !is_param_name(name)) {
        return wrong(format!(
            "{name:?} in line {} is not a name for a parameter: use letters, digits and _, and no \
             digit first",
            first.line
        ));
    }
    if columns.iter().all(String::is_empty) {
        return wrong(format!("line {} must have the names of the parameters", first.line));
    }
    let mut known = HashSet::new();
    if let Some(name) = columns.iter().filter(named).find(|name| !known.insert(name.as_str())) {
        return wrong(format!("two columns in line {} have the name {name}", first.line));
    }
    let mut rows = Vec::new();
    let mut lines = HashMap::new();
    for CsvRecord { line, fields } in records {
        let values = values(&columns, fields)
            .map_err(|(reason, next)| (format!("line {line}{reason}"), next))?;
        if let Some(before) = lines.insert(values.clone(), line) {
            let next = "remove one of them; to run every line N times, add --array N";
            return Err((format!("line {line} repeats line {before}"), next));
        }
        rows.push((line, values));
    }
    if rows.is_empty() {
        return wrong("the file has only a line with names, and no line with values".into());
    }
    columns.retain(|name| !name.is_empty());
    Ok(ParamTable { names: columns, rows })
}

/// The values of a row in the named columns.
fn values(columns: &[String], mut fields: Vec<Field>) -> Result<Vec<String>, TableError> {
    let names = columns.iter().filter(|name| !name.is_empty()).count();
    // Extra separators at the end of a row are ignored.
    while fields.len() > columns.len() && fields.last().is_some_and(Field::is_empty) {
        fields.pop();
    }
    let last = columns.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    if fields.len() > columns.len() || fields.len() < last {
        let got = text::plural(fields.len(), "value");
        return Err((format!(" has {got} for {}", text::plural(names, "name")), TABLE));
    }
    let mut values = Vec::with_capacity(names);
    for (at, field) in fields.into_iter().enumerate() {
        let Field { text, quoted } = &field;
        match columns[at].as_str() {
            "" if field.is_empty() => {}
            "" => {
                let next = "give the column a name in the first line, or remove the column; if the \
                            first line is a title, remove it; pandas leaves out its row numbers \
                            with to_csv(…, index=False)";
                return Err((format!(": {text:?} is in a column without a name"), next));
            }
            name if !quoted && has_odd_comma(text) => {
                let next = "write numbers with a point, such as 1.5; if you mean the comma, put \
                            the value in quotes: \"1,5\"";
                return Err((format!(": the value {text} of {name} has a comma"), next));
            }
            name if !quoted && CELL_ERRORS.contains(&text.as_str()) => {
                let next = "correct the cell in the spreadsheet; if you mean this text, put it in \
                            quotes";
                return Err((format!(": {name} has no value, but the error {text}"), next));
            }
            _ => values.push(field.text),
        }
    }
    Ok(values)
}

/// Whether a text is a number apart from its commas and separators of thousands. Programs read
/// `1,5` as 1, as 15, or not at all.
pub(super) fn has_odd_comma(text: &str) -> bool {
    let digits = text.replace([',', '\u{a0}', '\u{202f}', '\'', '\u{2019}'], "");
    text.contains(',') && digits.parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cases(text: &str) -> Result<Vec<String>, Failure> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cases.csv");
        std::fs::write(&path, text).unwrap();
        let axis = read(&path)?;
        let row = |step: &Step| match step {
            Step::Row(values) => values.join("|"),
            Step::Range(range) => panic!("{range:?}"),
        };
        Ok([axis.names.join("|")].into_iter().chain(axis.steps.iter().map(row)).collect())
    }

    #[test]
    fn empty_rows_and_columns_are_ignored() {
        let expected = ["x|y", "1|2", "3|"];
        for text in [
            "x,y\n1,2\n3,\n",
            "x,y\r\n1,2\r\n3,\r\n,\r\n,\r\n",
            "\u{feff}x,y,\n1,2,\n\n3,,\n",
            "x,y,,\n1,2,,\n3,,,\n,,,\n",
            "x,,y\n1,,2\n3,,\n",
            "x;y\n1;2\n3;\n;\n",
            "x,y\n1,2,\n3,,,\n",
        ] {
            assert_eq!(cases(text).unwrap(), expected, "{text:?}");
        }
        assert_eq!(cases("x,y\n\"\",\"\"\n").unwrap(), ["x|y", "|"], "quotes say that it is meant");
    }

    #[test]
    fn ambiguous_tables_are_refused_with_the_line() {
        for (text, expected) in [
            ("x;y\n1,5;a\n", "line 2: the value 1,5 of x has a comma"),
            ("x\ty\n1,234.5\ta\n", "line 2: the value 1,234.5 of x has a comma"),
            ("x\n1,5\n", "line 2 has 2 values for 1 name"),
            ("x,y\n1\n", "line 2 has 1 value for 2 names"),
            ("x,\n1,\n2,z\n", "line 3: \"z\" is in a column without a name"),
            ("Results,,\nx,y,z\n1,2,3\n", "line 2: \"y\" is in a column without a name"),
            ("x;y\n1\u{a0}234,5;a\n", "has a comma"),
            ("x,y, x\n1,2,3\n", "two columns in line 1 have the name x"),
            ("x,y\n1,2\n3,#DIV/0!\n", "line 3: y has no value, but the error #DIV/0!"),
            ("x,y\n1,2\n3,4\n1,2\n", "line 4 repeats line 2"),
            ("Results of May,\n,\nx,y\n1,2\n", "\"Results of May\" in line 1 is not a name"),
        ] {
            let failure = cases(text).unwrap_err();
            assert!(failure.message.contains(expected), "{failure}");
            assert!(failure.next.is_some());
        }
        assert_eq!(cases("x;y\n\"1,5\";a,b\n").unwrap(), ["x|y", "1,5|a,b"]);
        assert_eq!(cases("x\n\"#REF!\"\n").unwrap(), ["x", "#REF!"]);
    }
}
