//! The tests that are not written in Rust. All belong to `--systems`.

use super::{
    report::Report,
    runner::{Test, with_timeout},
    tools::{self, Tool},
};
use crate::{filecoin, project::Project, python_package, steps::Steps, web::WebTools};
use std::path::PathBuf;

/// Only ends a suite that hangs. On two slow cores, the Linux tasks take 80 minutes.
const TIMEOUT_MINUTES: u32 = 180;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Suite {
    Filecoin,
    Pages,
    /// The tests of the Python package that are marked `scientific`.
    Scientific,
    /// Those of Linux tasks, in `python/tests/linux`.
    Linux,
    /// Its other tests.
    Python,
}

impl Suite {
    pub(super) const ALL: [Self; 5] =
        [Self::Filecoin, Self::Pages, Self::Scientific, Self::Linux, Self::Python];

    pub(super) fn names() -> [String; 5] {
        Self::ALL.map(|suite| suite.prefix().into())
    }

    /// The start of its tests' names. The rest is a path below the suite's directory.
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Self::Filecoin => "filecoin/",
            Self::Pages => "web/",
            Self::Scientific => "scientific/",
            Self::Linux => "linux/",
            Self::Python => "python/",
        }
    }

    pub(super) fn directory(self) -> &'static str {
        match self {
            Self::Filecoin => "examples/filecoin",
            Self::Pages => "web",
            Self::Scientific | Self::Linux | Self::Python => "python",
        }
    }

    pub(super) fn tools(self) -> &'static [Tool] {
        match self {
            // Helia brings a Node.js that is new enough.
            Self::Filecoin => &[Tool::Helia, Tool::FilecoinSdk],
            Self::Pages => &[Tool::Servers, Tool::SmallInterpreters, Tool::Browser],
            Self::Scientific => &[Tool::PythonTools, Tool::UsersInterpreter, Tool::Models],
            Self::Linux => &[
                Tool::Namespaces,
                Tool::SmallInterpreters,
                Tool::PythonTools,
                Tool::LinuxEnvironment,
            ],
            Self::Python => &[
                Tool::Namespaces,
                Tool::Servers,
                Tool::SmallInterpreters,
                Tool::Guests,
                Tool::PythonTools,
            ],
        }
    }

    /// Checks formatting, lints and types.
    pub(super) fn lint(self, project: &Project, steps: &mut Steps) -> anyhow::Result<()> {
        match self {
            Self::Pages => WebTools::installed(project)?.lint(steps),
            Self::Filecoin | Self::Scientific | Self::Linux => {}
            Self::Python => python_package::lint(project, steps),
        }
        Ok(())
    }

    /// The process that runs the tests at `path`, or all.
    pub(super) fn test(
        self,
        project: &Project,
        steps: &Steps,
        path: Option<&str>,
    ) -> anyhow::Result<Test> {
        let pytest = |marks: &str| {
            let program = project.python_tools().join("bin/pytest");
            let mut command = with_timeout(steps, TIMEOUT_MINUTES, program);
            command
                .args(["-p", "no:cacheprovider", "--color=no", "-rpfEs", "-m", marks])
                .args(path);
            command.args(["--continue-on-collection-errors", "--verbosity=1"]);
            command.current_dir(project.root.join("python")).env("PYTHONDONTWRITEBYTECODE", "1");
            command
        };
        let node = |program: PathBuf, directory: PathBuf, all: &str| {
            let mut command = with_timeout(steps, TIMEOUT_MINUTES, program);
            command.args(["--test", "--test-concurrency=1", "--test-reporter=spec"]);
            command.arg(path.unwrap_or(all)).current_dir(directory).env("FORCE_COLOR", "0");
            command
        };
        let (mut command, parse): (_, fn(&str) -> Report) = match self {
            Self::Filecoin => {
                let command =
                    node(project.helia().join("node"), filecoin::sources(project), "*.test.js");
                (command, |text| Self::Filecoin.parse_node(text))
            }
            Self::Pages => {
                let web = WebTools::installed(project)?;
                (node(web.node, web.directory, "tests/*.test.js"), |text| {
                    Self::Pages.parse_node(text)
                })
            }
            Self::Scientific => (pytest("scientific"), |text| Self::Scientific.parse_pytest(text)),
            Self::Linux => (pytest("linux"), |text| Self::Linux.parse_pytest(text)),
            Self::Python => {
                (pytest("not scientific and not linux"), |text| Self::Python.parse_pytest(text))
            }
        };
        command.envs(tools::environment(project)).env("POLITY", project.debug_polity());
        command.env("POLITY_RELEASED", project.root.join("crates/node/tests/released"));
        if self == Self::Scientific {
            // The program must find the users' interpreter by itself.
            command.env_remove("POLITY_PYTHON");
        }
        if self == Self::Linux {
            command.env("POLITY_ENVIRONMENTS", tools::linux_environments(project));
        }
        if let (Self::Python, Some(path)) = (self, path) {
            eprintln!("\nTests marked `scientific` run with: cargo xtask test scientific/{path}");
        }
        let name = format!("{}{}", self.prefix(), path.unwrap_or_default());
        Ok(Test { name, command, starts_nodes: true, parse })
    }

    /// Reads pytest's short summary, or its progress if it was cut off. A skipped test has failed.
    fn parse_pytest(self, output: &str) -> Report {
        let mut report = Report::default();
        for line in output.lines().skip_while(|line| !line.contains("short test summary info")) {
            let failed = match line.split_once(' ') {
                Some(("PASSED", _)) => {
                    report.passed += 1;
                    None
                }
                Some(("FAILED" | "ERROR", rest)) => rest.split(" - ").next(),
                Some(("SKIPPED", rest)) => rest.split([' ', ':']).nth(1),
                _ => None,
            };
            report.failed.extend(failed.map(|path| format!("{}{path}", self.prefix())));
        }
        if report == Report::default() {
            let failed = output.lines().filter_map(failure_in_progress);
            report.failed.extend(failed.map(|path| format!("{}{path}", self.prefix())));
        }
        report
    }

    /// Reads the summary of Node's test runner. A failed test goes by the name of its file, or by
    /// that of the suite if the runner was cut off.
    fn parse_node(self, output: &str) -> Report {
        let after =
            |start: &'static str| output.lines().filter_map(move |line| line.strip_prefix(start));
        let files = after("test at ").filter_map(|place| place.split(':').next());
        let skipped = after("ℹ skipped ").filter(|count| *count != "0").map(|_| "");
        let mut failed = Vec::from_iter(files.chain(skipped));
        if failed.is_empty() && output.lines().any(|line| line.trim().starts_with(['✖', '﹣'])) {
            failed.push("");
        }
        Report {
            passed: after("ℹ pass ").find_map(|count| count.parse().ok()).unwrap_or(0),
            failed: failed.iter().map(|file| self.prefix().to_owned() + file).collect(),
            ..Report::default()
        }
    }
}

/// The test that has failed in a line of pytest's progress; empty if pytest could not load a file.
fn failure_in_progress(line: &str) -> Option<&str> {
    if line.starts_with("collecting ") {
        return (line.contains(" error") || line.contains(" skipped")).then_some("");
    }
    let (test, _) =
        [" FAILED", " ERROR", " SKIPPED"].iter().find_map(|word| line.split_once(word))?;
    (test.starts_with("tests/") && !line.contains(" PASSED")).then_some(test)
}

#[cfg(test)]
mod tests {
    use super::Suite;

    #[test]
    fn failed_and_skipped_tests_of_python_are_named() {
        let report = Suite::Python.parse_pytest(
            "ERROR in the log of a node\n\
             ==== short test summary info ====\n\
             PASSED tests/a.py::one\n\
             FAILED tests/a.py::two[x y] - assert 1 - 1\n\
             ERROR tests/b.py\n\
             SKIPPED [1] tests/c.py:12: could not import 'joblib'\n",
        );
        assert_eq!(report.passed, 1);
        let failed = ["python/tests/a.py::two[x y]", "python/tests/b.py", "python/tests/c.py"];
        assert_eq!(report.failed, failed);
    }

    #[test]
    fn failed_and_skipped_tests_of_the_pages_are_named() {
        let report =
            Suite::Pages.parse_node("ℹ pass 34\nℹ skipped 0\n\ntest at tests/view.test.js:27:1\n");
        assert_eq!(report.passed, 34);
        assert_eq!(report.failed, ["web/tests/view.test.js"]);
        assert_eq!(Suite::Pages.parse_node("ℹ pass 34\nℹ skipped 1\n").failed, ["web/"]);
    }

    #[test]
    fn a_suite_that_is_cut_off_keeps_its_failures() {
        let good = "collecting ... collected 9 items / 1 deselected / 8 selected\n\
                    tests/a.py::one[an ERROR] PASSED [ 12%]\ntests/a.py::two[x y] ";
        let python = |output: &str| Suite::Python.parse_pytest(output).failed;
        assert!(python(good).is_empty());
        for word in ["FAILED", "ERROR", "SKIPPED (why)"] {
            assert_eq!(python(&format!("{good}{word} [ 25%]")), ["python/tests/a.py::two[x y]"]);
        }
        assert_eq!(python(&good.replace("deselected", "error")), ["python/"]);
        assert!(Suite::Pages.parse_node("✔ one (1ms)\n").failed.is_empty());
        assert_eq!(Suite::Pages.parse_node("✖ one (1ms)\n✔ two (1ms)\n").failed, ["web/"]);
    }
}
