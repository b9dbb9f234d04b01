//! A small state machine for tests: it collects numbers, has an alarm, and can panic.

use crate::Replicated;
use identity::PublicKey;
use protocol::{Machine, Time};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct TestMachine {
    pub(super) now: Time,
    pub(super) added: Vec<u64>,
    pub(super) alarm: Option<Time>,
    /// Ticks do not clear the alarm.
    pub(super) stuck: bool,
    pub(super) ticks: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Input {
    Add(u64),
    Alarm(Time),
    Stick,
    Break,
    Text(String),
    Tick,
    Lead,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    Led { added: usize },
    Added { number: u64, at: Time },
    Rang { at: Time },
}

impl Machine for TestMachine {
    type Input = Input;
    type Effect = Effect;

    fn step(&mut self, now: Time, input: Input, effects: &mut Vec<Effect>) {
        assert_eq!(now, self.now.follow(now), "time went back by a little");
        self.now = now;
        match input {
            Input::Add(number) => {
                self.added.push(number);
                effects.push(Effect::Added { number, at: now });
            }
            Input::Alarm(at) => self.alarm = Some(at),
            Input::Stick => (self.stuck, self.alarm) = (true, Some(now)),
            Input::Break => panic!("told to break"),
            Input::Text(_) => {}
            Input::Tick => {
                self.ticks += 1;
                if self.alarm.is_some_and(|at| at <= now) {
                    effects.push(Effect::Rang { at: now });
                    self.alarm = self.alarm.filter(|_| self.stuck);
                }
            }
            Input::Lead => effects.push(Effect::Led { added: self.added.len() }),
        }
    }
}

impl Replicated for TestMachine {
    fn tick() -> Input {
        Input::Tick
    }

    fn lead(_: PublicKey) -> Input {
        Input::Lead
    }

    fn is_event(effect: &Effect) -> bool {
        matches!(effect, Effect::Added { .. })
    }

    fn next_deadline(&self) -> Option<Time> {
        self.alarm
    }
}
