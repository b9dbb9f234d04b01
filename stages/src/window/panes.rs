//! Tumbling and sliding windows. A line goes into one pane, a span that no window begins or ends in.
//! A window is the sum of its panes, so overlap costs nothing for each line and nothing in the state.

use super::{Results, grid::Grid};
use crate::{
    Reason,
    clock::{BEGINNING, Clock},
    compute::Group,
    event_time::{Event, Operator, watermark_of},
    inputs::Inputs,
    output::Output,
    state::{Decoder, Encoder},
};
use std::{borrow::Cow, collections::BTreeMap};

/// The starts and ends of windows and panes are positions of the grid.
pub(super) struct Panes {
    results: Results,
    grid: Grid,
    lateness_ms: i64,
    watermark: i64,
    /// The end of the first window that is open.
    next_end: i64,
    /// By their starts, then by key.
    panes: BTreeMap<i64, BTreeMap<Box<str>, Group>>,
}

impl Panes {
    pub(super) fn new(results: Results, grid: Grid, lateness_ms: i64) -> Self {
        let (watermark, next_end) = (BEGINNING, grid.first_end_after(BEGINNING));
        Self { results, grid, lateness_ms, watermark, next_end, panes: BTreeMap::new() }
    }

    fn span(&self, start: i64, end: i64) -> String {
        self.results.span(self.grid.time(start), self.grid.time(end))
    }

    fn write_window(&self, end: i64, out: &mut Output) {
        let start = end - self.grid.size;
        let mut groups: BTreeMap<&str, Cow<Group>> = BTreeMap::new();
        for (key, group) in self.panes.range(start..end).flat_map(|(_, pane)| pane) {
            groups
                .entry(key)
                .and_modify(|sum| self.results.computations.merge(sum.to_mut(), group))
                .or_insert(Cow::Borrowed(group));
        }
        let span = self.span(start, end);
        for (key, group) in groups {
            self.results.write(out, key, &span, &group, false);
        }
    }

    fn write_update(&self, end: i64, key: &str, out: &mut Output) {
        let start = end - self.grid.size;
        let mut groups = self.panes.range(start..end).filter_map(|(_, pane)| pane.get(key));
        let mut sum = groups.next().expect("the window has the late line").clone();
        groups.for_each(|group| self.results.computations.merge(&mut sum, group));
        self.results.write(out, key, &self.span(start, end), &sum, true);
    }
}

impl Operator for Panes {
    const WAITS: bool = true;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason> {
        let (time, key) = (event.time, event.key.text.as_str());
        let computations = &mut self.results.computations;
        computations.read(event.inputs, event.line)?;
        let position = self.grid.position(time);
        let last_end = self.grid.last_end(position);
        if last_end <= self.grid.position(event.watermark - self.lateness_ms) {
            out.late(event.line.record.text);
            return Ok(());
        }
        let pane = self.panes.entry(self.grid.pane_start(position)).or_default();
        let group = match pane.get_mut(key) {
            Some(group) => group,
            None => pane.entry(key.into()).or_insert(computations.empty_group(event.key.quoted)),
        };
        computations.add(group, event.line, time);
        if time < self.watermark {
            let horizon = self.grid.position(self.watermark - self.lateness_ms);
            let mut end = self.grid.first_end_after(position.max(horizon));
            while end <= last_end.min(self.grid.position(self.watermark)) {
                self.write_update(end, key, out);
                end += self.grid.slide;
            }
        }
        Ok(())
    }

    fn advance(&mut self, _: &Inputs, clocks: &[Clock], out: &mut Output) {
        let watermark = watermark_of(clocks);
        if watermark == self.watermark {
            return;
        }
        self.watermark = watermark;
        let horizon = self.grid.position(watermark - self.lateness_ms);
        let watermark = self.grid.position(watermark);
        while self.next_end <= watermark {
            // Skips the windows without lines, however many they are.
            let next_pane = self.panes.range(self.next_end - self.grid.size..).next();
            let end =
                next_pane.map(|(start, _)| self.grid.first_end_after(*start).max(self.next_end));
            let Some(end) = end.filter(|end| *end <= watermark) else {
                self.next_end = self.grid.first_end_after(watermark);
                break;
            };
            self.write_window(end, out);
            self.next_end = end + self.grid.slide;
        }
        while let Some(pane) = self.panes.first_entry()
            && self.grid.last_end(*pane.key()) <= horizon
        {
            pane.remove();
        }
    }

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()> {
        self.watermark = watermark_of(clocks);
        self.next_end = self.grid.first_end_after(self.grid.position(self.watermark));
        let computations = &self.results.computations;
        let group =
            |state: &mut Decoder| Some((state.text()?.into(), computations.load_group(state)?));
        self.panes = state.list(|state| Some((state.signed()?, state.list(group)?)))?;
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        state.list(&self.panes, |state, (start, pane)| {
            state.signed(*start);
            state.list(pane, |state, (key, group)| {
                state.text(key);
                group.save(state);
            });
        });
    }
}
