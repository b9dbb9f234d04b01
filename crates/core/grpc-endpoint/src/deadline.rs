//! The deadline of a call, from its header `grpc-timeout`.

use crate::error::{self, malformed};
use api::ApiError;
use hyper::HeaderMap;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

/// The digits of a timeout, by the specification of gRPC over HTTP/2.
const MAX_DIGITS: usize = 8;

#[derive(Clone, Copy)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        let Some(value) = headers.get("grpc-timeout") else { return Ok(Self(None)) };
        let timeout = value.to_str().ok().and_then(parse_timeout).ok_or_else(|| {
            malformed("grpc-timeout", "it must be up to eight digits and a unit, such as 500m")
        })?;
        // Some clients write the largest timeout for "none".
        let is_finite = timeout < Duration::from_secs(10 * 365 * 86_400);
        Ok(Self(is_finite.then(|| Instant::now() + timeout)))
    }

    /// Waits until the deadline has passed; without one, forever.
    pub(crate) async fn exceeded(self) -> Status {
        match self.0 {
            // A timer would fire a moment later, when the call has had its effect.
            Some(deadline) if deadline <= Instant::now() => {}
            Some(deadline) => sleep_until(deadline).await,
            None => std::future::pending().await,
        }
        error::deadline_exceeded()
    }
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > MAX_DIGITS || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_digits_and_one_of_six_units() {
        for text in ["1H", "60M", "3600S", "3600000m"] {
            assert_eq!(parse_timeout(text), Some(Duration::from_secs(3_600)), "{text}");
        }
        assert_eq!(parse_timeout("99999u"), parse_timeout("99999000n"));
        assert_eq!(parse_timeout("7n"), Some(Duration::from_nanos(7)));
        for text in ["", "S", "5", "5s", "+5S", "-5S", "1.5S", "123456789S", "5é"] {
            assert_eq!(parse_timeout(text), None, "{text}");
        }
    }
}
