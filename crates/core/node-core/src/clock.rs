//! The system clock of this machine, and a steady clock that never jumps.

use protocol::{
    Time,
    port::{Answer, Clock},
};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::time::sleep;

/// Longest pause between two readings of the system clock while a caller waits for a moment: timers
/// stop while the machine sleeps, and do not notice when the clock is set.
const MAX_PAUSE_MS: u64 = 30_000;

/// The system clock, for moments that other nodes know or that outlive this process. It may jump,
/// also backwards.
pub struct SystemClock {
    read: fn() -> Time,
    max_pause_ms: u64,
}

impl Default for SystemClock {
    fn default() -> Self {
        Self { read: machine_time, max_pause_ms: MAX_PAUSE_MS }
    }
}

fn machine_time() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

impl Clock for SystemClock {
    fn now(&self) -> Time {
        (self.read)()
    }

    fn until(&self, at: Time) -> Answer<'static, ()> {
        let Self { read, max_pause_ms } = *self;
        Box::pin(async move {
            loop {
                match at.since_ms(read()) {
                    0 => return,
                    left_ms => sleep(Duration::from_millis(left_ms.min(max_pause_ms))).await,
                }
            }
        })
    }

    fn pause(&self, ms: u64) -> Answer<'static, ()> {
        Box::pin(sleep(Duration::from_millis(ms)))
    }
}

/// A clock for durations: the time that passes while the machine is awake, counted from the system
/// time at the start. It never jumps.
pub struct SteadyClock {
    started: Instant,
    at_start: Time,
}

impl Default for SteadyClock {
    fn default() -> Self {
        Self { started: Instant::now(), at_start: machine_time() }
    }
}

impl Clock for SteadyClock {
    fn now(&self) -> Time {
        let elapsed = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.at_start.after_ms(elapsed)
    }

    fn until(&self, at: Time) -> Answer<'static, ()> {
        Box::pin(sleep(Duration::from_millis(at.since_ms(self.now()))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

    const HOUR_MS: u64 = 3_600_000;

    #[tokio::test]
    async fn waiting_for_a_moment_follows_the_system_clock() {
        static SYSTEM_TIME: AtomicU64 = AtomicU64::new(10 * HOUR_MS);
        let clock = SystemClock { read: || Time(SYSTEM_TIME.load(SeqCst)), max_pause_ms: 1 };
        let mut wait = clock.until(Time(12 * HOUR_MS));
        assert_eq!((&mut wait).now_or_never(), None);
        // This is like a machine that slept: timers have not moved.
        SYSTEM_TIME.store(12 * HOUR_MS, SeqCst);
        wait.await;
        assert_eq!(clock.now(), Time(12 * HOUR_MS));
        SYSTEM_TIME.store(HOUR_MS, SeqCst);
        assert_eq!(clock.now(), Time(HOUR_MS));
        assert_eq!(clock.until(Time(2 * HOUR_MS)).now_or_never(), None);
        // A pause is a duration: it ends regardless of the clock.
        let pause = clock.pause(1);
        SYSTEM_TIME.store(0, SeqCst);
        pause.await;
    }
}
