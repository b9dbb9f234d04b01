//! Acquires a lock, and renews its lease. The lease is counted from when its request was sent, so
//! the clocks of holder and node need not agree.

use super::{RETRY_PAUSE, is_temporary};
use crate::text;
use api::{
    ApiError, Code,
    kv::LockInfo,
    path::STREAM_WAIT_MS,
    request::{
        RequestHandler, call,
        list::{AcquireLock, ReleaseLock, RenewLock},
    },
};
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// How long a renewal may take after the wall clock has jumped past the lease.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct LockOptions {
    pub key: String,
    /// A name for the holder, which others see.
    pub holder: Option<String>,
    pub lease: Duration,
    /// How long to wait while somebody else has the lock. `None` waits forever.
    pub patience: Option<Duration>,
}

/// A lock that this program holds. Run [`Self::keep`] beside the guarded work, in a `select!`.
#[derive(Debug)]
#[must_use = "the lock stays until it is released, or its lease ends"]
pub struct HeldLock {
    info: LockInfo,
    lease: Duration,
    /// When the last successful request for a lease was sent.
    renewed: Instant,
    /// The same moment by the wall clock, which also runs while the machine is suspended.
    pub(super) renewed_wall: SystemTime,
}

impl HeldLock {
    /// Acquires the lock. Calls `on_wait` if it has to wait.
    ///
    /// # Errors
    /// [`Code::Held`] when the patience has run out.
    pub async fn acquire(
        node: &dyn RequestHandler,
        options: &LockOptions,
        on_wait: impl FnOnce(&ApiError),
    ) -> Result<Self, ApiError> {
        let (start, mut on_wait) = (Instant::now(), Some(on_wait));
        let left_ms = || match options.patience {
            Some(patience) => text::as_ms(patience.saturating_sub(start.elapsed())),
            None => u64::MAX,
        };
        loop {
            let is_waiting = on_wait.is_none();
            let wait_ms = is_waiting.then(|| left_ms().min(STREAM_WAIT_MS));
            let error = match Self::attempt(node, options, wait_ms).await {
                Ok(lock) => return Ok(lock),
                Err(error) => error,
            };
            let may_pass = error.code == Code::Held
                || (is_waiting && (is_temporary(&error) || error.code == Code::LockLost));
            if !may_pass || left_ms() == 0 {
                return Err(error);
            }
            match on_wait.take() {
                Some(report) => report(&error),
                None => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn attempt(
        node: &dyn RequestHandler,
        options: &LockOptions,
        wait_ms: Option<u64>,
    ) -> Result<Self, ApiError> {
        let (key, holder, lease) = (options.key.clone(), options.holder.clone(), options.lease);
        let request = AcquireLock { key, holder, lease_ms: Some(text::as_ms(lease)), wait_ms };
        let (renewed, renewed_wall) = (Instant::now(), SystemTime::now());
        let mut lock = Self { info: call(node, request).await?, lease, renewed, renewed_wall };
        // After a wait, the holder cannot tell when the lease began.
        if renewed.elapsed() > lease / 4 {
            lock.renew(node).await?;
        }
        if lock.renewed.elapsed() > lease / 2 {
            let message = format!("the node answers too slowly for the lease of {}", lock.info.key);
            return Err(ApiError::new(Code::Refused, message).next("choose a longer lease"));
        }
        Ok(lock)
    }

    pub fn info(&self) -> &LockInfo {
        &self.info
    }

    /// Until then nobody else can have the lock. The last tenth of the lease is a margin for
    /// clocks.
    pub fn safe_until(&self) -> Instant {
        let span = self.lease * 9 / 10;
        let left = span.saturating_sub(self.renewed_wall.elapsed().unwrap_or_default());
        (self.renewed + span).min(Instant::now() + left)
    }

    /// Renews the lease whenever a quarter has passed. Returns only if the lock is lost, or three
    /// quarters have passed without a renewal. The guarded work must then end by
    /// [`Self::safe_until`].
    pub async fn keep(&mut self, node: &dyn RequestHandler) -> ApiError {
        loop {
            let overslept = sleep_until_wall(self.renewed_wall + self.lease * 4 / 5);
            let in_time = tokio::select! {
                biased;
                () = overslept => None,
                result = self.renew_when_due(node) => Some(result),
            };
            let result = match in_time {
                Some(result) => result,
                None => self.renew_after_wake(node).await,
            };
            if let Err(cause) = result {
                return cause;
            }
        }
    }

    async fn renew_when_due(&mut self, node: &dyn RequestHandler) -> Result<(), ApiError> {
        sleep_until(self.renewed + self.lease / 4).await;
        let deadline = self.renewed + self.lease * 3 / 4;
        let mut cause = ApiError::new(Code::Unavailable, "the node did not answer in time");
        while Instant::now() < deadline {
            match timeout_at(deadline, self.renew(node)).await {
                Ok(Err(error)) if is_temporary(&error) || error.code == Code::Held => cause = error,
                Ok(result) => return result,
                Err(_) => break,
            }
            sleep_until(deadline.min(Instant::now() + RETRY_PAUSE)).await;
        }
        Err(cause)
    }

    /// Tries once, because somebody may only have set the clock.
    async fn renew_after_wake(&mut self, node: &dyn RequestHandler) -> Result<(), ApiError> {
        let patience = WAKE_TIMEOUT.min(self.lease / 10);
        if matches!(timeout(patience, self.renew(node)).await, Ok(Ok(()))) {
            return Ok(());
        }
        Err(ApiError::new(
            Code::LockLost,
            "its lease passed while this machine or program was suspended",
        ))
    }

    async fn renew(&mut self, node: &dyn RequestHandler) -> Result<(), ApiError> {
        let (key, fence, sent) = (self.info.key.clone(), self.info.fence, Instant::now());
        let request = RenewLock { key, fence, lease_ms: Some(text::as_ms(self.lease)) };
        let sent_wall = SystemTime::now();
        self.info = call(node, request).await?;
        (self.renewed, self.renewed_wall) = (sent, sent_wall);
        Ok(())
    }

    /// Releases the lock. After an error it ends with its lease.
    ///
    /// # Errors
    /// [`Code::LockLost`] if the lock has ended before.
    pub async fn release(self, node: &dyn RequestHandler) -> Result<(), ApiError> {
        if self.renewed.elapsed() >= self.lease {
            return Err(ApiError::new(Code::LockLost, "its lease has passed"));
        }
        let request = ReleaseLock { key: self.info.key, fence: self.info.fence };
        let answer = timeout_at(self.renewed + self.lease, call(node, request)).await;
        answer.map_err(|_| ApiError::new(Code::Unavailable, "the node did not answer in time"))?
    }
}

/// Timers stop while the machine is suspended, so this polls.
async fn sleep_until_wall(time: SystemTime) {
    while SystemTime::now() < time {
        sleep(RETRY_PAUSE).await;
    }
}
