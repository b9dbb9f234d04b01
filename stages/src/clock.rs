//! The event time of one input. A line that is far ahead moves it only if the following lines agree.

use crate::state::{Decoder, Encoder};
use std::collections::VecDeque;

/// Before and after all times, with room to add and subtract durations.
pub(crate) const BEGINNING: i64 = i64::MIN / 4;
pub(crate) const END: i64 = i64::MAX / 4;
/// A vote that stays undecided ends when so many times `confirm` lines wait.
const WAITING_FACTOR: usize = 10;

#[derive(Clone, Copy)]
pub(crate) struct ClockOptions {
    pub(crate) delay_ms: i64,
    /// How far one line alone may move the clock.
    pub(crate) jump_ms: i64,
    /// The lead in votes that decides about a line that is further ahead.
    pub(crate) confirm: u32,
}

pub(crate) struct Clock {
    options: ClockOptions,
    latest: i64,
    /// It does not go back when the option `delay` grows.
    pub(crate) watermark: i64,
    /// In the order of arrival.
    waiting: VecDeque<WaitingLine>,
}

pub(crate) struct WaitingLine {
    pub(crate) time: i64,
    pub(crate) text: String,
    /// Votes for it minus votes against it.
    lead: i64,
}

pub(crate) enum Decision {
    Confirmed(WaitingLine),
    Refuted(WaitingLine),
}

impl Clock {
    pub(crate) fn new(options: ClockOptions) -> Self {
        Self { options, latest: BEGINNING, watermark: BEGINNING, waiting: VecDeque::new() }
    }

    pub(crate) fn has_started(&self) -> bool {
        self.latest != BEGINNING
    }

    /// The time near which the next line is expected.
    pub(crate) fn recent(&self) -> i64 {
        self.waiting.back().map_or(self.latest, |line| line.time)
    }

    /// Counts the votes of a new line on those that wait.
    pub(crate) fn vote(&mut self, time: i64) {
        for line in &mut self.waiting {
            line.lead += if time >= line.time - self.options.jump_ms { 1 } else { -1 };
        }
    }

    /// Returns whether a new line is near. Otherwise it waits for votes.
    pub(crate) fn admit(&mut self, time: i64, text: &str) -> bool {
        let is_near = self.is_near(time);
        if !is_near {
            self.waiting.push_back(WaitingLine { time, text: text.into(), lead: 0 });
        }
        is_near
    }

    fn is_near(&self, time: i64) -> bool {
        time <= self.latest + self.options.jump_ms
    }

    pub(crate) fn advance(&mut self, time: i64) {
        self.latest = self.latest.max(time);
        self.watermark = self.watermark.max(self.latest - self.options.delay_ms);
    }

    /// Takes the first waiting line whose vote is decided. At the end of the input all votes are.
    pub(crate) fn decide(&mut self, has_ended: bool) -> Option<Decision> {
        let confirm = i64::from(self.options.confirm);
        // The first line has no time to be compared with, and results should not wait long for it.
        let needed = if self.has_started() { confirm } else { 1 };
        let is_confirmed = |line: &WaitingLine| line.lead >= needed || self.is_near(line.time);
        let is_full = self.waiting.len() > WAITING_FACTOR * self.options.confirm as usize;
        let decided = self.waiting.iter().position(|it| is_confirmed(it) || it.lead <= -confirm);
        let index = decided.or((has_ended || is_full).then_some(0))?;
        let line = self.waiting.remove(index)?;
        // A tie is no reason to move the clock while more lines may come.
        let is_true =
            self.is_near(line.time) || line.lead >= needed || (has_ended && line.lead >= 0);
        Some(if is_true { Decision::Confirmed(line) } else { Decision::Refuted(line) })
    }

    pub(crate) fn save(&self, state: &mut Encoder) {
        state.signed(self.latest);
        state.signed(self.watermark);
        state.list(&self.waiting, |state, line| {
            state.signed(line.time);
            state.text(&line.text);
            state.signed(line.lead);
        });
    }

    pub(crate) fn load(&mut self, state: &mut Decoder) -> Option<()> {
        (self.latest, self.watermark) = (state.signed()?, state.signed()?);
        self.waiting = state.list(|state| {
            let (time, text) = (state.signed()?, state.text()?.into());
            Some(WaitingLine { time, text, lead: state.signed()? })
        })?;
        Some(())
    }
}
