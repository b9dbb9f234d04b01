//! A progress bar for bytes or tasks, shown on terminals only.

use crate::terminal::out::Out;
use client::{content::restore::Observer, text};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::time::{Duration, Instant};

/// What the bar counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BarUnit {
    Bytes,
    Tasks,
}

/// A progress bar, invisible if stderr is not a terminal.
pub(crate) struct Bar {
    unit: BarUnit,
    bar: Option<ProgressBar>,
    started: Instant,
    out: Out,
}

impl Bar {
    /// A bar for `of_bytes` bytes, or for an unknown number of them.
    pub(crate) fn new(out: Out, of_bytes: Option<u64>) -> Self {
        Self::of(BarUnit::Bytes, out, of_bytes)
    }

    /// A bar for tasks whose number is not known yet.
    pub(crate) fn of_tasks(out: Out) -> Self {
        Self::of(BarUnit::Tasks, out, None)
    }

    fn of(unit: BarUnit, out: Out, all: Option<u64>) -> Self {
        let bar = out.terminal.then(|| {
            let target = ProgressDrawTarget::stderr_with_hz(10);
            let bar = ProgressBar::with_draw_target(all, target);
            bar.set_style(style(unit, all.is_some()));
            bar.enable_steady_tick(Duration::from_millis(500));
            bar
        });
        Self { unit, bar, started: Instant::now(), out }
    }

    pub(crate) fn add(&self, more: u64) {
        if let Some(bar) = &self.bar {
            bar.inc(more);
        }
    }

    pub(crate) fn set(&self, done: u64, all: Option<u64>) {
        self.set_total(all);
        self.bar.iter().for_each(|bar| bar.set_position(done));
    }

    pub(crate) fn set_total(&self, all: Option<u64>) {
        let Some(bar) = &self.bar else { return };
        if all.is_some() && bar.length() != all {
            bar.set_style(style(self.unit, true));
            bar.set_length(all.unwrap_or_default());
        }
    }

    /// Hides the bar while `work` shows its own progress.
    pub(crate) fn hide_during<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(work),
            None => work(),
        }
    }

    /// Removes the bar and returns how long it existed.
    pub(crate) fn close(&self) -> Duration {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        self.started.elapsed()
    }
}

impl Observer for Bar {
    fn written(&self, bytes: u64) {
        self.add(bytes);
    }

    fn message(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| self.out.print_message(text)),
            None => self.out.print_message(text),
        }
    }
}

fn style(unit: BarUnit, is_bounded: bool) -> ProgressStyle {
    let template = match (unit, is_bounded) {
        (BarUnit::Bytes, true) => {
            "{elapsed:>4} {bar:20} {binary_bytes} of {binary_total_bytes}, {binary_bytes_per_sec}"
        }
        (BarUnit::Bytes, false) => "{elapsed:>4} {spinner} {binary_bytes}, {binary_bytes_per_sec}",
        (BarUnit::Tasks, true) => "{elapsed:>4} {bar:20} {human_pos} of {human_len} tasks",
        (BarUnit::Tasks, false) => "{elapsed:>4} {spinner}",
    };
    ProgressStyle::with_template(template).expect("the template is right")
}

/// Formats an amount with its time and rate: `4.0 GiB in 2.0 s (2.0 GiB/s)`.
pub(crate) fn rate(bytes: u64, time: Duration) -> String {
    let size = text::format_size(bytes);
    let lasting = text::format_duration(time);
    let seconds = time.as_secs_f64();
    // A rate over so short a time would mean nothing.
    if seconds < 0.1 || bytes == 0 {
        return format!("{size} in {lasting}");
    }
    format!("{size} in {lasting} ({}/s)", text::format_size((bytes as f64 / seconds) as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bar_has_a_style() {
        for unit in [BarUnit::Bytes, BarUnit::Tasks] {
            for is_bounded in [true, false] {
                style(unit, is_bounded);
            }
        }
    }

    #[test]
    fn a_rate_is_shown_unless_the_time_was_too_short() {
        assert_eq!(rate(2 << 30, Duration::from_secs(2)), "2.0 GiB in 2.0 s (1.0 GiB/s)");
        assert_eq!(rate(5, Duration::from_millis(3)), "5 B in 3 ms");
    }
}
