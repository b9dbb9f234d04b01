//! The table of a bench, between two comments in one of the pages.

use super::figure::{COLUMNS, Figure};
use anyhow::{Context as _, bail};
use std::{fs, path::Path};

pub(super) const PAGES: [&str; 2] = ["docs/reference/benchmarks.md", "bench/README.md"];
pub(super) const END: &str = "<!-- end of the table -->";

pub(super) fn begin(bench: &str) -> String {
    format!("<!-- cargo xtask bench {bench} -->")
}

/// Replaces the table of a bench, and the caption that says where it was measured.
pub(super) fn replace(
    root: &Path,
    bench: &str,
    caption: &str,
    figures: &[Figure],
) -> anyhow::Result<()> {
    let begin = begin(bench);
    for page in PAGES {
        let text = fs::read_to_string(root.join(page)).context(page)?;
        let Some((before, rest)) = text.split_once(&begin) else { continue };
        let (_, after) = rest.split_once(END).with_context(|| format!("{page} lacks {END}"))?;
        let text = format!("{before}{begin}\n\n{}\n{caption}\n\n{END}{after}", table(figures));
        return fs::write(root.join(page), text).context(page);
    }
    bail!("no page has the line {begin}")
}

/// Leaves out the columns that are empty in all rows.
fn table(figures: &[Figure]) -> String {
    let rows: Vec<_> = figures.iter().map(Figure::cells).collect();
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let columns: Vec<_> = (0..COLUMNS.len()).filter(is_used).collect();
    let head = [COLUMNS.map(String::from), COLUMNS.map(|_| "---".into())];
    let line = |row: &[String; 5]| {
        let cells: Vec<_> = columns.iter().map(|column| row[*column].replace('|', "\\|")).collect();
        format!("| {} |\n", cells.join(" | "))
    };
    head.iter().chain(&rows).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::{END, PAGES, begin, replace};
    use crate::bench::figure::{Figure, Unit};
    use std::fs;

    #[test]
    fn a_bench_replaces_only_its_own_table_and_caption() -> anyhow::Result<()> {
        let root = tempfile::tempdir()?;
        let section = |bench: &str, body: &str| format!("Method.\n{}{body}{END}\n", begin(bench));
        let pages = PAGES.map(|page| root.path().join(page));
        let others = [section("sweep", "\nold\n"), section("wan", "\nold\n")];
        for (page, other) in pages.iter().zip(&others) {
            fs::create_dir_all(page.with_file_name(""))?;
            fs::write(page, other)?;
        }
        fs::write(&pages[1], section("queue", "\nold\n") + &others[1])?;

        let figures = [Figure::new("a | b").with("", 2.0, Unit::Ms)];
        replace(root.path(), "queue", "Today.", &figures)?;
        let table = "\n\n| what | Polity |\n| --- | --- |\n| a \\| b | 2.00 ms |\n\nToday.\n\n";
        assert_eq!(fs::read_to_string(&pages[1])?, section("queue", table) + &others[1]);
        assert_eq!(fs::read_to_string(&pages[0])?, others[0]);
        assert!(replace(root.path(), "pool", "Today.", &figures).is_err());
        Ok(())
    }
}
