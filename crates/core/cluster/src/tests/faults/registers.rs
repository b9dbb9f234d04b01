//! A state machine with a few registers, which also records every value that was written.

use crate::Replicated;
use identity::PublicKey;
use protocol::{Machine, Time};
use serde::{Deserialize, Serialize};

/// The number of registers.
pub(super) const KEYS: u8 = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Registers {
    now: Time,
    pub(super) values: Vec<Option<u64>>,
    /// Every written value, in the order of the log.
    pub(super) written: Vec<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Input {
    Write { key: u8, value: u64 },
    Tick,
    Lead,
}

impl Default for Registers {
    fn default() -> Self {
        let values = vec![None; usize::from(KEYS)];
        Self { now: Time::default(), values, written: Vec::new() }
    }
}

impl Machine for Registers {
    type Input = Input;
    type Effect = ();

    fn step(&mut self, now: Time, input: Input, _: &mut Vec<()>) {
        assert_eq!(now, self.now.follow(now), "time went back by a little");
        self.now = now;
        if let Input::Write { key, value } = input {
            self.values[usize::from(key)] = Some(value);
            self.written.push(value);
        }
    }
}

impl Replicated for Registers {
    fn tick() -> Input {
        Input::Tick
    }

    fn lead(_: PublicKey) -> Input {
        Input::Lead
    }

    fn is_event((): &()) -> bool {
        true
    }

    fn next_deadline(&self) -> Option<Time> {
        None
    }
}
