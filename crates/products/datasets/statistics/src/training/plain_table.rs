//! The table that a training script reads: the same at every site, however its file was saved.

use super::{Error, MIN_CELL, refuse};
use std::io::Read;
use tables::{Defect, NumberColumn, Reader};

/// The table is held in memory while the script runs.
const MAX_BYTES: usize = 512 << 20;

/// Comma-separated UTF-8 with only `columns`, unless that is empty. Columns of numbers get decimal
/// points, and empty cells for missing values. Text stays as it is.
pub fn plain_table<R: Read>(
    open: impl Fn() -> Result<Reader<R>, tables::Error>,
    columns: &[String],
    min_rows: u64,
) -> Result<Vec<u8>, Error> {
    let mut table = open()?;
    let names = if columns.is_empty() { table.columns() } else { columns };
    let indexes = names.iter().map(|name| table.column(name)).collect::<Result<Vec<_>, _>>()?;
    let are_numbers = find_numbers(open()?, names)?;
    let (mut csv, mut rows) = (String::new(), 0);
    names.iter().for_each(|name| push_cell(&mut csv, name));
    end_row(&mut csv);
    while let Some(row) = table.next_row()? {
        for (index, is_number) in indexes.iter().zip(&are_numbers) {
            let text = row.text(*index);
            match is_number.then(|| row.number(*index)) {
                Some(None) => push_cell(&mut csv, ""),
                Some(Some(number)) if text.parse() != Ok(number) => {
                    push_cell(&mut csv, &number.to_string());
                }
                // Rewriting plain numbers would damage long ids and leading zeros.
                _ => push_cell(&mut csv, text),
            }
        }
        end_row(&mut csv);
        rows += 1;
        if csv.len() > MAX_BYTES {
            return refuse("a script can read at most 512 MiB; approve it for fewer columns");
        }
    }
    match min_rows.max(MIN_CELL) {
        min_rows if rows < min_rows => refuse(format!("the table has fewer than {min_rows} rows")),
        _ => Ok(csv.into_bytes()),
    }
}

/// Whether each column holds only numbers. Their decimal mark must then be certain.
fn find_numbers(
    mut table: Reader<impl Read>,
    names: &[String],
) -> Result<Vec<bool>, tables::Error> {
    let column = |name: &String| NumberColumn::new(&table, name).map(|it| Some((it, None)));
    let mut columns = names.iter().map(column).collect::<Result<Vec<_>, _>>()?;
    while let Some(row) = table.next_row()? {
        for column in &mut columns {
            let Some((numbers, ambiguity)) = column else { continue };
            match numbers.read(&row) {
                Err(tables::Error::Row { defect: Defect::NotNumber(_), .. }) => *column = None,
                Err(error) => *ambiguity = Some(error),
                Ok(_) => {}
            }
        }
    }
    for (numbers, ambiguity) in columns.iter_mut().flatten() {
        ambiguity.take().map_or_else(|| numbers.finish(), Err)?;
    }
    Ok(columns.iter().map(Option::is_some).collect())
}

fn push_cell(csv: &mut String, text: &str) {
    // Readers skip a line that is completely empty.
    match text.contains([',', '"', '\r', '\n']) || (text.is_empty() && csv.ends_with('\n')) {
        true => csv.extend(["\"", &text.replace('"', "\"\""), "\","]),
        false => csv.extend([text, ","]),
    }
}

fn end_row(csv: &mut String) {
    csv.pop();
    csv.push('\n');
}
