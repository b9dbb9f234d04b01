//! The table that a training script reads: the same at every site, however its file was saved.

use super::{Error, MIN_CELL, refuse};
use std::io::Read;
use tables::{Defect, NumberColumn, Reader};

/// The table is held in memory while the script runs.
const MAX_BYTES: usize = 512 << 20;

/// Comma-separated UTF-8 with decimal points, and with empty cells for missing values. It has only
/// `columns`, unless that is empty.
pub fn plain_table(
    mut table: Reader<impl Read>,
    columns: &[String],
    min_rows: u64,
) -> Result<Vec<u8>, Error> {
    let indexes: Vec<usize> = match columns {
        [] => (0..table.columns().len()).collect(),
        _ => columns.iter().map(|name| table.column(name)).collect::<Result<_, _>>()?,
    };
    // The columns that have held only numbers so far. Their decimal mark must be certain.
    let numbers = |index: &usize| NumberColumn::new(&table, &table.columns()[*index]).ok();
    let mut numbers: Vec<_> = indexes.iter().map(numbers).collect();
    let (mut csv, mut rows) = (String::new(), 0);
    indexes.iter().for_each(|index| push_cell(&mut csv, &table.columns()[*index]));
    end_row(&mut csv);
    while let Some(row) = table.next_row()? {
        for (index, numbers) in indexes.iter().zip(&mut numbers) {
            match numbers.as_mut().and_then(|column| column.read(&row).err()) {
                Some(tables::Error::Row { defect: Defect::NotNumber(_), .. }) => *numbers = None,
                Some(error) => return Err(error.into()),
                None => {}
            }
            let text = row.value(*index).unwrap_or_default();
            // Other numbers stay as they are, because long ids and leading zeros would suffer.
            match text.contains([',', '.']).then(|| row.number(*index)).flatten() {
                Some(number) if text.parse() != Ok(number) => {
                    push_cell(&mut csv, &number.to_string());
                }
                _ => push_cell(&mut csv, text),
            }
        }
        end_row(&mut csv);
        rows += 1;
        if csv.len() > MAX_BYTES {
            return refuse("a script can read at most 512 MiB; approve it for fewer columns");
        }
    }
    numbers.iter().flatten().try_for_each(NumberColumn::finish)?;
    match min_rows.max(MIN_CELL) {
        min_rows if rows < min_rows => refuse(format!("the table has fewer than {min_rows} rows")),
        _ => Ok(csv.into_bytes()),
    }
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
