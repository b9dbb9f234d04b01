//! Draws the usage of the nodes as SVG: memory, open files and disk of each node, and tasks in a
//! second.

use super::usage::{ProcessUsage, Snapshot};
use std::fmt::Write as _;

// Sizes are in pixels.
const WIDTH: f64 = 860.0;
/// Height of a panel.
const PANEL: f64 = 150.0;
/// Space between two panels.
const GAP: f64 = 46.0;
/// Space for the scale at the left.
const LEFT: f64 = 62.0;
/// The colours of the nodes. Node 10 has the first colour again.
const COLOURS: [&str; 10] = [
    "#4477aa", "#ee6677", "#228833", "#ccbb44", "#66ccee", "#aa3377", "#bbbbbb", "#994455",
    "#997700", "#004488",
];

/// One diagram of the chart.
struct Panel {
    title: &'static str,
    /// For each line the seconds and values; `None` leaves a gap.
    lines: Vec<Vec<(f64, Option<f64>)>>,
}

/// Returns the chart as SVG.
pub(super) fn draw(snapshots: &[Snapshot]) -> String {
    let nodes = snapshots.iter().map(|snapshot| snapshot.nodes.len()).max().unwrap_or_default();
    let lines_of = |value: fn(&ProcessUsage) -> f64| -> Vec<_> {
        let line = |node: usize| {
            let usage = |snapshot: &Snapshot| snapshot.nodes.get(node).copied().flatten();
            snapshots
                .iter()
                .map(|snapshot| {
                    (snapshot.at.as_secs_f64(), usage(snapshot).map(|usage| value(&usage)))
                })
                .collect()
        };
        (0..nodes).map(line).collect()
    };
    let panels = [
        Panel {
            title: "memory of each node, MiB",
            lines: lines_of(|usage| mib_of(usage.memory_bytes)),
        },
        Panel { title: "open files of each node", lines: lines_of(|usage| usage.files as f64) },
        Panel {
            title: "disk of each node, MiB",
            lines: lines_of(|usage| mib_of(usage.disk_bytes)),
        },
        Panel { title: "tasks a second, all nodes", lines: vec![rates(snapshots)] },
    ];
    let height = panels.len() as f64 * (PANEL + GAP) + GAP;
    let seconds = snapshots.last().map_or(1.0, |snapshot| snapshot.at.as_secs_f64()).max(1.0);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    for (number, panel) in panels.iter().enumerate() {
        let top = GAP + number as f64 * (PANEL + GAP);
        panel.draw(&mut svg, top, seconds);
    }
    svg.push_str("</svg>\n");
    svg
}

fn mib_of(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Tasks per second between consecutive snapshots.
fn rates(snapshots: &[Snapshot]) -> Vec<(f64, Option<f64>)> {
    let rate = |pair: &[Snapshot]| {
        let seconds = (pair[1].at - pair[0].at).as_secs_f64().max(0.001);
        (pair[1].at.as_secs_f64(), Some((pair[1].tasks - pair[0].tasks) as f64 / seconds))
    };
    snapshots.windows(2).map(rate).collect()
}

/// The smallest number of 1, 2, 5, 10, 20, … that is at least `value`.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.max(1.0).log10().floor());
    [1.0, 2.0, 5.0, 10.0]
        .map(|step| step * power)
        .into_iter()
        .find(|top| *top >= value)
        .unwrap_or(value)
}

impl Panel {
    fn draw(&self, svg: &mut String, top: f64, seconds: f64) {
        let values = self.lines.iter().flatten().filter_map(|(_, value)| *value);
        let scale_max = round_up(values.fold(1.0, f64::max));
        let x = |at: f64| LEFT + at / seconds * (WIDTH - LEFT - 20.0);
        let y = |value: f64| top + PANEL - value / scale_max * PANEL;
        // Writing to a string cannot fail.
        let mut write = |text: std::fmt::Arguments<'_>| {
            let _written = svg.write_fmt(text);
        };
        let title = self.title;
        write(format_args!(
            "<text x=\"{LEFT}\" y=\"{}\" font-weight=\"bold\">{title}</text>\n",
            top - 8.0
        ));
        for share in [0.0, 0.5, 1.0] {
            let (at, value) = (y(scale_max * share), scale_max * share);
            let right = WIDTH - 20.0;
            write(format_args!(
                "<line x1=\"{LEFT}\" x2=\"{right}\" y1=\"{at:.1}\" y2=\"{at:.1}\" stroke=\"#ddd\"/>\n\
                 <text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\" fill=\"#555\">{value}</text>\n",
                LEFT - 6.0,
                at + 4.0
            ));
        }
        for fifth in 0..=5 {
            let at = seconds * f64::from(fifth) / 5.0;
            write(format_args!(
                "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"middle\" fill=\"#555\">{:.0} min</text>\n",
                x(at),
                top + PANEL + 16.0,
                at / 60.0
            ));
        }
        for (number, line) in self.lines.iter().enumerate() {
            let colour = COLOURS[number % COLOURS.len()];
            for part in line.split(|(_, value)| value.is_none()).filter(|part| !part.is_empty()) {
                let points: Vec<_> = part
                    .iter()
                    .filter_map(|(at, value)| Some(format!("{:.1},{:.1}", x(*at), y((*value)?))))
                    .collect();
                write(format_args!(
                    "<polyline fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.2\" points=\"{}\"/>\n",
                    points.join(" ")
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{draw, rates, round_up};
    use crate::live::usage::{ProcessUsage, Snapshot};
    use std::time::Duration;

    #[test]
    fn the_line_of_a_node_has_a_gap_while_the_node_is_down() {
        let usage =
            ProcessUsage { memory_bytes: 50 << 20, files: 80, threads: 9, disk_bytes: 1 << 20 };
        let snapshot = |at: u64, up: bool, tasks: u64| Snapshot {
            at: Duration::from_secs(at),
            nodes: vec![up.then_some(usage), Some(usage)],
            tasks,
        };
        let snapshots = [snapshot(0, true, 0), snapshot(10, false, 50), snapshot(20, true, 150)];
        assert_eq!(rates(&snapshots), [(10.0, Some(5.0)), (20.0, Some(10.0))]);
        // Each of three panels has a line in two parts and a whole one. The fourth has one line.
        assert_eq!(draw(&snapshots).matches("<polyline").count(), 3 * 3 + 1);
    }

    #[test]
    fn scales_end_at_a_round_number() {
        assert_eq!(
            [0.2, 1.0, 1.1, 37.0, 51.0, 100.0].map(round_up),
            [1.0, 1.0, 2.0, 50.0, 100.0, 100.0]
        );
    }
}
