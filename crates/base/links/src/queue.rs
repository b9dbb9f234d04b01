//! One direction of a link: a buffer that drains at a fixed rate, then a loss and a delay. Times
//! count from the start of the router.

use fastrand::Rng;
use std::{collections::VecDeque, time::Duration};

/// A packet that would wait longer than this for its turn is dropped.
const BUFFER: Duration = Duration::from_millis(200);

pub(crate) struct Queue {
    rate_mbit: u64,
    delay: Duration,
    loss: f64,
    random: Rng,
    pub(crate) is_on: bool,
    busy_until: Duration,
    /// Each packet with the time at which it reaches the other end.
    packets: VecDeque<(Duration, Vec<u8>)>,
    pub(crate) accepted_bytes: u64,
}

impl Queue {
    pub(crate) fn new(rate_mbit: u64, delay: Duration, loss: f64, random: Rng) -> Self {
        Self {
            rate_mbit,
            delay,
            loss,
            random,
            is_on: true,
            busy_until: Duration::ZERO,
            packets: VecDeque::new(),
            accepted_bytes: 0,
        }
    }

    pub(crate) fn push(&mut self, now: Duration, packet: Vec<u8>) {
        if !self.is_on || self.busy_until > now + BUFFER {
            return;
        }
        let size_bytes = packet.len() as u64;
        let transmission = Duration::from_nanos(size_bytes * 8_000 / self.rate_mbit);
        self.busy_until = self.busy_until.max(now) + transmission;
        self.accepted_bytes += size_bytes;
        if self.random.f64() >= self.loss {
            self.packets.push_back((self.busy_until + self.delay, packet));
        }
    }

    pub(crate) fn next_arrival(&self) -> Option<Duration> {
        self.packets.front().map(|(arrival, _)| *arrival)
    }

    /// The next packet that has arrived by now, with the time of its arrival.
    pub(crate) fn pop(&mut self, now: Duration) -> Option<(Duration, Vec<u8>)> {
        self.packets.pop_front_if(|(arrival, _)| *arrival <= now)
    }

    pub(crate) fn switch(&mut self, is_on: bool) {
        self.is_on = is_on;
        if !is_on {
            self.packets.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Queue, Rng};
    use std::iter;

    /// A packet of 1,000 bytes takes 1 ms to send, and 10 ms to arrive.
    fn queue(loss: f64, seed: u64) -> Queue {
        Queue::new(8, Duration::from_millis(10), loss, Rng::with_seed(seed))
    }

    fn send(queue: &mut Queue, times_ms: impl IntoIterator<Item = u64>) {
        for time_ms in times_ms {
            queue.push(Duration::from_millis(time_ms), vec![0; 1_000]);
        }
    }

    fn arrivals_ms(queue: &mut Queue, now_ms: u64) -> Vec<u128> {
        let packets = iter::from_fn(|| queue.pop(Duration::from_millis(now_ms)));
        packets.map(|(arrival, _)| arrival.as_millis()).collect()
    }

    #[test]
    fn packets_arrive_at_the_rate_after_the_delay_and_a_pause_earns_no_burst() {
        let mut queue = queue(0.0, 0);
        send(&mut queue, [0, 0, 0, 50, 50]);
        assert_eq!(arrivals_ms(&mut queue, 12), [11, 12]);
        assert_eq!(arrivals_ms(&mut queue, 100), [13, 61, 62]);
    }

    #[test]
    fn a_full_buffer_drops_packets_until_it_has_room() {
        let mut queue = queue(0.0, 0);
        send(&mut queue, [0; 500]);
        assert_eq!(queue.accepted_bytes, 201_000);
        send(&mut queue, [5; 500]);
        assert_eq!(arrivals_ms(&mut queue, 1_000).len(), 206);
    }

    #[test]
    fn the_seed_decides_which_packets_are_lost() {
        let [first, again, other] = [1, 1, 2].map(|seed| {
            let mut queue = queue(0.004, seed);
            send(&mut queue, 0..50_000);
            arrivals_ms(&mut queue, 60_000)
        });
        assert!(first == again && first != other);
        assert!((150..250).contains(&(50_000 - first.len())), "{}", first.len());
    }

    #[test]
    fn an_outage_drops_new_packets_and_those_under_way() {
        let mut queue = queue(0.0, 0);
        send(&mut queue, [0]);
        queue.switch(false);
        send(&mut queue, [2]);
        queue.switch(true);
        send(&mut queue, [4]);
        assert_eq!(arrivals_ms(&mut queue, 100), [15]);
    }
}
