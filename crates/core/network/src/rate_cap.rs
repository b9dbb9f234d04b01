//! Keeps all streams together below the operator's limit on uploads or on downloads.
//!
//! A stream moves a portion, and then waits for its place in a shared schedule. So small messages
//! rarely wait, and never for more than one portion of each other stream.

use concurrency::lock;
use std::{
    io, mem,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    runtime::Handle,
    time::{Instant, Sleep, sleep_until},
};

const PORTIONS_PER_S: u64 = 50;
/// Streams may be this far ahead of the schedule, which makes up for late timers.
const BURST: Duration = Duration::from_millis(100);
/// New streams wait while the schedule is longer, or many short ones could exceed the limit.
const MAX_DEBT: Duration = Duration::from_secs(1);

pub(crate) struct RateCap {
    bytes_per_s: u64,
    /// When the bytes so far will have been paid for.
    due: Mutex<Instant>,
    /// The network's runtime, because a stream may be polled outside any runtime.
    runtime: Handle,
}

/// One direction of one stream.
pub(crate) struct Throttle {
    cap: Option<Arc<RateCap>>,
    unpaid_bytes: u64,
    pause: Option<Pin<Box<Sleep>>>,
}

impl RateCap {
    /// `None` for 0, which means no limit.
    pub(crate) fn new(bytes_per_s: u64) -> Option<Arc<Self>> {
        (bytes_per_s > 0).then(|| {
            Arc::new(Self {
                bytes_per_s,
                due: Mutex::new(Instant::now()),
                runtime: Handle::current(),
            })
        })
    }

    fn pause_until(&self, end: Instant) -> Pin<Box<Sleep>> {
        let _entered = self.runtime.enter();
        Box::pin(sleep_until(end))
    }

    fn pay(&self, bytes: u64) -> Instant {
        let now = Instant::now();
        let earliest = now.checked_sub(BURST).unwrap_or(now);
        let mut due = lock(&self.due);
        *due = earliest.max(*due) + Duration::from_secs_f64(bytes as f64 / self.bytes_per_s as f64);
        *due
    }
}

impl Throttle {
    pub(crate) fn new(cap: Option<Arc<RateCap>>) -> Self {
        let pause = cap.as_ref().and_then(|cap| {
            let start = lock(&cap.due).checked_sub(MAX_DEBT)?;
            (start > Instant::now()).then(|| cap.pause_until(start))
        });
        Self { cap, unpaid_bytes: 0, pause }
    }

    /// Calls `transfer` with the part of `wanted_bytes` that it may read or write.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        wanted_bytes: usize,
        transfer: impl FnOnce(&mut Context<'_>, usize) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let Some(cap) = &self.cap else { return transfer(cx, wanted_bytes) };
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        let portion_bytes = cap.bytes_per_s / PORTIONS_PER_S;
        let allowed_bytes = (portion_bytes - self.unpaid_bytes).min(wanted_bytes as u64);
        let bytes = ready!(transfer(cx, allowed_bytes as usize))?;
        self.unpaid_bytes += bytes as u64;
        if self.unpaid_bytes == portion_bytes {
            let due = cap.pay(mem::take(&mut self.unpaid_bytes));
            self.pause = Some(cap.pause_until(due));
        }
        Poll::Ready(Ok(bytes))
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        if let Some(cap) = &self.cap {
            cap.pay(self.unpaid_bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    /// Returns the whole seconds that it took on the paused clock.
    async fn send(cap: Option<Arc<RateCap>>, mut bytes: usize) -> u64 {
        let start = Instant::now();
        let mut throttle = Throttle::new(cap);
        while bytes > 0 {
            let sent = poll_fn(|cx| throttle.poll(cx, bytes, |_, part| Poll::Ready(Ok(part))));
            bytes -= sent.await.unwrap();
        }
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn large_transfers_share_the_limit_and_a_small_message_passes_them() {
        let cap = RateCap::new(100_000);
        let sends = [1_020_000, 1_020_000, 5_000].map(|bytes| send(cap.clone(), bytes));
        assert_eq!(futures::future::join_all(sends).await, [20, 20, 0]);
        assert_eq!(send(RateCap::new(0), 1 << 30).await, 0);
    }
}
