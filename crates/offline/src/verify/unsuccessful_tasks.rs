//! Tasks that failed or have no result. A receipt can be genuine although its job did not succeed.

use super::row;
use crate::text::{self, reason_text};
use protocol::{End, Job, NotAgreed};
use std::collections::BTreeMap;

/// The maximum number of reasons, and of names for one reason, in a printed list.
const LISTED: usize = 20;

/// The tasks that did not succeed, each by its name and with the reason.
#[derive(Debug)]
pub(super) struct UnsuccessfulTasks {
    /// The number of all tasks, successful or not.
    all: usize,
    failed: Vec<(String, String)>,
    without_result: Vec<(String, String)>,
}

impl UnsuccessfulTasks {
    pub(super) fn of(all: usize) -> Self {
        Self { all, failed: Vec::new(), without_result: Vec::new() }
    }

    /// Adds a task that has a result, if the program failed.
    pub(super) fn add_result(&mut self, name: impl FnOnce() -> String, end: End) {
        if !end.is_success() {
            self.failed.push((name(), end.to_string()));
        }
    }

    pub(super) fn add_without_result(&mut self, name: String, why: &NotAgreed, job: &Job) {
        let why = match why {
            NotAgreed::Dissent if job.compares_native_results() => "did not repeat",
            _ => reason_text(why),
        };
        let why = why.strip_prefix("not agreed: ").unwrap_or(why);
        self.without_result.push((name, why.into()));
    }

    /// `1 of 6 tasks failed and 2 have no result`. `None` if all tasks succeeded.
    pub(super) fn summary(&self) -> Option<String> {
        let all = text::plural(self.all, "task");
        let number = |tasks: &[_]| text::format_number(tasks.len() as u64);
        let (failed, without_result) = (number(&self.failed), number(&self.without_result));
        let have = have(self.without_result.len());
        let unfinished = reason_text(&NotAgreed::Unfinished);
        match (self.failed.len(), self.without_result.len()) {
            (0, 0) => None,
            (_, 0) => Some(format!("{failed} of {all} failed")),
            (0, count) if self.without_result.iter().all(|(_, why)| why == unfinished) => {
                let are = if count == 1 { "is" } else { "are" };
                Some(format!("{without_result} of {all} {are} unfinished"))
            }
            (0, _) => Some(format!("{without_result} of {all} {have} no result")),
            _ => Some(format!("{failed} of {all} failed and {without_result} {have} no result")),
        }
    }

    /// One entry for each reason, with the names of its tasks.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = self.lines_of(&self.failed, |_| "failed".into());
        lines.extend(
            self.lines_of(&self.without_result, |count| format!("{} no result", have(count))),
        );
        lines
    }

    fn lines_of(&self, tasks: &[(String, String)], verb: impl Fn(usize) -> String) -> Vec<String> {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, reason) in tasks {
            by_reason.entry(reason).or_default().push(name);
        }
        let all = text::plural(self.all, "task");
        let line = |(reason, names): (&&str, &Vec<&str>)| {
            let count = text::format_number(names.len() as u64);
            let mut listed: Vec<_> =
                names.iter().take(LISTED).map(|name| text::escape(name)).collect();
            if names.len() > LISTED {
                listed.push(format!("and {} more", names.len() - LISTED).into());
            }
            let (verb, listed) = (verb(names.len()), listed.join(" "));
            row("--", &format!("{count} of {all} {verb} ({reason}): {listed}"))
        };
        let mut lines: Vec<_> = by_reason.iter().take(LISTED).map(line).collect();
        if by_reason.len() > LISTED {
            lines.push(row("", "and more tasks for other reasons; --json lists all"));
        }
        lines
    }

    /// The names of the tasks that failed.
    pub(super) fn failed(&self) -> Vec<&str> {
        self.failed.iter().map(|(name, _)| name.as_str()).collect()
    }

    /// The names of the tasks that have no result.
    pub(super) fn without_result(&self) -> Vec<&str> {
        self.without_result.iter().map(|(name, _)| name.as_str()).collect()
    }
}

fn have(count: usize) -> &'static str {
    if count == 1 { "has" } else { "have" }
}
