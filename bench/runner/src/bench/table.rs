//! The table of all figures in `bench/README.md`. A bench that runs again replaces its own rows.

use super::figure::Figure;
use anyhow::Context as _;
use std::{fs, path::Path};

const BEGIN: &str = "<!-- cargo xtask bench: begin -->";
const END: &str = "<!-- cargo xtask bench: end -->";
const HEAD: &str = "\
| what | goal | measured | | beside it, in the same run |
| --- | --- | --- | --- | --- |
";
/// The name of the rows that people measured by hand. No bench replaces them.
const BY_HAND: &str = "by hand";

/// The start of the first row of a bench.
fn row_prefix(name: &str) -> String {
    format!("| **{name}**")
}

/// The rows of one bench: one with the date and the machine, and one for each figure.
pub(crate) fn rows(name: &str, machine: &str, figures: &[Figure]) -> String {
    let mut text = format!("{}, {machine} | | | | |\n", row_prefix(name));
    for figure in figures {
        let cells = figure.cells().map(|cell| cell.replace('|', "\\|"));
        text.push_str(&format!("| {} |\n", cells.join(" | ")));
    }
    text
}

/// Changes the generated part of a document.
pub(crate) fn update(path: &Path, change: impl FnOnce(&str) -> String) -> anyhow::Result<()> {
    let name = || path.display().to_string();
    let document = fs::read_to_string(path).with_context(name)?;
    let missing = |marker: &str| format!("{} has no line {marker}", name());
    let (before, rest) = document.split_once(BEGIN).with_context(|| missing(BEGIN))?;
    let (old, after) = rest.split_once(END).with_context(|| missing(END))?;
    fs::write(path, format!("{before}{BEGIN}\n\n{}\n{END}{after}", change(old))).with_context(name)
}

/// Replaces the rows of one bench, and keeps all others. `order` lists all benches in the order of
/// the table.
pub(crate) fn replace(table: &str, order: &[String], bench: &str, new_rows: &str) -> String {
    let mut text = HEAD.to_string();
    for name in order.iter().map(String::as_str).chain([BY_HAND]) {
        let rows = if name == bench { Some(new_rows) } else { rows_of(table, name) };
        if let Some(rows) = rows {
            text.push_str(&format!("{}\n", rows.trim()));
        }
    }
    text
}

/// The existing rows of one bench.
fn rows_of<'a>(table: &'a str, name: &str) -> Option<&'a str> {
    let head = row_prefix(name);
    let from = table.find(&head)?;
    let rest = &table[from..];
    let end = rest[head.len()..].find("\n| **").map_or(rest.len(), |at| head.len() + at);
    Some(&rest[..end])
}

#[cfg(test)]
mod tests {
    use super::{BEGIN, END, replace, rows, update};
    use crate::bench::figure::{Figure, Unit};
    use std::fs;

    #[test]
    fn a_bench_replaces_only_its_own_rows() {
        let order = ["warm", "sweep", "idle"].map(String::from);
        let file = tempfile::NamedTempFile::new().expect("a file");
        assert!(update(file.path(), str::to_string).is_err(), "it has no markers");
        let hand = "| **by hand**, once | | | | |\n| found | – | 9 | – | – |\n";
        fs::write(&file, format!("# Figures\n\n{BEGIN}\n{hand}\n{END}\nafter\n")).expect("a file");
        let write = |name: &str, value: f64| {
            let rows = rows(name, "today", &[Figure::new("a | b").with("", value, Unit::Ms)]);
            update(file.path(), |table| replace(table, &order, name, &rows)).expect("markers");
            fs::read_to_string(&file).expect("a file")
        };
        write("idle", 1.0);
        write("warm", 2.0);
        let again = write("idle", 3.0);
        let at = ["2.00 ms", "3.00 ms", "| found"].map(|part| again.find(part).expect("there"));
        assert!(at.is_sorted(), "{again}");
        assert!(!again.contains("1.00 ms") && again.contains("a \\| b"), "{again}");
        assert_eq!(again.matches("| what |").count(), 1, "{again}");
        assert!(again.starts_with("# Figures\n") && again.ends_with("\nafter\n"), "{again}");
        assert_eq!(write("idle", 3.0), again, "nothing new, no change");
    }
}
