//! The table of all figures in `bench/README.md`. It has one row for each measurement: the latest.

use super::figure::Figure;
use anyhow::Context as _;
use std::{fs, path::Path};

const BEGIN: &str = "<!-- cargo xtask bench: begin -->";
const END: &str = "<!-- cargo xtask bench: end -->";
const HEAD: &str = "\
| what | goal | measured | | beside it, in the same run |
| --- | --- | --- | --- | --- |
";
/// The name of the rows that come from other commands. No bench replaces them.
const BY_HAND: &str = "by hand";
/// The start of the row that opens a section, which holds the figures of one run.
const HEADING: &str = "| **";

/// The results of one run of a bench.
pub(crate) struct BenchRun<'a> {
    pub(crate) bench: &'a str,
    /// Whether the run left out some loads, whose earlier rows must stay.
    pub(crate) is_part: bool,
    pub(crate) machine: &'a str,
    pub(crate) figures: &'a [Figure],
}

impl BenchRun<'_> {
    /// One row with the date and the machine, and one for each figure.
    fn section(&self) -> Vec<String> {
        let option = if self.is_part { " --summary" } else { "" };
        let mut rows =
            vec![format!("{HEADING}{}{option}**, {} | | | | |", self.bench, self.machine)];
        for figure in self.figures {
            let cells = figure.cells().map(|cell| cell.replace('|', "\\|"));
            rows.push(format!("| {} |", cells.join(" | ")));
        }
        rows
    }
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

/// Adds the rows of a run, and removes those that it supersedes. `order` lists all benches in the
/// order of the table.
pub(crate) fn replace(table: &str, order: &[&str], run: &BenchRun) -> String {
    let new_rows = run.section();
    let is_superseded = |old: &str| new_rows.iter().any(|new| title(new) == title(old));
    let mut rows = Vec::new();
    for &bench in order.iter().chain([&BY_HAND]) {
        if bench != run.bench {
            rows.extend(section(table, &format!("{bench} --summary")));
            rows.extend(section(table, bench));
            continue;
        }
        rows.extend(new_rows.iter().map(String::as_str));
        if run.is_part {
            rows.extend(section(table, bench).into_iter().filter(|row| !is_superseded(row)));
        }
    }
    format!("{HEAD}{}\n", rows.join("\n"))
}

/// The rows of an existing section, with its heading.
fn section<'a>(table: &'a str, name: &str) -> Vec<&'a str> {
    let start = format!("{HEADING}{name}**");
    let mut rows = table.trim().lines().skip_while(|row| !row.starts_with(&start));
    let heading = rows.next();
    heading.into_iter().chain(rows.take_while(|row| !row.starts_with(HEADING))).collect()
}

/// The first cell of a row without its remarks, which differ between runs.
fn title(row: &str) -> &str {
    let cell = row.split_once(" | ").map_or(row, |(cell, _)| cell);
    cell.split_once(" (").map_or(cell, |(title, _)| title)
}

#[cfg(test)]
mod tests {
    use super::{BEGIN, BenchRun, END, replace, update};
    use crate::bench::figure::{Figure, Unit};
    use std::fs;

    #[test]
    fn a_bench_replaces_only_its_own_rows() {
        let order = ["warm", "sweep", "idle"];
        let file = tempfile::NamedTempFile::new().expect("a file");
        assert!(update(file.path(), str::to_string).is_err(), "it has no markers");
        let hand = "| **by hand**, once | | | | |\n| found | – | 9 | – | – |\n";
        fs::write(&file, format!("# Figures\n\n{BEGIN}\n{hand}\n{END}\nafter\n")).expect("a file");
        let write = |name: &str, value: f64| {
            let figures = &[Figure::new("a | b").with("", value, Unit::Ms)];
            let run = BenchRun { bench: name, is_part: false, machine: "today", figures };
            update(file.path(), |table| replace(table, &order, &run)).expect("markers");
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

    #[test]
    fn whole_and_partial_runs_leave_one_row_for_each_measurement() {
        let write = |table: &str, is_part: bool, day: &str| {
            let all = ["load", "load, heavy"].map(|title| Figure::new(title).note(day));
            let figures = if is_part { &all[..1] } else { &all[..] };
            replace(table, &["sweep"], &BenchRun { bench: "sweep", is_part, machine: day, figures })
        };
        let whole = write("", false, "Monday");
        let mixed = write(&write(&whole, true, "Tuesday"), true, "Friday");
        let kept = ["--summary**, Friday", "load (Friday)", "sweep**, Monday", "heavy (Monday)"];
        assert!(kept.map(|part| mixed.find(part).expect(part)).is_sorted(), "{mixed}");
        assert!(!mixed.contains("load (Monday)") && !mixed.contains("Tuesday"), "{mixed}");
        assert_eq!(write(&mixed, false, "Monday"), whole);
    }
}
