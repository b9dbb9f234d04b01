//! Session windows: the lines of a key that follow each other by less than a gap.

use super::Results;
use crate::{
    Reason,
    clock::{BEGINNING, Clock},
    compute::Group,
    event_time::{Event, Operator, watermark_of},
    inputs::Inputs,
    output::Output,
    state::{Decoder, Encoder},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

pub(super) struct Sessions {
    results: Results,
    gap_ms: i64,
    lateness_ms: i64,
    watermark: i64,
    /// By key and end. The sessions of a key do not overlap.
    sessions: BTreeMap<(Rc<str>, i64), Session>,
    /// The ends and keys of the sessions that end after the watermark.
    open: BTreeSet<(i64, Rc<str>)>,
}

struct Session {
    start: i64,
    group: Group,
    /// Whether the output has a result for some of its lines.
    is_written: bool,
}

impl Sessions {
    pub(super) fn new(results: Results, gap_ms: i64, lateness_ms: i64) -> Self {
        let (sessions, open) = Default::default();
        Self { results, gap_ms, lateness_ms, watermark: BEGINNING, sessions, open }
    }

    /// The start and end of the key's first session that ends after a time.
    fn first_after(&self, key: &Rc<str>, time: i64) -> Option<(i64, i64)> {
        let ((found, end), session) = self.sessions.range((key.clone(), time + 1)..).next()?;
        (found == key).then_some((session.start, *end))
    }
}

impl Operator for Sessions {
    const WAITS: bool = true;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason> {
        self.results.computations.read(event.inputs, event.line)?;
        let (time, key) = (event.time, Rc::from(event.key.text.as_str()));
        // An older line could touch a session that is forgotten, unless it lies inside a later one.
        let horizon = event.watermark - self.lateness_ms;
        if time < horizon && self.first_after(&key, horizon).is_none_or(|(start, _)| start > time) {
            out.late(event.line.record.text);
            return Ok(());
        }
        let computations = &self.results.computations;
        let mut merged: Option<Session> = None;
        let mut end = time + self.gap_ms;
        while let Some((start, other_end)) = self.first_after(&key, time)
            && start < time + self.gap_ms
        {
            let other = self.sessions.remove(&(key.clone(), other_end)).expect("it was found");
            self.open.remove(&(other_end, key.clone()));
            end = end.max(other_end);
            match &mut merged {
                None => merged = Some(other),
                Some(session) => {
                    computations.merge(&mut session.group, &other.group);
                    session.is_written |= other.is_written;
                }
            }
        }
        let mut session = merged.unwrap_or_else(|| {
            let group = computations.empty_group(event.key.quoted);
            Session { start: time, group, is_written: false }
        });
        session.start = session.start.min(time);
        computations.add(&mut session.group, event.line, time);
        if end <= self.watermark {
            let span = self.results.span(session.start, end);
            self.results.write(out, &key, &span, &session.group, true);
            session.is_written = true;
        } else {
            self.open.insert((end, key.clone()));
        }
        self.sessions.insert((key, end), session);
        Ok(())
    }

    fn advance(&mut self, _: &Inputs, clocks: &[Clock], out: &mut Output) {
        self.watermark = watermark_of(clocks);
        while self.open.first().is_some_and(|(end, _)| *end <= self.watermark)
            && let Some((end, key)) = self.open.pop_first()
        {
            let session = self.sessions.get_mut(&(key.clone(), end)).expect("it is open");
            let span = self.results.span(session.start, end);
            self.results.write(out, &key, &span, &session.group, session.is_written);
            session.is_written = true;
        }
    }

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()> {
        self.watermark = watermark_of(clocks);
        self.sessions = state.list(|state| {
            let (key, end) = (state.text()?.into(), state.signed()?);
            let (start, is_written) = (end - state.signed()?, state.unsigned()? == 1);
            let group = self.results.computations.load_group(state)?;
            Some(((key, end), Session { start, group, is_written }))
        })?;
        let open = self.sessions.keys().filter(|(_, end)| *end > self.watermark);
        self.open = open.map(|(key, end)| (*end, key.clone())).collect();
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        let horizon = self.watermark - self.lateness_ms;
        let kept = self.sessions.iter().filter(|((_, end), _)| *end > horizon);
        state.list(kept, |state, ((key, end), session)| {
            state.text(key);
            state.signed(*end);
            state.signed(end - session.start);
            state.unsigned(session.is_written.into());
            session.group.save(state);
        });
    }
}
