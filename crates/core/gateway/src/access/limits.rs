//! Limits for each holder of a grant, so that one of them cannot occupy the node. The owner has
//! none. Grants that a holder passes on share its limits. The rate follows the generic cell rate
//! algorithm (GCRA).

use api::{ApiError, Code};
use concurrency::lock;
use identity::Digest;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

/// Open requests, streams and tunnels of one holder: half of the files that a server sends at once.
const MAX_OPEN_REQUESTS: usize = 32;
/// Requests per second. Each one uses up its share of the holder's time.
pub(super) const DEFAULT_RATE: u32 = 1_000;
/// The same for objects of buckets: an S3 client needs a request for each small file.
pub(super) const OBJECT_RATE: u32 = 50_000;
/// How far a holder may be ahead of that rate.
const BURST: Duration = Duration::from_secs(20);
/// Above this number, holders that use nothing are forgotten.
const MAX_IDLE_HOLDERS: usize = 1_024;

#[derive(Default)]
pub(super) struct CallerLimits(Mutex<HashMap<Digest, Usage>>);

struct Usage {
    open: Arc<Semaphore>,
    /// The theoretical arrival time: when its requests so far would have come at the allowed rate.
    due: Instant,
}

impl CallerLimits {
    /// Counts a request for the first grant of its chain. It is under way until the permit is
    /// dropped.
    pub(super) fn admit(&self, grant: Digest, rate: u32) -> Result<OwnedSemaphorePermit, ApiError> {
        let cost = Duration::from_secs(1) / rate;
        let now = Instant::now();
        let mut all = lock(&self.0);
        if all.len() >= MAX_IDLE_HOLDERS && !all.contains_key(&grant) {
            all.retain(|_, usage| {
                usage.due > now || usage.open.available_permits() < MAX_OPEN_REQUESTS
            });
        }
        let unused = || Usage { open: Arc::new(Semaphore::new(MAX_OPEN_REQUESTS)), due: now };
        let usage = all.entry(grant).or_insert_with(unused);
        if usage.due >= now + BURST {
            return Err(ApiError::new(
                Code::Busy,
                format!("you are sending more than {rate} requests per second"),
            )
            .next("wait a moment, and send fewer"));
        }
        usage.due = usage.due.max(now) + cost;
        usage.open.clone().try_acquire_owned().map_err(|_| {
            ApiError::new(Code::Busy, format!("{MAX_OPEN_REQUESTS} of your requests are under way"))
                .next("wait until one of them has ended")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Digest = Digest([1; 32]);
    const OTHER: Digest = Digest([2; 32]);

    #[tokio::test(start_paused = true)]
    async fn a_holder_with_too_many_open_requests_holds_up_no_other() {
        let limits = CallerLimits::default();
        let mut open: Vec<_> =
            (0..MAX_OPEN_REQUESTS).map(|_| limits.admit(ONE, DEFAULT_RATE).unwrap()).collect();
        assert_eq!(limits.admit(ONE, DEFAULT_RATE).unwrap_err().code, Code::Busy);
        assert!(limits.admit(OTHER, DEFAULT_RATE).is_ok());
        open.pop();
        assert!(limits.admit(ONE, DEFAULT_RATE).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_burst_a_holder_gets_a_thousand_requests_in_a_second() {
        let limits = CallerLimits::default();
        let admitted = || (0..30_000).filter(|_| limits.admit(ONE, DEFAULT_RATE).is_ok()).count();
        assert_eq!(admitted(), 20_000);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(admitted(), 1_000);
        tokio::time::advance(Duration::from_secs(1)).await;
        let observed = (0..1_000).filter(|_| limits.admit(ONE, DEFAULT_RATE / 4).is_ok());
        assert_eq!(observed.count(), 250);
    }
}
