//! Limits the work that peers cause with requests about the chain. A peer pays before the work is
//! done, and gets the cost of a useful transaction back. A peer that has spent its budget waits.
//! That is not an offence: a stranger may be a member of whom this node has not heard yet.
//!
//! Costs are in the ledger's units of about 10 µs.

use super::Chain;
use concurrency::lock;
use identity::PublicKey;
use protocol::Budgets;
use std::{sync::Mutex, time::Duration};
use tokio::time::{Instant, sleep};

/// What one peer may use: 2% of a core, or 2 MB/s of the ledger.
const UNITS_PER_MS: u64 = 2;
/// Two full blocks to check, or 40 MB of the ledger.
const BURST_UNITS: u64 = 40_000;
/// Keys cost nothing, so all strangers together get as much as this many peers.
const STRANGER_SHARES: u64 = 4;
/// The cost of a request of any size.
const REQUEST_UNITS: u64 = 40;
const DECODED_BYTES_PER_UNIT: usize = 128;
const SENT_BYTES_PER_UNIT: usize = 1_000;
/// How often a waiting request looks at its budget, which a refund can fill at any time.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn cost_of_reading(bytes: usize) -> u64 {
    REQUEST_UNITS + (bytes / DECODED_BYTES_PER_UNIT) as u64
}

pub(super) fn cost_of_sending(bytes: usize) -> u64 {
    REQUEST_UNITS + (bytes / SENT_BYTES_PER_UNIT) as u64
}

pub(super) struct Throttle {
    started: Instant,
    peers: Mutex<Budgets<PublicKey>>,
    strangers: Mutex<Budgets<()>>,
}

impl Default for Throttle {
    fn default() -> Self {
        let strangers = Budgets::new(STRANGER_SHARES * UNITS_PER_MS, STRANGER_SHARES * BURST_UNITS);
        Self {
            started: Instant::now(),
            peers: Mutex::new(Budgets::new(UNITS_PER_MS, BURST_UNITS)),
            strangers: Mutex::new(strangers),
        }
    }
}

/// The budget of one peer.
#[derive(Clone, Copy)]
pub(super) struct Account<'a> {
    throttle: &'a Throttle,
    pub(super) peer: PublicKey,
    pub(super) is_stranger: bool,
}

impl Chain {
    pub(super) fn account(&self, peer: PublicKey) -> Account<'_> {
        Account { throttle: &self.0.throttle, peer, is_stranger: !self.admits(&peer) }
    }
}

impl Account<'_> {
    /// Waits until some budget is left, then charges it. The caller limits the time.
    pub(super) async fn pay(self, units: u64) {
        while self.is_spent() {
            sleep(POLL_INTERVAL).await;
        }
        self.charge(units);
    }

    /// As [`Self::pay`], for this many bytes of the ledger. Members get them for free.
    pub(super) async fn pay_for_sending(self, bytes: usize) {
        if self.is_stranger {
            self.pay(cost_of_sending(bytes)).await;
        }
    }

    /// Charges without waiting. The next request waits instead.
    pub(super) fn charge(self, units: u64) {
        lock(&self.throttle.peers).charge(self.peer, units, self.now_ms());
        if self.is_stranger {
            lock(&self.throttle.strangers).charge((), units, self.now_ms());
        }
    }

    pub(super) fn refund(self, units: u64) {
        lock(&self.throttle.peers).refund(&self.peer, units);
        if self.is_stranger {
            lock(&self.throttle.strangers).refund(&(), units);
        }
    }

    pub(super) fn is_spent(self) -> bool {
        let now_ms = self.now_ms();
        lock(&self.throttle.peers).is_spent(&self.peer, now_ms)
            || (self.is_stranger && lock(&self.throttle.strangers).is_spent(&(), now_ms))
    }

    fn now_ms(self) -> u64 {
        self.throttle.started.elapsed().as_millis() as u64
    }
}
