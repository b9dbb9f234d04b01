//! Decides when a silent peer gets a ping, and when it counts as dead.
//!
//! Time passes in the ticks of the network's thread, so a node that stalls blames no peer for it.

use crate::Config;
use std::time::Duration;

/// Up to this many peers are watched at the full rate.
const FULL_RATE_PEERS: usize = 4;
/// More peers share the pings of this many. It is one less, because the end with fewer peers sets
/// the rate of a connection.
const SHARED_RATE_PEERS: u32 = 3;
/// Beyond this many peers the pause stops growing, so that a dead TCP connection ends in minutes.
const MAX_SHARING_PEERS: usize = 600;
/// A network that is not a full mesh depends less on each neighbour, so it waits this many pauses.
const SPARSE_PAUSES: u32 = 9;
/// The largest factor by which many peers or slow answers extend the timeout.
const MAX_TIMEOUT_FACTOR: u32 = 5;
/// A peer that has sent this many bytes gets a pong unasked, because its ping may wait behind them.
pub(crate) const BULK_BYTES: usize = 1_024;
/// The pause of a node without work. Routers keep the port of a connection for at least 25 s.
const RESTING_PAUSE: Duration = Duration::from_secs(15);
/// A longer handshake indicates a wide-area link, where a full buffer can delay pings by seconds.
const LOCAL_HANDSHAKE: Duration = Duration::from_millis(10);
const BUFFER_DELAY: Duration = Duration::from_secs(3);
/// The periodic messages of an idle node stay below this level of [`Activity`].
const RESTING_BYTES: usize = 20_000;
/// A node counts as idle about 30 s after its work ends.
const MAX_ACTIVITY_BYTES: usize = RESTING_BYTES + 30_000;

/// Tells whether this node has work: a bucket of received bytes that leaks one each millisecond.
pub(crate) struct Activity(usize);

impl Activity {
    pub(crate) const BUSY: Self = Self(MAX_ACTIVITY_BYTES);

    pub(crate) fn step(&mut self, tick: Duration, bytes: usize) {
        let left = self.0.saturating_sub(tick.as_millis() as usize);
        self.0 = left.saturating_add(bytes).min(MAX_ACTIVITY_BYTES);
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.0 > RESTING_BYTES
    }

    /// Lengthens the pause while this node has no work.
    pub(crate) fn adjust(&self, timers: Timers) -> Timers {
        let shortest = if self.is_busy() { Duration::ZERO } else { RESTING_PAUSE };
        Timers { pause: timers.pause.max(shortest), ..timers }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Timers {
    /// The silence before a ping.
    pub(crate) pause: Duration,
    /// The silence after a ping that ends the connection.
    pub(crate) timeout: Duration,
}

impl Timers {
    /// The timers for a held peer.
    pub(crate) fn new(config: &Config) -> Self {
        let pause = Duration::from_millis(config.quic_keep_alive_ms);
        Self { pause, timeout: Duration::from_millis(config.quic_idle_ms.into()) - pause }
    }

    /// The timers for a connection to another machine, which took `handshake` to open.
    pub(crate) fn over_link(self, handshake: Duration) -> Self {
        let delay = if handshake > LOCAL_HANDSHAKE { BUFFER_DELAY } else { Duration::ZERO };
        Self { timeout: self.timeout + delay, ..self }
    }

    /// The timers with which `peers` peers stay within the budget of one node.
    pub(crate) fn shared_by(self, peers: usize) -> Self {
        if peers <= FULL_RATE_PEERS {
            return self;
        }
        let stretch =
            |time: Duration| time * peers.min(MAX_SHARING_PEERS) as u32 / SHARED_RATE_PEERS;
        let timeout = stretch(self.timeout).min(self.timeout * MAX_TIMEOUT_FACTOR);
        Self { pause: stretch(self.pause), timeout }
    }

    /// Like [`Self::shared_by`], in a network that is not a full mesh.
    pub(crate) fn shared_sparsely_by(self, peers: usize) -> Self {
        if peers <= FULL_RATE_PEERS {
            return self;
        }
        let shared = self.shared_by(peers);
        Self { pause: shared.pause.max(self.pause * SPARSE_PAUSES), ..shared }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    Ping,
    Pong,
    Disconnect,
}

/// The signs of life of one peer.
pub(crate) struct Liveness {
    /// The pause of a held peer. The other end may hold this node.
    shortest_pause: Duration,
    silence: Duration,
    /// The time since a ping that has no answer yet.
    waited: Option<Duration>,
    /// How long recent answers took.
    delay: Duration,
    /// Whether this node has opened a stream during the silence.
    expects_answer: bool,
    /// The time and the received bytes since this node's last ping or pong.
    since_sent: Duration,
    unconfirmed_bytes: usize,
}

impl Liveness {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            shortest_pause: Timers::new(config).pause,
            silence: Duration::ZERO,
            waited: None,
            delay: Duration::ZERO,
            expects_answer: false,
            since_sent: Duration::ZERO,
            unconfirmed_bytes: 0,
        }
    }

    pub(crate) fn expect_answer(&mut self) {
        self.expects_answer = true;
    }

    /// Records a ping or pong of this node.
    pub(crate) fn sent(&mut self) {
        (self.since_sent, self.unconfirmed_bytes) = (Duration::ZERO, 0);
    }

    /// Advances by one tick, in which `bytes` have arrived.
    pub(crate) fn step(&mut self, tick: Duration, bytes: usize, timers: Timers) -> Option<Action> {
        self.since_sent += tick;
        if bytes > 0 {
            if let Some(waited) = self.waited.take() {
                self.delay = waited.max(self.delay / 2);
            }
            (self.silence, self.expects_answer) = (Duration::ZERO, false);
            self.unconfirmed_bytes = self.unconfirmed_bytes.saturating_add(bytes);
            let is_due = self.since_sent >= self.shortest_pause;
            return (is_due && self.unconfirmed_bytes >= BULK_BYTES).then_some(Action::Pong);
        }
        self.silence += tick;
        if let Some(waited) = &mut self.waited {
            *waited += tick;
            let allowance = self.delay.min(timers.timeout) * (MAX_TIMEOUT_FACTOR - 1);
            if *waited >= timers.timeout + allowance {
                return Some(Action::Disconnect);
            }
            // QUIC doubles its pauses during an outage, so a new packet may find the end sooner.
            return (self.since_sent >= self.shortest_pause).then_some(Action::Ping);
        }
        let pause = if self.expects_answer { self.shortest_pause } else { timers.pause };
        self.waited = (self.silence >= pause).then_some(Duration::ZERO);
        self.waited.map(|_| Action::Ping)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(250);

    fn among(peers: usize) -> (Liveness, Timers) {
        let config = Config::default();
        (Liveness::new(&config), Timers::new(&config).shared_by(peers))
    }

    fn silence_until(action: Action, liveness: &mut Liveness, timers: Timers) -> Duration {
        TICK * (1..1_000).find(|_| liveness.step(TICK, 0, timers) == Some(action)).unwrap()
    }

    #[test]
    fn more_peers_cost_no_more_pings() {
        let pings_per_s = |peers| {
            let (mut liveness, timers) = among(peers);
            peers as f64 / (silence_until(Action::Ping, &mut liveness, timers) + TICK).as_secs_f64()
        };
        assert!((5..200).all(|peers| pings_per_s(peers) <= pings_per_s(4)));
    }

    #[test]
    fn a_silent_peer_has_three_seconds_and_a_slow_one_more() {
        let (mut liveness, timers) = among(4);
        assert_eq!(silence_until(Action::Disconnect, &mut liveness, timers).as_secs(), 3);
        liveness.step(TICK, 1, timers);
        assert_eq!(silence_until(Action::Disconnect, &mut liveness, timers).as_secs(), 11);
    }

    #[test]
    fn a_peer_that_sends_much_gets_pongs_and_no_pings() {
        let (mut liveness, timers) = among(4);
        let actions = [BULK_BYTES; 4].map(|bytes| liveness.step(TICK, bytes, timers));
        assert_eq!(actions, [None, None, None, Some(Action::Pong)]);
    }

    #[test]
    fn a_peer_on_a_long_link_has_six_seconds_and_gets_a_ping_in_each() {
        let (mut liveness, timers) = among(4);
        let timers = timers.over_link(Duration::from_millis(30));
        for action in [Action::Ping; 5].into_iter().chain([Action::Disconnect]) {
            assert_eq!(silence_until(action, &mut liveness, timers), Duration::from_secs(1));
            liveness.sent();
        }
    }

    #[test]
    fn an_idle_node_pings_rarely_until_work_arrives() {
        let (_, timers) = among(4);
        let mut activity = Activity::BUSY;
        for _ in 0..240 {
            activity.step(TICK, 50);
        }
        assert_eq!(activity.adjust(timers).pause, RESTING_PAUSE);
        activity.step(TICK, 2 * RESTING_BYTES);
        assert_eq!(activity.adjust(timers).pause, timers.pause);
    }
}
