//! The counts and failures with which a run of tests closes.

use crate::steps::quoted;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Report {
    pub(super) passed: usize,
    /// Names that `cargo xtask test` accepts.
    pub(super) failed: Vec<String>,
}

impl Report {
    pub(super) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed.extend(other.failed);
    }

    /// A run without any test has not passed.
    pub(super) fn has_passed(&self) -> bool {
        self.passed > 0 && self.failed.is_empty()
    }

    /// Each failed step, such as a lint, counts as one failure.
    pub(super) fn text(&self, failed_steps: &[String]) -> String {
        let mut text = String::new();
        if !self.failed.is_empty() {
            text += "\nThese tests failed; their output is above. To repeat one, run its line:\n";
        }
        for name in &self.failed {
            text += &format!("  cargo xtask test {}\n", quoted(name.as_ref()));
        }
        let failed = self.failed.len() + failed_steps.len();
        format!("{text}\n{} passed, {failed} failed", self.passed)
    }
}

#[cfg(test)]
mod tests {
    use super::Report;

    #[test]
    fn a_report_ends_with_the_commands_that_repeat_failures_and_the_counts() {
        let report = Report { passed: 7, failed: vec!["a/b/c::d".into(), "e.py::f[1 2]".into()] };
        let end = "  cargo xtask test a/b/c::d\n  cargo xtask test 'e.py::f[1 2]'\n\n\
                   7 passed, 3 failed";
        assert!(report.text(&["lints".into()]).ends_with(end));
        assert!(!report.has_passed() && !Report::default().has_passed());
    }
}
