//! Measures the round trips to members with pings, for locations, neighbours and relays.

use identity::PublicKey;
use protocol::{DAY_MS, Distance};
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// The median counts, because a stall can delay a pong, and a pong may also come unasked.
const SAMPLES: usize = 3;
/// Enough that a transfer which fills the link for minutes changes no location.
const KEPT_SAMPLES: usize = 9;
const PING_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_AGE: Duration = Duration::from_millis(DAY_MS);
/// A smaller difference is not worth a new address.
const MIN_GAIN: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct RoundTrips(HashMap<PublicKey, Measurement>);

struct Measurement {
    /// Oldest first. The first [`SAMPLES`] of a measurement all stem from one moment.
    samples: Vec<Duration>,
    /// The time of the last ping or pong.
    updated_at: Instant,
    awaits_pong: bool,
}

impl RoundTrips {
    /// Whether to send a ping now. A measured peer gets one in each `interval`.
    pub(super) fn begin_ping(&mut self, peer: PublicKey, interval: Duration, now: Instant) -> bool {
        let new = || Measurement { samples: Vec::new(), updated_at: now, awaits_pong: false };
        let measurement = self.0.entry(peer).or_insert_with(new);
        let age = now - measurement.updated_at;
        let is_due = if measurement.awaits_pong {
            age >= PING_TIMEOUT
        } else {
            measurement.samples.len() < SAMPLES || age >= interval
        };
        if is_due {
            measurement.updated_at = now;
            measurement.awaits_pong = true;
        }
        is_due
    }

    pub(super) fn on_pong(&mut self, peer: &PublicKey, now: Instant) {
        let Some(measurement) = self.0.get_mut(peer).filter(|it| it.awaits_pong) else { return };
        if measurement.samples.len() == KEPT_SAMPLES {
            measurement.samples.remove(0);
        }
        measurement.samples.push(now - measurement.updated_at);
        measurement.updated_at = now;
        measurement.awaits_pong = false;
    }

    pub(super) fn forget(&mut self, peer: &PublicKey) {
        self.0.remove(peer);
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, measurement| now - measurement.updated_at < MAX_AGE);
    }

    pub(super) fn of(&self, peer: &PublicKey) -> Option<Duration> {
        let mut samples: [Duration; SAMPLES] = *self.0.get(peer)?.samples.last_chunk()?;
        samples.sort_unstable();
        Some(samples[SAMPLES / 2])
    }

    pub(super) fn distance(&self, peer: &PublicKey) -> Option<Distance> {
        self.of(peer).map(|round_trip| Distance::of(round_trip.as_millis() as u64))
    }

    /// Whether at least a third of the samples, and at least two, are local. `None` until measured.
    pub(super) fn is_local(&self, peer: &PublicKey) -> Option<bool> {
        let samples = &self.0.get(peer).filter(|it| it.samples.len() >= SAMPLES)?.samples;
        let is_local =
            |sample: &&Duration| Distance::of(sample.as_millis() as u64) == Distance::Local;
        Some(samples.iter().filter(is_local).count() >= (samples.len() / 3).max(2))
    }

    /// False until `peer` has been measured over two intervals.
    pub(super) fn is_much_slower(&self, peer: &PublicKey, other: &PublicKey) -> bool {
        self.0
            .get(peer)
            .is_some_and(|measurement| measurement.samples.len() > SAMPLES + SAMPLES / 2)
            && self
                .of(peer)
                .zip(self.of(other))
                .is_some_and(|(slow, fast)| slow > 2 * fast + MIN_GAIN)
    }

    #[cfg(test)]
    pub(super) fn add_samples(&mut self, peer: PublicKey, samples_ms: &[u64]) {
        for ms in samples_ms {
            let now = Instant::now();
            assert!(self.begin_ping(peer, Duration::ZERO, now));
            self.on_pong(&peer, now + Duration::from_millis(*ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_one_stall_nor_a_small_difference_makes_a_peer_slow() {
        let [peer, other] = [1, 2].map(|n| PublicKey([n; 32]));
        let mut round_trips = RoundTrips::default();
        round_trips.add_samples(other, &[30, 0, 30]);
        let verdicts = [900, 900, 900, 150, 150, 900, 900].map(|ms| {
            round_trips.add_samples(peer, &[ms]);
            round_trips.is_much_slower(&peer, &other)
        });
        assert_eq!(verdicts, [false, false, false, false, false, false, true]);
        assert!(!round_trips.begin_ping(peer, MAX_AGE, Instant::now()));
        round_trips.forget_old(Instant::now() + 2 * MAX_AGE);
        assert_eq!(round_trips.of(&peer), None);
    }

    #[test]
    fn neither_an_unasked_pong_nor_minutes_of_load_change_whether_a_peer_is_local() {
        let is_local = |samples_ms: &[u64]| {
            let mut round_trips = RoundTrips::default();
            round_trips.add_samples(PublicKey([1; 32]), samples_ms);
            round_trips.is_local(&PublicKey([1; 32]))
        };
        assert_eq!(is_local(&[1, 1]), None);
        assert_eq!(is_local(&[30, 0, 30]), Some(false));
        assert_eq!(is_local(&[1, 1, 1, 90, 90, 90, 90, 90, 90]), Some(true));
        assert_eq!(is_local(&[1, 1, 1, 90, 90, 90, 90, 90, 90, 90]), Some(false));
    }
}
