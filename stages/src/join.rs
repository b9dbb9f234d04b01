//! The stage `join`: pairs of lines from two streams that have one key and are close in time.

use crate::{
    Reason, Stage, Step,
    clock::{BEGINNING, Clock},
    event_time::{self, Event, Operator},
    inputs::Inputs,
    json,
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
};
use std::collections::BTreeMap;

pub(crate) const OPTIONS: &[&str] = &["within", "by"];

struct Join {
    within_ms: i64,
    sides: [Side; 2],
}

struct Side {
    label: String,
    watermark: i64,
    /// By key and time, the lines as JSON in the order of their arrival.
    lines: BTreeMap<(Box<str>, i64), Vec<Box<str>>>,
}

pub(crate) fn build(
    options: &mut Options,
    inputs: &mut Inputs,
    _: Step,
) -> Result<Box<dyn Stage>, Reason> {
    let [left, right] = &inputs.names[..] else {
        return Err(options.missing("in", "exactly two streams"));
    };
    // A dot in the name of a member would read as a path.
    let sides = [left, right].map(|name| {
        let label = json::label(&name.replace('.', "_"));
        Side { label, watermark: BEGINNING, lines: BTreeMap::new() }
    });
    let within_ms = options.duration_ms("within")?.ok_or_else(|| {
        options.missing("within", "how far apart the times of a pair may be, such as 10m")
    })?;
    options.pin_duration("within", within_ms);
    if !options.has("key") && !options.has("by") {
        return Err(options.missing("key", "the field that is equal in the lines of a pair"));
    }
    event_time::build(options, inputs, within_ms, |_| Ok(Join { within_ms, sides }))
}

impl Operator for Join {
    const WAITS: bool = false;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason> {
        let (time, input) = (event.time, event.line.input);
        if time < event.watermark {
            out.late(event.line.record.text);
            return Ok(());
        }
        let (key, json) = (event.key.text.as_str(), event.line.record.whole().json());
        let range = (key.into(), time - self.within_ms)..=(key.into(), time + self.within_ms);
        let [left, right] = &self.sides;
        for other in self.sides[1 - input].lines.range(range).flat_map(|(_, lines)| lines) {
            let (first, second) = if input == 0 { (&*json, &**other) } else { (&**other, &*json) };
            out.lines.extend(["{", &left.label, first, ",", &right.label, second, "}\n"]);
        }
        self.sides[input].lines.entry((key.into(), time)).or_default().push(json.into());
        Ok(())
    }

    fn forget(&mut self, event: &Event) {
        let lines = &mut self.sides[event.line.input].lines;
        let (at, json) =
            ((event.key.text.as_str().into(), event.time), event.line.record.whole().json());
        let Some(found) = lines.get_mut(&at) else { return };
        if let Some(index) = found.iter().position(|other| **other == json) {
            found.remove(index);
        }
        if found.is_empty() {
            lines.remove(&at);
        }
    }

    fn advance(&mut self, _: &Inputs, clocks: &[Clock], _: &mut Output) {
        for (side, clock) in self.sides.iter_mut().zip(clocks) {
            side.watermark = clock.watermark;
        }
    }

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()> {
        for (side, clock) in self.sides.iter_mut().zip(clocks) {
            side.watermark = clock.watermark;
            side.lines = state.list(|state| {
                let at = (state.text()?.into(), state.signed()?);
                Some((at, state.list(|state| state.text().map(Box::from))?))
            })?;
        }
        Some(())
    }

    fn save(&self, state: &mut Encoder) {
        for (side, other) in self.sides.iter().zip(self.sides.iter().rev()) {
            // Every partner of an older line would be late.
            let oldest = other.watermark - self.within_ms;
            let kept = side.lines.iter().filter(|((_, time), _)| *time >= oldest);
            state.list(kept, |state, ((key, time), lines)| {
                state.text(key);
                state.signed(*time);
                state.list(lines, |state, line| state.text(line));
            });
        }
    }
}
