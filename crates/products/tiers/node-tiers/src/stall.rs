//! Remembers that a tier has just timed out.
//!
//! One read asks the store several times, before and after it asks peers. It should wait only once.

use crate::{Result, settings::is_damage};
use api::ApiError;
use std::time::{Duration, Instant};

/// A download that fails after this time counts as a timeout.
const SLOW_FAILURE: Duration = Duration::from_secs(10);
/// How long later downloads fail at once.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Stall(Option<(Instant, ApiError)>);

impl Stall {
    pub(crate) fn note(&mut self, error: &ApiError, began: Instant, now: Instant) {
        // Damage concerns only one bundle.
        if now >= began + SLOW_FAILURE && !is_damage(error) {
            self.0 = Some((now + PAUSE, error.clone()));
        }
    }

    pub(crate) fn check(&self, now: Instant) -> Result<()> {
        match &self.0 {
            Some((until, error)) if now < *until => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::Code;

    #[test]
    fn only_a_timeout_is_repeated_and_only_for_a_moment() {
        let began = Instant::now();
        let now = began + SLOW_FAILURE;
        let silent = ApiError::new(Code::Refused, "silent");
        let mut stall = Stall::default();
        stall.note(&silent, now, now);
        stall.note(&ApiError::new(Code::ObjectUnavailable, "lost"), began, now);
        assert_eq!(stall.check(now), Ok(()));
        stall.note(&silent, began, now);
        assert_eq!(stall.check(now), Err(silent));
        assert_eq!(stall.check(now + PAUSE), Ok(()));
    }
}
