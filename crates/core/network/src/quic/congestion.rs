//! Congestion control that tells a lossy link from a full one.
//!
//! Cubic treats every loss as congestion, which leaves 2 Mbit/s of any link with 140 ms and 0.4%
//! loss. Here a loss counts only if packets queue, or if many are lost. While they queue, the
//! window grows as slowly as that of TCP Reno, so other traffic keeps its share.

use quinn_proto::{
    RttEstimator,
    congestion::{Controller, ControllerFactory},
};
use std::{
    any::Any,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

const FIRST_PACKETS: f64 = 32.0;
const MIN_PACKETS: f64 = 4.0;
const MAX_WINDOW_BYTES: f64 = (64 << 20) as f64;
/// Packets queue if the round trip has grown by a quarter, and by more than ordinary jitter.
const MIN_QUEUE_DELAY: Duration = Duration::from_millis(20);
/// The shortest round trip is forgotten after one or two such periods, because routes change.
const SHORTEST_PERIOD: Duration = Duration::from_secs(300);
/// A link with a small buffer shows congestion only by losing more than this share.
const MAX_RANDOM_LOSS: f64 = 0.02;
/// That share is measured over at least this many packets.
const LOSS_SAMPLE_PACKETS: f64 = 200.0;
/// The minimum share of the window that remains after congestion.
const BACKOFF: f64 = 0.7;
/// Growth in each round trip without a queue. After heavy loss it returns in steps.
const MAX_GROWTH: f64 = 0.25;
const GROWTH_STEP: f64 = 1.0 / 128.0;

pub(super) struct Factory;

/// All sizes are in bytes.
#[derive(Clone, Default)]
struct Window {
    size: f64,
    packet: f64,
    /// 1 doubles the window in each round trip, as at the start.
    growth: f64,
    /// While packets queue, the share of the round trip that is not spent in the queue.
    unqueued_share: Option<f64>,
    /// The start of this period, and the shortest round trips in it and in the one before.
    shortest: Option<(Instant, [Duration; 2])>,
    delivered: f64,
    lost: f64,
    /// Packets that were sent earlier say nothing about the smaller window.
    reduced_at: Option<Instant>,
}

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, _: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(Window::new(mtu.into()))
    }
}

impl Window {
    fn new(packet: f64) -> Self {
        Self { size: FIRST_PACKETS * packet, packet, growth: 1.0, ..Self::default() }
    }

    fn measure(&mut self, round_trip: Duration, shortest: Duration) {
        let has_queue = round_trip > shortest + MIN_QUEUE_DELAY.max(shortest / 4);
        self.unqueued_share = has_queue.then(|| shortest.div_duration_f64(round_trip));
    }

    fn note_shortest(&mut self, now: Instant, round_trip: Duration) -> Duration {
        let (start, [current, previous]) = self.shortest.get_or_insert((now, [round_trip; 2]));
        if now - *start >= SHORTEST_PERIOD {
            *start = now;
            *previous = mem::replace(current, round_trip);
        }
        *current = round_trip.min(*current);
        Duration::min(*current, *previous)
    }

    fn on_delivery(&mut self, sent: Instant, bytes: f64, is_window_full: bool) {
        if Some(sent) <= self.reduced_at {
            return;
        }
        self.delivered += bytes;
        if self.delivered > self.size.max(4.0 * LOSS_SAMPLE_PACKETS * self.packet) {
            self.delivered /= 2.0;
            self.lost /= 2.0;
        }
        if !is_window_full {
            return;
        }
        let round_trips = bytes / self.size;
        if self.growth < MAX_GROWTH {
            self.growth += GROWTH_STEP * round_trips;
        }
        let growth = if self.unqueued_share.is_some() { 0.0 } else { self.growth };
        self.size = MAX_WINDOW_BYTES.min(self.size + growth * bytes + self.packet * round_trips);
    }
}

impl Controller for Window {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        is_idle: bool,
        rtt: &RttEstimator,
    ) {
        let shortest = self.note_shortest(now, now - sent);
        self.measure(rtt.get(), shortest);
        self.on_delivery(sent, bytes as f64, !is_idle);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_outage: bool, lost: u64) {
        if is_outage {
            let size = MIN_PACKETS * self.packet;
            *self = Self { size, reduced_at: Some(now), ..Self::new(self.packet) };
        }
        if Some(sent) <= self.reduced_at {
            return;
        }
        self.lost += lost as f64;
        let sample = self.delivered.max(LOSS_SAMPLE_PACKETS * self.packet);
        // Nothing is lost if a router has marked the packet instead.
        let is_heavy = lost == 0 || self.lost > MAX_RANDOM_LOSS * sample;
        let (share, growth) = match self.unqueued_share {
            Some(share) => (share.max(BACKOFF), self.growth.min(MAX_GROWTH)),
            None if is_heavy => (BACKOFF, 0.0),
            None => return,
        };
        let size = (self.size * share).max(MIN_PACKETS * self.packet);
        *self = Self { size, growth, delivered: 0.0, lost: 0.0, reduced_at: Some(now), ..*self };
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.packet = mtu.into();
        self.size = self.size.max(MIN_PACKETS * self.packet);
    }

    fn window(&self) -> u64 {
        self.size as u64
    }

    fn initial_window(&self) -> u64 {
        (FIRST_PACKETS * self.packet) as u64
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKET: u64 = 1_400;
    const ROUND_TRIP: Duration = Duration::from_millis(140);
    /// 50 Mbit/s.
    const LINK_PACKETS: u64 = 625;

    /// Sends a window in each of 200 round trips over a link that loses every `lossy`-th packet.
    /// Returns the share of the link that was used, and the share of packets that overflowed it.
    fn simulate(buffer_packets: u64, lossy: u64) -> (f64, f64) {
        let mut window = Window::new(PACKET as f64);
        let mut now = Instant::now();
        let [mut sent, mut used, mut overflowed] = [0; 3];
        for _ in 0..200 {
            let packets = window.window() / PACKET;
            let carried = packets.min(LINK_PACKETS + buffer_packets);
            let delay = ROUND_TRIP.mul_f64(carried.max(LINK_PACKETS) as f64 / LINK_PACKETS as f64);
            window.measure(delay, ROUND_TRIP);
            for packet in 0..packets {
                sent += 1;
                let overflows = packet * carried % packets >= carried;
                match overflows || sent % lossy == 0 {
                    true => window.on_congestion_event(now, now, false, PACKET),
                    false => window.on_delivery(now, PACKET as f64, true),
                }
            }
            now += delay;
            used += packets.min(LINK_PACKETS);
            overflowed += packets - carried;
        }
        (used as f64 / (200 * LINK_PACKETS) as f64, overflowed as f64 / sent as f64)
    }

    #[test]
    fn the_window_fills_a_link_without_flooding_it_whatever_its_buffer_and_random_loss() {
        for buffer_packets in [20, 900] {
            for lossy in [100, 250, u64::MAX] {
                let (used, overflowed) = simulate(buffer_packets, lossy);
                assert!(used > 0.75, "{buffer_packets} {lossy}: {used}");
                assert!(overflowed < 0.02, "{buffer_packets} {lossy}: {overflowed}");
            }
        }
    }
}
