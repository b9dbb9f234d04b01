//! Engine time: the clock that the engine sees. It slows down while there is no work.
//!
//! The engine has one fixed leader timeout. If that is short, an idle chain wastes resources: every
//! few hundred milliseconds it makes a block, or skips a view and writes that to the journal. If it
//! is long, a dead leader delays all work. So the engine's clock has a variable speed. Its timers
//! run at the speed of the wall clock while this validator knows of a waiting transaction, or its
//! ledger wants a block, or a validator has just connected. Otherwise they run `slowdown` times
//! slower. A leader without work proposes an empty block after ⅔ of the leader timeout in engine
//! time, which is the heartbeat of the genesis in wall time. When work arrives, the leader proposes
//! at once; if it is dead, the rest of its timeout passes at full speed.
//!
//! Validators that are overloaded or far apart may all miss the timeout, forever. So after several
//! turns of this validator without a final block, full speed halves with each one. It recovers in
//! the same steps.
//!
//! Safety does not depend on time, and validators need not agree on it. Transactions reach all of
//! them within one message delay, and a validator whose time lags only votes later.

use crate::signal::Signal;
use commonware_utils::sync::Mutex;
use std::time::{Duration, SystemTime};

/// The maximum factor by which failed rounds lengthen the timeouts.
const MAX_BACKOFF: u32 = 16;
/// This many failed turns in a row may come from lost messages, where longer timeouts only harm.
const TOLERATED_TURNS: u32 = 8;

/// The speed of engine time.
pub(crate) struct TimeScale {
    slowdown: u32,
    state: Mutex<State>,
    changes: Signal,
}

struct State {
    /// Wall time at which `engine` was computed.
    wall: SystemTime,
    /// Engine time at `wall`.
    engine: SystemTime,
    /// Whether there is work.
    busy: bool,
    /// Until this wall time, engine time runs at full speed even without work.
    fast_until: SystemTime,
    /// Divides the full speed.
    backoff: u32,
    failed_turns: u32,
    /// The view and the final height at this validator's last turn to propose.
    last_turn: Option<(u64, u64)>,
}

impl TimeScale {
    pub(crate) fn new(now: SystemTime, slowdown: u32) -> Self {
        let state = State {
            wall: now,
            engine: now,
            busy: false,
            fast_until: now,
            backoff: 1,
            failed_turns: 0,
            last_turn: None,
        };
        Self { slowdown: slowdown.max(1), state: Mutex::new(state), changes: Signal::default() }
    }

    /// The current engine time.
    pub(crate) fn engine_time(&self, now: SystemTime) -> SystemTime {
        let mut state = self.state.lock();
        state.advance(now, self.slowdown);
        state.engine
    }

    /// Sets whether there is work.
    pub(crate) fn set_busy(&self, now: SystemTime, busy: bool) {
        let mut state = self.state.lock();
        if state.busy != busy {
            state.advance(now, self.slowdown);
            state.busy = busy;
            drop(state);
            self.changes.raise();
        }
    }

    /// Notes that this validator leads `view`, while `height` is final.
    pub(crate) fn begin_turn(&self, now: SystemTime, view: u64, height: u64) {
        let mut state = self.state.lock();
        let backoff = match state.last_turn.replace((view, height)) {
            // A validator that leads two views in a row is the only one.
            Some((last, _)) if view <= last + 1 => return,
            Some((_, before)) if before == height => {
                state.failed_turns = state.failed_turns.saturating_add(1);
                if state.backoff == 1 && state.failed_turns <= TOLERATED_TURNS {
                    return;
                }
                (state.backoff * 2).min(MAX_BACKOFF)
            }
            _ => {
                state.failed_turns = 0;
                state.backoff.div_ceil(2)
            }
        };
        if backoff != state.backoff {
            state.advance(now, self.slowdown);
            state.backoff = backoff;
            drop(state);
            self.changes.raise();
        }
    }

    /// Runs engine time at full speed for a while, with or without work.
    pub(crate) fn run_fast_for(&self, now: SystemTime, span: Duration) {
        let mut state = self.state.lock();
        state.advance(now, self.slowdown);
        state.fast_until = state.fast_until.max(now + span);
        drop(state);
        self.changes.raise();
    }

    /// Wall time until engine time reaches `deadline` if nothing changes; `None` if it has.
    pub(crate) fn wall_until(&self, now: SystemTime, deadline: SystemTime) -> Option<Duration> {
        let mut state = self.state.lock();
        state.advance(now, self.slowdown);
        let need = deadline.duration_since(state.engine).ok().filter(|need| !need.is_zero())?;
        let fast = match state.busy {
            true => Duration::MAX,
            false => state.fast_until.duration_since(state.wall).unwrap_or_default(),
        };
        Some(match need.checked_sub(fast / state.backoff) {
            None => need.saturating_mul(state.backoff),
            Some(slow) => fast.saturating_add(slow.saturating_mul(self.slowdown)),
        })
    }

    /// Raised whenever the speed changes.
    pub(crate) fn changes(&self) -> &Signal {
        &self.changes
    }
}

impl State {
    /// Updates engine time to `now`. When the wall clock was set back, engine time stands still for
    /// a moment; it never goes back.
    fn advance(&mut self, now: SystemTime, slowdown: u32) {
        let passed = now.duration_since(self.wall).unwrap_or_default();
        let fast = match self.busy {
            true => passed,
            false => self.fast_until.duration_since(self.wall).unwrap_or_default().min(passed),
        };
        self.engine += fast / self.backoff + (passed - fast) / slowdown;
        self.wall = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn engine_time_is_slow_without_work() {
        let start = SystemTime::UNIX_EPOCH + SECOND;
        let time_scale = TimeScale::new(start, 100);
        assert_eq!(time_scale.engine_time(start + 100 * SECOND), start + SECOND);
        time_scale.set_busy(start + 100 * SECOND, true);
        assert_eq!(time_scale.engine_time(start + 103 * SECOND), start + 4 * SECOND);
        time_scale.set_busy(start + 103 * SECOND, false);
        assert_eq!(time_scale.engine_time(start + 203 * SECOND), start + 5 * SECOND);
    }

    #[test]
    fn the_wall_time_until_a_deadline_follows_the_scale() {
        let start = SystemTime::UNIX_EPOCH;
        let time_scale = TimeScale::new(start, 100);
        let deadline = start + 3 * SECOND;
        assert_eq!(time_scale.wall_until(start, deadline), Some(300 * SECOND));
        time_scale.run_fast_for(start, 2 * SECOND);
        assert_eq!(time_scale.wall_until(start, deadline), Some(102 * SECOND));
        time_scale.set_busy(start, true);
        assert_eq!(time_scale.wall_until(start, deadline), Some(3 * SECOND));
        assert_eq!(time_scale.wall_until(start + 3 * SECOND, deadline), None);
    }

    #[test]
    fn engine_time_never_goes_back() {
        let start = SystemTime::UNIX_EPOCH + 100 * SECOND;
        let time_scale = TimeScale::new(start, 1);
        let before = time_scale.engine_time(start + SECOND);
        assert_eq!(time_scale.engine_time(start - SECOND), before);
        assert_eq!(time_scale.engine_time(start), before + SECOND);
    }

    #[test]
    fn a_change_of_scale_raises_the_signal() {
        let start = SystemTime::UNIX_EPOCH;
        let time_scale = TimeScale::new(start, 10);
        let changes = || time_scale.changes().count();
        time_scale.set_busy(start, false);
        assert_eq!(changes(), 0);
        time_scale.set_busy(start, true);
        assert_eq!(changes(), 1);
        time_scale.run_fast_for(start, SECOND);
        assert_eq!(changes(), 2);
    }
}
