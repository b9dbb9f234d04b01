//! The line with which the Python interpreter ends a task's stderr, if the script missed a file or
//! left a variable unread. It is meant for the client, which alone knows the user's files and
//! parameters. `python/interpreter/_polity/report.py` writes it.

use serde::Deserialize;

const MARK: &[u8] = b"[polity report] ";
/// The longest report.
pub const REPORT_BYTES: usize = 64 << 10;

/// What a task says about itself. Any program can print it, so nothing in it is trusted.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct TaskReport {
    /// Relative paths that the script looked for and did not find.
    pub paths: Vec<String>,
    /// Relative patterns that matched nothing.
    pub patterns: Vec<String>,
    /// Variables of the environment that it did not read.
    pub unread: Vec<String>,
}

impl TaskReport {
    /// Divides a task's stderr into the text for the user and the report.
    pub fn split(stderr: &[u8]) -> (&[u8], Self) {
        let found = || {
            let end = &stderr[stderr.len().saturating_sub(REPORT_BYTES)..];
            let line = end.strip_suffix(b"\n")?.rsplit(|byte| *byte == b'\n').next()?;
            // The script may have left its last line open.
            let report = &line[line.windows(MARK.len()).position(|text| text == MARK)?..];
            let parsed = serde_json::from_slice(&report[MARK.len()..]).ok()?;
            Some((&stderr[..stderr.len() - report.len() - 1], parsed))
        };
        found().unwrap_or((stderr, Self::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_report_at_the_end_is_taken_out() {
        let report = "[polity report] {\"paths\": [\"a\"], \"later\": 1}\n";
        for before in ["", "warning\n", "\r 50%"] {
            let stderr = format!("{before}{report}");
            let expected = TaskReport { paths: vec!["a".into()], ..TaskReport::default() };
            assert_eq!(TaskReport::split(stderr.as_bytes()), (before.as_bytes(), expected));
        }
        for stderr in ["", "\n", "[polity report] {\"paths\": 1}\n", &format!("{report}more\n")] {
            let stderr = stderr.as_bytes();
            assert_eq!(TaskReport::split(stderr), (stderr, TaskReport::default()));
        }
    }
}
