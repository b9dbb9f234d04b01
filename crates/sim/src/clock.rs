//! Clocks for tests and benchmarks.

use protocol::{
    Time,
    port::{Answer, Clock},
};
use std::{
    future::pending,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// Shows the time that a test sets. No wait ever ends.
#[derive(Default)]
pub struct FrozenClock(AtomicU64);

impl FrozenClock {
    pub fn at(time: Time) -> Self {
        Self(time.0.into())
    }

    pub fn set(&self, time: Time) {
        self.0.store(time.0, Ordering::SeqCst);
    }

    pub fn advance(&self, ms: u64) {
        self.0.fetch_add(ms, Ordering::SeqCst);
    }
}

impl Clock for FrozenClock {
    fn now(&self) -> Time {
        Time(self.0.load(Ordering::SeqCst))
    }

    fn until(&self, _: Time) -> Answer<'static, ()> {
        Box::pin(pending())
    }
}

/// Moves when a test advances it, which ends the waits that are due. Clones share the time.
#[derive(Clone)]
pub struct ManualClock(watch::Sender<u64>);

impl ManualClock {
    pub fn at(time: Time) -> Self {
        Self(watch::channel(time.0).0)
    }

    pub fn advance(&self, ms: u64) {
        self.0.send_modify(|now| *now += ms);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Time {
        Time(*self.0.borrow())
    }

    fn until(&self, at: Time) -> Answer<'static, ()> {
        let mut now = self.0.subscribe();
        Box::pin(async move {
            // If the clock is dropped first, the time never comes.
            if now.wait_for(|now| *now >= at.0).await.is_err() {
                pending::<()>().await;
            }
        })
    }
}

/// The time since an instant on Tokio's clock, which a test may pause.
pub struct ElapsedClock(pub Instant);

impl Clock for ElapsedClock {
    fn now(&self) -> Time {
        Time(u64::try_from(self.0.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn until(&self, at: Time) -> Answer<'static, ()> {
        Box::pin(tokio::time::sleep_until(self.0 + Duration::from_millis(at.0)))
    }
}
