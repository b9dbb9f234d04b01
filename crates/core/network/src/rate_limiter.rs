//! A rate limiter with an average rate and a burst size.

use std::time::{Duration, Instant};

/// The generic cell rate algorithm (ITU-T I.371), which needs one instant instead of a bucket of
/// tokens.
pub(crate) struct RateLimiter {
    /// Average time between two messages.
    interval: Duration,
    /// How far a message may be ahead of the average.
    slack: Duration,
    /// When the next message is due on average.
    due: Instant,
}

impl RateLimiter {
    pub(crate) fn new(per_second: u32, burst: u32, now: Instant) -> Self {
        Self::with_interval(Duration::from_secs(1) / per_second.max(1), burst, now)
    }

    pub(crate) fn with_interval(interval: Duration, burst: u32, now: Instant) -> Self {
        Self { interval, slack: interval * burst.saturating_sub(1), due: now }
    }

    /// When the next message may be sent.
    pub(crate) fn ready(&self) -> Instant {
        self.due.checked_sub(self.slack).unwrap_or(self.due)
    }

    /// Whether a message may be sent now.
    pub(crate) fn allows(&self, now: Instant) -> bool {
        self.due <= now + self.slack
    }

    /// Records that a message is sent now.
    pub(crate) fn take(&mut self, now: Instant) {
        self.due = self.due.max(now) + self.interval;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_passes_at_once_and_the_rest_at_the_rate() {
        let start = Instant::now() + Duration::from_secs(100);
        let mut rate_limiter = RateLimiter::new(10, 3, start);
        let mut sent_ms = Vec::new();
        let mut now = start;
        for _ in 0..6 {
            now = now.max(rate_limiter.ready());
            rate_limiter.take(now);
            sent_ms.push((now - start).as_millis());
        }
        assert_eq!(sent_ms, [0, 0, 0, 100, 200, 300]);
        now += Duration::from_secs(60);
        for _ in 0..3 {
            assert!(rate_limiter.ready() <= now);
            rate_limiter.take(now);
        }
        assert!(rate_limiter.ready() > now);
    }
}
