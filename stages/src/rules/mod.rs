//! The stage `rules`: finds sequences of lines with one key, in the order of their times.

mod file;
mod matcher;

use crate::{
    Reason, Stage, Step,
    clock::{BEGINNING, Clock},
    event_time::{self, Event, Operator, watermark_of},
    inputs::{Inputs, Line},
    json,
    key::KeyFields,
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
};
use matcher::{Matcher, PartialMatch};
use std::{collections::BTreeMap, rc::Rc};

struct Rules {
    key_fields: KeyFields,
    matchers: Vec<Matcher>,
    /// Whether lines that are not late arrive in the order of their times.
    is_ordered: bool,
    /// Otherwise they wait here for the watermark: by time, input and number.
    pending: BTreeMap<(i64, usize, u64), Rc<RuleLine>>,
    next_number: u64,
    watermark: i64,
}

/// A line that waits or is part of matches.
struct RuleLine {
    /// In the order of arrival.
    number: u64,
    time: i64,
    input: usize,
    key: Rc<str>,
    quoted: u64,
    text: Box<str>,
    is_object: bool,
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    step: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let text = step.rules.ok_or("the stage has no rules; name their file with rules = \"FILE\"")?;
    let rules = file::parse(text, &mut inputs.fields)?;
    let longest_ms = rules.iter().map(|rule| rule.within_ms).max().unwrap_or(0);
    let is_ordered = inputs.names.len() == 1 && options.duration_ms("delay")?.unwrap_or(0) == 0;
    options.pin("delay", if is_ordered { "0" } else { "more than 0, or several inputs" });
    event_time::build(options, inputs, longest_ms, |key_fields| {
        key_fields.check_names(&["rule", "start", "end", "count", "lines"])?;
        Ok(Rules {
            key_fields: key_fields.clone(),
            matchers: rules.into_iter().map(Matcher::new).collect(),
            is_ordered,
            pending: BTreeMap::new(),
            next_number: 0,
            watermark: BEGINNING,
        })
    })
}

impl Rules {
    /// No later line has a time before `horizon`.
    fn feed(
        &mut self,
        inputs: &Inputs,
        line: (&Line, &Rc<RuleLine>),
        horizon: i64,
        out: &mut Output,
    ) {
        self.fire_timers(horizon, out);
        for matcher in &mut self.matchers {
            matcher.feed((inputs, &self.key_fields), line, horizon, out);
        }
    }

    /// Writes the absences whose deadlines are before a time, the earliest first.
    fn fire_timers(&mut self, time: i64, out: &mut Output) {
        loop {
            let timers = self.matchers.iter_mut().filter_map(|it| Some((it.next_timer()?, it)));
            match timers.min_by_key(|(timer, _)| *timer) {
                Some(((deadline, _), matcher)) if deadline < time => {
                    matcher.fire_timer(&self.key_fields, out);
                }
                _ => return,
            }
        }
    }
}

impl Operator for Rules {
    const WAITS: bool = false;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason> {
        let Event { line, time, key, .. } = *event;
        if time < event.watermark {
            out.late(line.record.text);
            return Ok(());
        }
        let stored = Rc::new(RuleLine {
            number: self.next_number,
            time,
            input: line.input,
            key: key.text.as_str().into(),
            quoted: key.quoted,
            text: line.record.text.into(),
            is_object: line.record.is_object,
        });
        self.next_number += 1;
        if self.is_ordered {
            let horizon = if event.is_near { time } else { self.watermark };
            self.feed(event.inputs, (line, &stored), horizon, out);
        } else {
            self.pending.insert(stored.rank(), stored);
        }
        Ok(())
    }

    fn forget(&mut self, event: &Event) {
        let (time, input) = (event.time, event.line.input);
        let mut same_time = self.pending.range((time, input, 0)..=(time, input, u64::MAX));
        match same_time.find(|(_, line)| *line.text == *event.line.record.text) {
            Some((&rank, _)) => drop(self.pending.remove(&rank)),
            None => self.matchers.iter_mut().for_each(|it| it.forget(&event.key.text, time)),
        }
    }

    fn advance(&mut self, inputs: &Inputs, clocks: &[Clock], out: &mut Output) {
        self.watermark = watermark_of(clocks);
        // Another input may still bring a line that has the time of the watermark and comes first.
        let until = self.watermark - i64::from(clocks.len() > 1);
        while let Some(entry) = self.pending.first_entry().filter(|entry| entry.key().0 <= until) {
            let stored = entry.remove();
            match stored.read(inputs) {
                Ok(line) => self.feed(inputs, (&line, &stored), stored.time, out),
                Err(reason) => out.dead(&stored.text, &reason),
            }
        }
        self.fire_timers(self.watermark, out);
    }

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()> {
        self.watermark = watermark_of(clocks);
        self.next_number = state.unsigned()?;
        self.pending = state.list(|state| RuleLine::load(state).map(|line| (line.rank(), line)))?;
        let lines: Vec<_> = state.list(RuleLine::load)?;
        state.list(|state| {
            let (name, form) = (state.text()?, state.text()?);
            let matches = state.list(|state| PartialMatch::load(state, &lines))?;
            let mut matchers = self.matchers.iter_mut();
            let unchanged = matchers.find(|it| it.rule.name == name && it.rule.form == form);
            unchanged.map_or(Some(()), |matcher| matcher.restore(matches))
        })
    }

    fn save(&self, state: &mut Encoder) {
        state.unsigned(self.next_number);
        state.list(self.pending.values(), |state, line| line.save(state));
        // Many partial matches can share a line.
        let mut lines: Vec<_> =
            self.matchers.iter().flat_map(|it| it.lines(self.watermark)).collect();
        lines.sort_unstable_by_key(|line| line.number);
        lines.dedup_by_key(|line| line.number);
        state.list(&lines, |state, line| line.save(state));
        state.list(&self.matchers, |state, matcher| {
            state.text(&matcher.rule.name);
            state.text(&matcher.rule.form);
            matcher.save(state, self.watermark, &lines);
        });
    }
}

impl RuleLine {
    fn rank(&self) -> (i64, usize, u64) {
        (self.time, self.input, self.number)
    }

    fn read<'a>(&'a self, inputs: &'a Inputs) -> Result<Line<'a>, Reason> {
        inputs.line(self.input, &self.text)
    }

    fn write(&self, out: &mut String) {
        match self.is_object {
            true => out.push_str(self.text.trim_ascii()),
            false => json::write_text(out, &self.text),
        }
    }

    fn save(&self, state: &mut Encoder) {
        state.unsigned(self.number);
        state.signed(self.time);
        state.size(self.input);
        state.text(&self.key);
        state.unsigned(self.quoted);
        state.text(&self.text);
        state.unsigned(self.is_object.into());
    }

    fn load(state: &mut Decoder) -> Option<Rc<Self>> {
        Some(Rc::new(Self {
            number: state.unsigned()?,
            time: state.signed()?,
            input: state.size()?,
            key: state.text()?.into(),
            quoted: state.unsigned()?,
            text: state.text()?.into(),
            is_object: state.unsigned()? == 1,
        }))
    }
}
