//! Tests of the stages through their steps. Every run is repeated with other cuts into batches.

mod clocks;
mod joins;
mod lines;
mod measurements;
mod refusals;
mod rules;
mod windows;

use serde_json::Value;
use stages::{Error, Step};
use std::io::BufReader;

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: i64) -> i64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as i64 % bound
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Written {
    lines: String,
    late: String,
    dead: String,
    watermark_ms: Option<i64>,
}

impl Written {
    fn reasons(&self) -> Vec<String> {
        let reason = |dead: Value| dead["reason"].as_str().expect("a reason").into();
        objects(&self.dead).into_iter().map(reason).collect()
    }
}

#[derive(Clone, Default)]
struct Stage {
    arguments: Vec<String>,
    rules: Option<String>,
    zone: Option<&'static str>,
    state: Option<Vec<u8>>,
    written: Written,
}

impl Stage {
    /// The name of the stage, and options that each follow ` --`.
    fn new(command: &str) -> Self {
        let word =
            |(index, word)| if index == 0 { String::from(word) } else { format!("--{word}") };
        Self { arguments: command.split(" --").enumerate().map(word).collect(), ..Self::default() }
    }

    fn with_rules(self, rules: &str) -> Self {
        Self { rules: Some(rules.into()), ..self }
    }

    fn try_step(&mut self, input: &[u8], is_last: bool) -> Result<(), Error> {
        let rules = self.rules.as_deref().map(str::as_bytes);
        let step = Step {
            state: self.state.as_deref(),
            rules,
            zone: self.zone.map(str::as_bytes),
            is_last,
        };
        let mut output = Vec::new();
        // Most lines lie across two reads.
        let input = BufReader::with_capacity(61, input);
        let files = stages::run(&self.arguments, step, input, &mut output)?;
        self.state = Some(files.state).filter(|state| !state.is_empty());
        self.written.lines += &String::from_utf8(output).expect("the output is UTF-8");
        self.written.late += &files.late;
        self.written.dead += &files.dead;
        self.written.watermark_ms = files.watermark_ms;
        Ok(())
    }

    fn step(&mut self, lines: &[impl ToString], is_last: bool) {
        let text: String = lines.iter().map(|line| line.to_string() + "\n").collect();
        self.try_step(text.as_bytes(), is_last).expect("the step succeeds");
    }

    /// What the stage writes for these lines, which must not depend on the batches.
    fn run(&self, lines: &[impl ToString], is_last: bool) -> Written {
        let mut whole = self.clone();
        whole.step(lines, is_last);
        for most in [1, 17] {
            let (mut cut, mut rest, mut random) = (self.clone(), lines, Random(lines.len() as u64));
            while !rest.is_empty() {
                let (batch, later) = rest.split_at(rest.len().min(random.below(most + 1) as usize));
                cut.step(batch, false);
                rest = later;
            }
            cut.step(rest, is_last);
            assert_eq!(cut.written, whole.written, "batches of up to {most} lines");
        }
        whole.written
    }

    fn refusal(mut self) -> String {
        match self.try_step(b"", false) {
            Err(Error::Refused(reason)) => reason,
            other => panic!("{:?} is not refused: {other:?}", self.arguments),
        }
    }

    fn state_bytes(&self) -> usize {
        self.state.as_ref().map_or(0, Vec::len)
    }
}

fn objects(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("the line is JSON")).collect()
}

/// A line with the key `k`, the time `t` in seconds, the value `v` and its number `n`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Event {
    k: i64,
    t: i64,
    v: i64,
    n: i64,
}

impl Event {
    fn json(self) -> Value {
        serde_json::json!({ "k": self.k, "t": self.t, "v": self.v, "n": self.n })
    }
}

/// Events of three keys, of which a quarter are up to `disorder` seconds behind.
fn events(random: &mut Random, count: i64, disorder: i64) -> Vec<Event> {
    let mut now = 100;
    let event = |n| {
        now += if random.below(30) == 0 { 40 } else { random.below(3) };
        let behind = if random.below(4) == 0 { random.below(disorder + 1) } else { 0 };
        Event { k: random.below(3), t: now - behind, v: random.below(6), n }
    };
    (0..count).map(event).collect()
}

fn lines_of(events: &[Event]) -> Vec<Value> {
    events.iter().map(|event| event.json()).collect()
}

/// The watermark in seconds after some events.
fn watermark(events: &[Event], delay: i64) -> i64 {
    events.iter().map(|event| event.t - delay).max().unwrap_or(-1_000)
}

/// A time on the first day of 1970.
fn date(seconds: i64) -> String {
    format!("1970-01-01T{:02}:{:02}:{:02}Z", seconds / 3600, seconds / 60 % 60, seconds % 60)
}
