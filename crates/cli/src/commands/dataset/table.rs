//! Prints the answer to a question, and writes it to a file.

use crate::terminal::out;
use client::{failure::Failure, text, whole_file};
use statistics::{Estimate, Estimates, RESULT_FILE};
use std::{
    fs,
    path::{Path, PathBuf},
};

const HEAD: [&str; 6] = ["STATISTIC", "COLUMN", "GROUP", "CELL", "VALUE", "95% INTERVAL"];
/// The significant digits of a value without an interval.
const DIGITS: i32 = 6;

/// The table without its empty columns, and the notes below it.
pub(super) fn render(estimates: &Estimates) -> String {
    let rows: Vec<_> = estimates.rows.iter().map(cells).collect();
    let used: Vec<_> =
        (0..HEAD.len()).filter(|at| rows.iter().any(|row| !row[*at].is_empty())).collect();
    let head: Vec<_> = used.iter().map(|at| HEAD[*at]).collect();
    let rows: Vec<_> =
        rows.iter().map(|row| used.iter().map(|at| row[*at].clone()).collect()).collect();
    let mut table = out::list(&head, &rows);
    if !estimates.notes.is_empty() {
        table.push('\n');
    }
    for note in &estimates.notes {
        table.extend([&text::wrap_message(&text::escape(note)), "\n"]);
    }
    table
}

/// Writes the table with all its digits into `dir`, and returns the file's path.
pub(super) fn write(dir: &Path, estimates: &Estimates) -> Result<PathBuf, Failure> {
    fs::create_dir_all(dir).map_err(|error| Failure::file(dir, &error))?;
    let path = dir.join(RESULT_FILE);
    whole_file::write_over(&path, estimates.to_csv().as_bytes())
        .map_err(|error| Failure::file(&path, &error))?;
    Ok(path)
}

fn cells(row: &Estimate) -> [String; 6] {
    let interval = row.low.zip(row.high);
    // Digits beyond the first two of the interval's width are only noise.
    let (size, digits) = match interval {
        Some((low, high)) if low < high => (high - low, 2),
        _ => (row.value.unwrap_or(0.0).abs(), DIGITS),
    };
    let is_whole = [row.value, row.low, row.high].iter().flatten().all(|it| it.fract() == 0.0);
    let places = if is_whole { 0 } else { (f64::from(digits - 1) - size.log10().floor()) as usize };
    // A curve whose points are rounded differently would seem to rise.
    let places = if row.statistic == "survival" && interval.is_some() { 3 } else { places };
    let value = match row.value {
        None => "too few rows".into(),
        Some(value) if interval.is_some() => format!("{value:.places$}"),
        Some(value) => {
            let rounded = format!("{value:.*}", places.max(2));
            rounded.trim_end_matches('0').trim_end_matches('.').into()
        }
    };
    let interval = interval.map(|(low, high)| format!("{low:.places$} to {high:.places$}"));
    let Estimate { statistic, column, group, cell, .. } = row.clone();
    [statistic, column, group, cell, value, interval.unwrap_or_default()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_show_only_the_digits_that_their_interval_supports() {
        let row = |value, interval: Option<(f64, f64)>| {
            let (low, high) = interval.unzip();
            Estimate { statistic: "mean".into(), value, low, high, ..Estimate::default() }
        };
        let rows = vec![
            row(Some(54.3219), Some((54.1, 54.5438))),
            row(Some(120.0), Some((118.0, 122.0))),
            row(Some(1.0 / 3.0), None),
            row(Some(1200.0), None),
            row(None, None),
        ];
        let expected = "\
STATISTIC  VALUE         95% INTERVAL
mean       54.32         54.10 to 54.54
mean       120           118 to 122
mean       0.333333
mean       1200
mean       too few rows
";
        assert_eq!(render(&Estimates { rows, notes: Vec::new() }), expected);
    }
}
