//! What the stages with event time share: the key and time of each line, and a clock for each input.

use crate::{
    Reason, Stage,
    clock::{BEGINNING, Clock, ClockOptions, Decision, END, WaitingLine},
    fields::Field,
    inputs::{Inputs, Line},
    key::{Key, KeyFields},
    options::Options,
    output::Output,
    state::{Decoder, Encoder},
    time::{self, Unit},
};

pub(crate) const OPTIONS: &[&str] = &["time", "unit", "zone", "delay", "jump", "confirm"];

/// Less than the error of a wrong time zone.
const LEAST_USUAL_JUMP_MS: i64 = 15 * 60_000;
const USUAL_CONFIRM: u32 = 10;
/// Each line votes on up to ten times as many.
const MOST_CONFIRM: u32 = 10_000;

/// A line with its key and time.
pub(crate) struct Event<'a> {
    pub(crate) inputs: &'a Inputs,
    pub(crate) line: &'a Line<'a>,
    pub(crate) key: &'a Key,
    pub(crate) time: i64,
    /// The watermark of the line's input before the line.
    pub(crate) watermark: i64,
    /// Whether the line moves the clock without a vote.
    pub(crate) is_near: bool,
}

/// The part of a stage that differs from other stages with event time.
pub(crate) trait Operator {
    /// Whether a line that is far ahead is added only once it is confirmed. Otherwise it is added at
    /// once, and forgotten if it is refuted.
    const WAITS: bool;

    fn add(&mut self, event: &Event, out: &mut Output) -> Result<(), Reason>;

    fn forget(&mut self, _event: &Event) {}

    /// Follows every line that the clocks accept. No watermark goes back.
    fn advance(&mut self, inputs: &Inputs, clocks: &[Clock], out: &mut Output);

    fn load(&mut self, state: &mut Decoder, clocks: &[Clock]) -> Option<()>;

    fn save(&self, state: &mut Encoder);
}

/// The watermark of the input that is furthest behind.
pub(crate) fn watermark_of(clocks: &[Clock]) -> i64 {
    clocks.iter().map(|clock| clock.watermark).min().unwrap_or(BEGINNING)
}

struct EventTime<O> {
    operator: O,
    key_fields: KeyFields,
    key: Key,
    time_fields: Vec<Field>,
    unit: Option<Unit>,
    jump_ms: i64,
    clocks: Vec<Clock>,
}

/// `span_ms` is the length of time that the operator looks at, such as the size of a window.
pub(crate) fn build<O: Operator + 'static>(
    options: &mut Options,
    inputs: &mut Inputs,
    span_ms: i64,
    operator: impl FnOnce(&KeyFields) -> Result<O, Reason>,
) -> Result<Box<dyn Stage>, Reason> {
    let key_fields = KeyFields::new(options, inputs)?;
    let time_fields = inputs.fields_of(options, "time")?.concat();
    if time_fields.len() != inputs.names.len() {
        return Err(options.missing("time", "the one field that has the time of a line"));
    }
    options.pin("in", format_args!("[{}]", inputs.names.join(", ")));
    let unit = options.one("unit", "s, ms, us or ns", Unit::parse)?;
    let delay_ms = options.duration_ms("delay")?.unwrap_or(0);
    let usual_jump_ms = LEAST_USUAL_JUMP_MS.max(2 * span_ms) + delay_ms;
    let jump_ms = options.positive_duration_ms("jump")?.unwrap_or(usual_jump_ms);
    let confirm = options.count("confirm", MOST_CONFIRM)?.unwrap_or(USUAL_CONFIRM);
    let clock = ClockOptions { delay_ms, jump_ms, confirm };
    let clocks = inputs.names.iter().map(|_| Clock::new(clock)).collect();
    let (operator, key) = (operator(&key_fields)?, Key::default());
    Ok(Box::new(EventTime { operator, key_fields, key, time_fields, unit, jump_ms, clocks }))
}

impl<O: Operator> EventTime<O> {
    fn advance(&mut self, inputs: &Inputs, input: usize, time: i64, out: &mut Output) {
        self.clocks[input].advance(time);
        self.operator.advance(inputs, &self.clocks, out);
    }

    /// Carries out the votes that are decided.
    fn settle(&mut self, inputs: &Inputs, input: usize, has_ended: bool, out: &mut Output) {
        while let Some(decision) = self.clocks[input].decide(has_ended) {
            let (Decision::Confirmed(waiting) | Decision::Refuted(waiting)) = &decision;
            let is_confirmed = matches!(decision, Decision::Confirmed(_));
            if let Err(reason) = self.revisit(inputs, input, waiting, is_confirmed, out) {
                out.dead(&waiting.text, &reason);
            }
            if is_confirmed {
                self.advance(inputs, input, waiting.time, out);
            }
        }
    }

    fn revisit(
        &mut self,
        inputs: &Inputs,
        input: usize,
        waiting: &WaitingLine,
        is_confirmed: bool,
        out: &mut Output,
    ) -> Result<(), Reason> {
        let line = &inputs.line(input, &waiting.text)?;
        self.key_fields.read(inputs, line, &mut self.key)?;
        let (time, watermark) = (waiting.time, self.clocks[input].watermark);
        let event = Event { inputs, line, key: &self.key, time, watermark, is_near: false };
        if is_confirmed {
            return if O::WAITS { self.operator.add(&event, out) } else { Ok(()) };
        }
        self.operator.forget(&event);
        Err(format!(
            "its time {} is more than {} ahead of the lines around it; correct the sender's clock, \
             or raise the option jump",
            time::text(time, inputs.zone.as_deref()),
            time::duration_text(self.jump_ms)
        ))
    }
}

impl<O: Operator> Stage for EventTime<O> {
    fn handle(&mut self, inputs: &Inputs, line: &Line, out: &mut Output) -> Result<(), Reason> {
        self.key_fields.read(inputs, line, &mut self.key)?;
        let (input, field) = (line.input, self.time_fields[line.input]);
        let (value, name) = (line.record.get(field), inputs.fields.name(field));
        if value.is_blank() {
            return Err(format!("the line has no field {name}"));
        }
        let time = time::of_value(value, self.unit.unwrap_or(Unit::SECONDS), |local| {
            let zone = inputs.zone.as_ref();
            zone.map_or(local, |zone| zone.time_of(local, self.clocks[input].recent()))
        });
        let time = time.map_err(|reason| format!("the field {name}: {reason}"))?;
        if self.unit.is_none()
            && !time::is_plausible(time)
            && inputs.warning.get().is_none()
            && value.number().is_ok()
        {
            inputs.warning.get_or_init(|| {
                format!(
                    "the number {} in the field {name} is read as seconds since 1970, which gives \
                     {}\nwrite dates like 2024-05-17; if the numbers are seconds, set the option \
                     unit to s",
                    value.shown(),
                    time::text(time, None)
                )
            });
        }
        self.clocks[input].vote(time);
        if !self.clocks[input].has_started() {
            // The line that confirms the first one can be late already.
            self.settle(inputs, input, false, out);
            self.key_fields.read(inputs, line, &mut self.key)?;
        }
        let is_near = self.clocks[input].admit(time, line.record.text);
        let watermark = self.clocks[input].watermark;
        let event = Event { inputs, line, key: &self.key, time, watermark, is_near };
        let added = if is_near || !O::WAITS { self.operator.add(&event, out) } else { Ok(()) };
        if is_near {
            self.advance(inputs, input, time, out);
        }
        self.settle(inputs, input, false, out);
        added
    }

    fn finish(&mut self, inputs: &Inputs, out: &mut Output) {
        for input in 0..self.clocks.len() {
            self.settle(inputs, input, true, out);
        }
        self.clocks.iter_mut().for_each(|clock| clock.watermark = END);
        self.operator.advance(inputs, &self.clocks, out);
    }

    fn load(&mut self, state: &mut Decoder) -> Option<()> {
        self.clocks.iter_mut().try_for_each(|clock| clock.load(state))?;
        self.operator.load(state, &self.clocks)
    }

    fn save(&self, state: &mut Encoder) {
        self.clocks.iter().for_each(|clock| clock.save(state));
        self.operator.save(state);
    }

    fn watermark_ms(&self) -> Option<i64> {
        Some(watermark_of(&self.clocks)).filter(|time| ![BEGINNING, END].contains(time))
    }
}
