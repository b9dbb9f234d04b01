//! Shows a step that may take minutes: a bar on a terminal, occasional lines elsewhere.

use super::out::Out;
use client::{
    job::compilation::{LinePace, percent},
    text,
};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    cell::{OnceCell, RefCell},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

/// A step that ends within this time is not shown.
const QUIET: Duration = Duration::from_secs(2);
/// The pause before each line about a step that cannot tell its progress.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// Dropping it removes the bar.
pub(crate) struct StepDisplay {
    out: Out,
    started: Instant,
    bar: OnceCell<ProgressBar>,
    lines: RefCell<LinePace>,
}

impl StepDisplay {
    pub(crate) fn new(out: Out) -> Self {
        Self { out, started: Instant::now(), bar: OnceCell::new(), lines: RefCell::default() }
    }

    /// Says what happens now, and how many thousandths of it are done if that is known.
    pub(crate) fn show(&self, step: &str, permille: Option<u16>) {
        let elapsed = self.started.elapsed();
        if elapsed < QUIET {
            return;
        }
        let message = match permille {
            Some(permille) => format!("{step}: {}%", percent(permille)),
            None => step.into(),
        };
        if self.out.terminal {
            let bar = self.bar.get_or_init(|| new_bar(elapsed));
            bar.set_position(permille.unwrap_or(1_000).into());
            bar.set_message(message);
        } else if self.lines.borrow_mut().is_due() {
            self.out.print_message(format!("{message} (after {})", text::format_duration(elapsed)));
        }
    }
}

/// Names a slow step now and then until the result is dropped, even if the step blocks its thread.
#[must_use]
pub(crate) fn remind(out: Out, step: &'static str) -> mpsc::Sender<()> {
    let started = Instant::now();
    repeat(REMINDER_INTERVAL, move || {
        out.print_message(format!("{step} (after {})", text::format_duration(started.elapsed())));
    })
}

fn repeat(interval: Duration, act: impl Fn() + Send + 'static) -> mpsc::Sender<()> {
    let (guard, dropped) = mpsc::channel();
    thread::spawn(move || {
        while dropped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            act();
        }
    });
    guard
}

fn new_bar(elapsed: Duration) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(1_000), ProgressDrawTarget::stderr_with_hz(10));
    let style = ProgressStyle::with_template("{elapsed:>4} {bar:20} {msg}");
    let bar = bar.with_style(style.expect("the template is right")).with_elapsed(elapsed);
    bar.enable_steady_tick(Duration::from_millis(500));
    bar
}

impl Drop for StepDisplay {
    fn drop(&mut self) {
        if let Some(bar) = self.bar.get() {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reminder_repeats_while_the_caller_blocks_and_ends_with_its_guard() {
        let (print, lines) = mpsc::channel();
        let guard = repeat(Duration::from_millis(1), move || print.send(()).unwrap());
        assert_eq!(lines.iter().take(2).count(), 2);
        drop(guard);
        assert!(lines.iter().nth(100_000).is_none());
    }
}
