//! The stage `dedup`: passes the first line of each key, and remembers keys for a time or up to a count.

use crate::{
    Reason, Stage, Step,
    clock::{BEGINNING, Clock},
    event_time::{self, Event, Operator, watermark_of},
    inputs::{Inputs, Line},
    key::{Key, KeyFields},
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
};
use sha2::{Digest as _, Sha256};
use std::{
    collections::{BTreeSet, VecDeque},
    rc::Rc,
};

pub(crate) const OPTIONS: &[&str] = &["within", "last", "line", "by"];

/// Keys of this length or more are remembered by so many bytes of their SHA-256.
const DIGEST_BYTES: usize = 20;
const MOST_KEYS: u32 = 100_000_000;

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let is_by_line = options.flag("line")? || !(options.has("key") || options.has("by"));
    options.pin("line", is_by_line);
    if let Some(most) = options.count("last", MOST_KEYS)? {
        options.refuse_beside("last", &[&["within"], event_time::OPTIONS].concat())?;
        options.pin("last", "a count");
        let key_fields = KeyFields::new(options, inputs)?;
        let (key, order, known) = Default::default();
        let most = most as usize;
        return Ok(Box::new(ByCount { key_fields, key, is_by_line, most, order, known }));
    }
    let within_ms = options.duration_ms("within")?.ok_or_else(|| {
        options.missing("within", "how long a key is remembered; or last, how many keys are")
    })?;
    options.pin("within", "a duration");
    event_time::build(options, inputs, within_ms, |_| {
        Ok(ByTime { is_by_line, within_ms, watermark: BEGINNING, passed: BTreeSet::new() })
    })
}

/// What is remembered of a line.
fn identity(is_by_line: bool, line: &Line, key: &Key) -> Rc<[u8]> {
    let text = if is_by_line { line.record.text } else { &key.text };
    match text.len() {
        ..DIGEST_BYTES => text.as_bytes().into(),
        _ => Sha256::digest(text)[..DIGEST_BYTES].into(),
    }
}

struct ByCount {
    key_fields: KeyFields,
    key: Key,
    is_by_line: bool,
    most: usize,
    /// The oldest first.
    order: VecDeque<Rc<[u8]>>,
    known: BTreeSet<Rc<[u8]>>,
}

impl Stage for ByCount {
    fn handle(&mut self, inputs: &Inputs, line: &Line, out: &mut Output) -> Result<(), Reason> {
        self.key_fields.read(inputs, line, &mut self.key)?;
        let identity = identity(self.is_by_line, line, &self.key);
        if self.known.insert(identity.clone()) {
            out.pass(line.record.text);
            self.order.push_back(identity);
        }
        while self.order.len() > self.most
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        Ok(())
    }

    fn load(&mut self, state: &mut Decoder) -> Option<()> {
        self.order = state.list(|state| state.bytes().map(Rc::from))?;
        self.known = self.order.iter().cloned().collect();
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        state.list(&self.order, |state, identity| state.bytes(identity));
    }
}

struct ByTime {
    is_by_line: bool,
    within_ms: i64,
    watermark: i64,
    /// The lines that passed, with their times.
    passed: BTreeSet<(Rc<[u8]>, i64)>,
}

impl Operator for ByTime {
    const WAITS: bool = false;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason> {
        let (time, oldest) = (event.time, self.watermark - self.within_ms);
        if time < oldest {
            out.late(event.line.record.text);
            return Ok(());
        }
        let identity = identity(self.is_by_line, event.line, event.key);
        let (from, until) = (oldest.max(time - self.within_ms), time + self.within_ms);
        if self.passed.range((identity.clone(), from)..=(identity.clone(), until)).next().is_none()
        {
            out.pass(event.line.record.text);
            self.passed.insert((identity, time));
        }
        Ok(())
    }

    fn forget(&mut self, event: &Event) {
        self.passed.remove(&(identity(self.is_by_line, event.line, event.key), event.time));
    }

    fn advance(&mut self, _: &Inputs, clocks: &[Clock], _: &mut Output) {
        self.watermark = watermark_of(clocks);
    }

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()> {
        self.watermark = watermark_of(clocks);
        self.passed = state.list(|state| Some((state.bytes()?.into(), state.signed()?)))?;
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        let oldest = self.watermark - self.within_ms;
        state.list(self.passed.iter().filter(|(_, time)| *time >= oldest), |state, (key, time)| {
            state.bytes(key);
            state.signed(*time);
        });
    }
}
