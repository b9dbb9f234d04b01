//! Limits the blocks that reads cause, because each block costs every node several disk writes.

use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(500);
/// This many blocks may follow each other without a pause.
const BURST: u32 = 1_000;

#[derive(Default)]
pub(crate) struct ReadPace {
    /// When a whole burst is allowed again.
    rested: Option<Instant>,
}

impl ReadPace {
    /// Waits until a read may ask for another block. A reader that gives up uses no turn.
    pub(crate) async fn wait(&mut self) {
        let pause = self.pause(Instant::now());
        if !pause.is_zero() {
            sleep(pause).await;
        }
        self.count(Instant::now());
    }

    fn pause(&self, now: Instant) -> Duration {
        let ahead = self.rested.unwrap_or(now).saturating_duration_since(now);
        ahead.saturating_sub(INTERVAL * (BURST - 1))
    }

    fn count(&mut self, now: Instant) {
        self.rested = Some(self.rested.unwrap_or(now).max(now) + INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_slow_down_after_a_burst_however_long_they_rested() {
        let mut pace = ReadPace::default();
        let mut now = Instant::now();
        for _ in 0..2 {
            for block in 0..2 * BURST {
                let pause = pace.pause(now);
                assert_eq!(pause, if block < BURST { Duration::ZERO } else { INTERVAL });
                now += pause;
                pace.count(now);
            }
            now += INTERVAL * 10 * BURST;
        }
    }
}
