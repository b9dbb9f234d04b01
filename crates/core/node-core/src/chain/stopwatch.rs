//! Monotonic time for block propagation, which must not stop when the clock is set back.

use protocol::Time;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

#[derive(Clone, Copy)]
pub(super) struct Stopwatch(Instant);

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self(Instant::now())
    }

    pub(super) fn now(self) -> Time {
        Time(self.0.elapsed().as_millis() as u64)
    }

    /// Waits for ever if there is no time to wait for.
    pub(super) async fn until(self, at: Option<Time>) {
        match at {
            Some(at) => sleep_until(self.0 + Duration::from_millis(at.0)).await,
            None => std::future::pending().await,
        }
    }
}
