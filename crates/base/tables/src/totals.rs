//! Notices a last row of sums, whatever its label. This depends on all rows, so only the table's
//! owner may learn the result.

use crate::Row;

/// With fewer, a sum may be chance, as in 1, 2, 3.
const MIN_TERMS: u64 = 3;
/// Spreadsheets save numbers as rounded as they show them.
const TOLERANCE: f64 = 0.005;
/// A column with this many more texts than numbers is not read further.
const MAX_EXTRA_TEXTS: u64 = 100;

#[derive(Default)]
pub struct TotalsCheck {
    columns: Vec<Column>,
    line: u64,
}

#[derive(Default)]
struct Column {
    last: f64,
    /// Of the numbers before the last row, as is `largest`.
    sum: f64,
    largest: f64,
    /// How many of them are not zero.
    terms: u64,
    texts: u64,
}

impl TotalsCheck {
    pub fn push(&mut self, row: &Row<'_>) {
        self.line = row.line;
        self.columns.resize_with(self.columns.len().max(row.cells.len()), Column::default);
        for (at, column) in self.columns.iter_mut().enumerate() {
            if column.texts > column.terms + MAX_EXTRA_TEXTS {
                continue;
            }
            column.sum += column.last;
            column.largest = column.largest.max(column.last.abs());
            column.terms += u64::from(column.last != 0.0);
            let number = row.number(at);
            column.texts += u64::from(number.is_none() && row.value(at).is_some());
            column.last = number.unwrap_or(0.0);
        }
    }

    /// Call this after the last row, with the names of the columns.
    pub fn warning(&self, names: &[String]) -> Option<String> {
        let (_, name) = self.columns.iter().zip(names).find(|(it, _)| {
            it.terms >= MIN_TERMS
                && it.last.abs() > it.largest
                && (it.last - it.sum).abs() <= TOLERANCE * it.last.abs()
        })?;
        Some(format!(
            "line {} has the sum of the column '{name}', but counts as a person; if it is a row of totals, remove it",
            self.line
        ))
    }
}
