//! The table of headline figures in `docs/reference/benchmarks.md`. All its rows come from one
//! commit and one kind of machine.

use super::figure::Figure;

/// The benches with headline figures, in the order of the table.
pub(super) const BENCHES: [&str; 5] = ["programs", "wan", "sweep", "pool", "models"];
pub(super) const WAN_ROW: &str = "shared-far";

/// Whether `--summary` leaves out some loads of a bench.
pub(super) fn shortens(bench: &str) -> bool {
    BENCHES.contains(&bench)
        || ["ledger", "snapshots", "streams", "scale", "kv", "accounts"].contains(&bench)
}

const HEAD: &str = "\
| bench | what | Polity | compared with | ratio | goal |
| --- | --- | --- | --- | --- | --- |
";

/// The table with the figures of one bench. Other benches keep their rows only if those have the
/// same `origin`, which names the machine and the commit.
pub(super) fn replace(table: &str, origin: &str, bench: &str, figures: &[Figure]) -> String {
    let caption = format!("Measured with {origin}.");
    let kept = if table.lines().any(|line| line == caption) { table } else { "" };
    let mut text = format!("{caption}\n\n{HEAD}");
    for name in BENCHES {
        let prefix = format!("| `{name}` |");
        let mut rows: Vec<String> = if name == bench {
            let headlines = figures.iter().filter_map(Figure::headline_cells);
            headlines.map(|cells| format!("{prefix} {} |", cells.join(" | "))).collect()
        } else {
            kept.lines().filter(|line| line.starts_with(&prefix)).map(String::from).collect()
        };
        if rows.is_empty() {
            rows.push(format!("{prefix} not measured | | | | |"));
        }
        text.extend(rows.into_iter().map(|row| row + "\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::replace;
    use crate::bench::figure::{Figure, Goal, Unit};

    #[test]
    fn the_table_holds_the_figures_of_one_commit() {
        let rate = |title: &str, value| Figure::new(title).with("", value, Unit::PerS);
        let figures = |value| {
            let (peer, goal) = (rate("peer", 100.0), Some(Goal::AtLeast(2.0)));
            [rate("a", value).headline("tasks", "", &peer, goal), rate("detail", value)]
        };
        let one = replace("", "commit a", "sweep", &figures(150.0));
        let two = replace(&one, "commit a", "pool", &figures(300.0));
        let rows = "| `sweep` | tasks | 150/s | peer: 100/s | **1.50** | ≥ 2, missed |\n\
                    | `pool` | tasks | 300/s | peer: 100/s | **3.00** | ≥ 2, met |\n";
        assert!(two.contains(rows) && !two.contains("detail"), "{two}");
        assert_eq!(replace(&two, "commit a", "sweep", &figures(150.0)), two);
        let later = replace(&two, "commit b", "pool", &figures(400.0));
        assert!(later.contains("400/s") && later.contains("| `sweep` | not measured"), "{later}");
    }
}
