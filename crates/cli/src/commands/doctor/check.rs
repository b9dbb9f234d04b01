//! The result of one check of `polity doctor`.

use crate::{
    ordering::job::explain::capitalized,
    terminal::out::{Out, Tone},
};
use client::{failure::Failure, text};
use serde::Serialize;

/// How serious a result is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Severity {
    Good,
    /// The user should look at it.
    Warn,
    /// Something cannot work because of it.
    Bad,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Check {
    pub(super) check: &'static str,
    pub(super) grade: Severity,
    pub(super) text: String,
    /// What the user can do about it.
    pub(super) next: Option<String>,
}

/// The width of a check's name.
const NAME: usize = 10;
/// The width of a line.
const COLUMNS: usize = 80;

impl Check {
    fn new(check: &'static str, grade: Severity, text: impl Into<String>) -> Self {
        Self { check, grade, text: text.into(), next: None }
    }

    pub(super) fn good(check: &'static str, text: impl Into<String>) -> Self {
        Self::new(check, Severity::Good, text)
    }

    pub(super) fn warn(check: &'static str, text: impl Into<String>) -> Self {
        Self::new(check, Severity::Warn, text)
    }

    pub(super) fn bad(check: &'static str, text: impl Into<String>) -> Self {
        Self::new(check, Severity::Bad, text)
    }

    pub(super) fn failed(check: &'static str, failure: &Failure) -> Self {
        let text = format!("{}.", capitalized(&failure.message));
        Self { next: failure.next.clone(), ..Self::bad(check, text) }
    }

    pub(super) fn next(self, next: impl Into<String>) -> Self {
        Self { next: Some(next.into()), ..self }
    }

    /// Formats the result as a line with a sign, and the advice below it.
    pub(super) fn show(&self, out: Out) -> String {
        let (sign, tone) = match self.grade {
            Severity::Good => ("✓", Tone::Good),
            Severity::Warn => ("!", Tone::Warn),
            Severity::Bad => ("✗", Tone::Bad),
        };
        let indent = NAME + 4;
        let mut lines = text::wrap_words(&self.text, COLUMNS - indent);
        if let Some(next) = &self.next {
            // A command on its own line stays in one piece, so that it can be pasted.
            let (advice, commands) = next.split_once('\n').unwrap_or((next, ""));
            let words = text::wrap_words(advice, COLUMNS - indent - 2).into_iter().enumerate();
            lines.extend(
                words.map(|(at, line)| format!("{} {line}", if at == 0 { ">" } else { " " })),
            );
            lines.extend(commands.lines().map(String::from));
        }
        let lines = lines.join(&format!("\n{:indent$}", ""));
        format!("{} {:NAME$}  {lines}\n", out.paint_data(tone, sign), self.check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_fits_the_terminal() {
        let check = Check::bad("disk", "word ".repeat(40).trim_end()).next("do ".repeat(60));
        let shown = check.show(Out::new(false));
        assert!(shown.starts_with("✗ disk        word"), "{shown}");
        assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
        assert!(shown.contains("\n              > do do"), "{shown}");
    }
}
