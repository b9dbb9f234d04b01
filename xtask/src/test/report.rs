//! The counts and failures with which a run of tests closes.

use crate::steps::{Steps, quoted};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default, PartialEq)]
pub(super) struct Report {
    pub(super) passed: usize,
    /// The Rust tests and the whole suites that passed.
    pub(super) succeeded: Vec<String>,
    /// Names that `cargo xtask test` accepts.
    pub(super) failed: Vec<String>,
    /// The tests and suites that the deadline has cut off, or kept from starting.
    pub(super) unfinished: BTreeSet<String>,
}

impl Report {
    pub(super) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.succeeded.extend(other.succeeded);
        self.failed.extend(other.failed);
        self.unfinished.extend(other.unfinished);
    }

    /// A run without any test has not passed.
    pub(super) fn has_passed(&self) -> bool {
        self.passed > 0 && self.failed.is_empty()
    }

    /// Each step that failed or is unfinished, such as a lint, counts as one test. `all_tests` has the
    /// names of all Rust tests.
    pub(super) fn text(&self, steps: &Steps, all_tests: &[String]) -> String {
        let mut text = String::new();
        if !self.unfinished.is_empty() {
            text += "\nThese tests did not finish before the deadline. To run them:\n";
            text += &self.commands_for_unfinished(all_tests);
        }
        if !self.failed.is_empty() {
            text += "\nThese tests failed; their output is above. To repeat one, run its line:\n";
        }
        for name in &self.failed {
            text += &format!("  cargo xtask test {}\n", quoted(name.as_ref()));
        }
        let failed = self.failed.len() + steps.failures().len();
        text += &format!("\n{} passed, {failed} failed", self.passed);
        match self.unfinished.len() + steps.unfinished.len() {
            0 => text,
            count => format!("{text}, {count} unfinished"),
        }
    }

    /// One line for each crate. A program or module stands for its tests if all are unfinished.
    fn commands_for_unfinished(&self, all_tests: &[String]) -> String {
        let others =
            Vec::from_iter(all_tests.iter().filter(|test| !self.unfinished.contains(*test)));
        let mut crates = BTreeMap::<_, BTreeSet<_>>::new();
        for name in &self.unfinished {
            let separators = name.match_indices('/').chain(name.match_indices("::"));
            let mut groups = separators.map(|(at, separator)| &name[..at + separator.len()]);
            let group = groups.find(|group| !others.iter().any(|test| test.starts_with(group)));
            crates.entry(name.split('/').next()).or_default().insert(group.unwrap_or(name));
        }
        let lines = crates.into_values().map(|names| Vec::from_iter(names).join(" "));
        lines.map(|names| format!("  cargo xtask test {names}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Report, Steps};
    use crate::project::Project;

    #[test]
    fn a_report_ends_with_the_commands_that_repeat_failures_and_the_counts() {
        let failed = vec!["a/b/c::d".into(), "e.py::f[1 2]".into()];
        let report = Report { passed: 7, failed, ..Report::default() };
        let mut steps = Steps::new(&Project::find().expect("a checkout"));
        steps.attempt(|_| anyhow::bail!("lints"));
        let end = "  cargo xtask test a/b/c::d\n  cargo xtask test 'e.py::f[1 2]'\n\n\
                   7 passed, 3 failed";
        assert!(report.text(&steps, &[]).ends_with(end));
        assert!(!report.has_passed() && !Report::default().has_passed());
    }

    #[test]
    fn unfinished_tests_are_grouped_without_any_other_test() -> anyhow::Result<()> {
        let all_tests =
            ["a/p/m::done", "a/p/m::x", "a/p/n::x", "a/p/n::y", "a/q/x", "b/p/x", "web/"];
        let all_tests = all_tests.map(String::from);
        let report =
            Report { unfinished: all_tests[1..].iter().cloned().collect(), ..Report::default() };
        let text = report.text(&Steps::new(&Project::find()?), &all_tests[..6]);
        let end = ":\n  cargo xtask test a/p/m::x a/p/n:: a/q/\n  cargo xtask test b/\n  \
                   cargo xtask test web/\n\n0 passed, 0 failed, 6 unfinished";
        assert!(text.ends_with(end), "{text}");
        Ok(())
    }
}
