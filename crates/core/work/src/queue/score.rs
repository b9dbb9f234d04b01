//! The score that ranks nodes for a task. Every factor is 0 to 1,000.

use crate::{Error, JobRecord, Work};
use identity::PublicKey;
use protocol::Factors;
use serde::{Deserialize, Serialize};

/// Value of a factor that is not known.
const MIDDLE: u32 = 500;
/// Maximum value of a factor.
const BEST: u32 = 1_000;
/// Round-trip time, in milliseconds, that halves the latency factor.
const HALF_RTT_MS: u64 = 50;
/// Price of a billion units of fuel, in credits, that halves the price factor.
const HALF_PRICE: u64 = 100;

/// The weight of each factor; their sum is 1,000. If all are zero, no node is chosen by score and
/// every replica is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Weights {
    /// Speed with this program if it is known, else with other programs, else as the node measured
    /// it. Default 300.
    pub speed: u32,
    /// Free share of the node. Default 250.
    pub load: u32,
    /// Reliability of the node so far, scaled by the trust in it. Default 200.
    pub history: u32,
    /// Round-trip time to the node. Default 100.
    pub latency: u32,
    /// The node's share of the job's large inputs. If no node has any: whether it has run the
    /// program before, or is the home's own node. Default 100.
    pub locality: u32,
    /// Price of the node. Default 50.
    pub price: u32,
}

impl Default for Weights {
    fn default() -> Self {
        Self { speed: 300, load: 250, history: 200, latency: 100, locality: 100, price: 50 }
    }
}

impl Weights {
    /// Every replica is drawn.
    pub const DRAWN: Self =
        Self { speed: 0, load: 0, history: 0, latency: 0, locality: 0, price: 0 };

    pub(crate) fn factors(&self) -> Factors {
        let Self { speed, load, history, latency, locality, price } = *self;
        Factors { speed, load, history, latency, locality, price }
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        let sum: u64 = self.factors().named().iter().map(|(_, weight)| u64::from(*weight)).sum();
        if sum == 0 || sum == u64::from(BEST) {
            return Ok(());
        }
        let reason = format!("must be {BEST} together, or all zero, not {sum}");
        Err(Error::Config { field: "weights", reason })
    }
}

/// The factors of a node and their weighted sum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Score {
    pub factors: Factors,
    /// Sum of the factors, weighted.
    pub total: u32,
}

/// The best known values, to which nodes are compared.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Scale {
    /// The highest speed of any node, in units of fuel per millisecond.
    fuel_ms: u64,
    /// The shortest expected run time of the program, of all node classes.
    shortest_ms: Option<u64>,
}

impl Work {
    /// The values to which the nodes of a job are compared.
    pub(crate) fn scale(&self, record: &JobRecord) -> Scale {
        Scale {
            fuel_ms: self.workers.fastest(),
            shortest_ms: self.runtime_stats.shortest_ms(&record.order.payload.program),
        }
    }

    /// The score of a node for the tasks of a job.
    pub(crate) fn score(&self, record: &JobRecord, node: &PublicKey, scale: &Scale) -> Score {
        let program = &record.order.payload.program;
        let factors = Factors {
            speed: self.speed_of(record, node, scale),
            load: self.workers.free_share(node),
            history: self.scale_by_trust(self.reliability(record, node).unwrap_or(MIDDLE), node),
            latency: match self.workers.rtt_ms(node) {
                _ if *node == self.me => BEST,
                Some(rtt_ms) => halving(u64::from(rtt_ms), HALF_RTT_MS),
                None => MIDDLE,
            },
            locality: match (self.workers.has_run(node, program), *node == self.me) {
                (_, is_home) if !record.input_shares.is_empty() => {
                    let held = record.input_shares.get(node).copied().unwrap_or(0);
                    if is_home { held.max(MIDDLE) } else { held }
                }
                (true, _) => BEST,
                (false, true) => MIDDLE,
                (false, false) => 0,
            },
            price: halving(self.workers.profile(node).map_or(0, |p| p.price), HALF_PRICE),
        };
        let weights = &self.config.weights;
        let sum = factors.speed * weights.speed
            + factors.load * weights.load
            + factors.history * weights.history
            + factors.latency * weights.latency
            + factors.locality * weights.locality
            + factors.price * weights.price;
        Score { factors, total: sum / BEST }
    }

    fn speed_of(&self, record: &JobRecord, node: &PublicKey, scale: &Scale) -> u32 {
        let program = &record.order.payload.program;
        let expected = self.runtime_stats.expected_ms(program, &self.workers.class_of(node));
        if let (Some(expected), Some(least)) = (expected, scale.shortest_ms) {
            return share(least.max(1), expected.max(1));
        }
        match self.workers.fuel_ms(node) {
            Some(fuel_ms) => share(fuel_ms, scale.fuel_ms),
            None => MIDDLE,
        }
    }

    /// How long a task of a job may take on a node: its expected run time, or else its wall time.
    pub(crate) fn span_ms(&self, record: &JobRecord, node: &PublicKey) -> u64 {
        self.expected_ms(record, node).unwrap_or(record.order.payload.limits.bounded().wall_ms)
    }

    /// Expected time of a task on a node, from its start to its commitment.
    pub(crate) fn expected_ms(&self, record: &JobRecord, node: &PublicKey) -> Option<u64> {
        let program = &record.order.payload.program;
        self.runtime_stats.expected_ms(program, &self.workers.class_of(node))
    }
}

/// `part` of `whole`, in thousandths.
pub(crate) fn share(part: u64, whole: u64) -> u32 {
    let share = u128::from(part) * u128::from(BEST) / u128::from(whole.max(1));
    u32::try_from(share).unwrap_or(BEST).min(BEST)
}

/// 1,000 for `value` 0, half of that for `half`, a third for twice `half`.
fn halving(value: u64, half: u64) -> u32 {
    share(half, half.saturating_add(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_sum_to_a_thousand_or_are_all_zero() {
        assert_eq!(Weights::default().check(), Ok(()));
        assert_eq!(Weights::DRAWN.check(), Ok(()));
        let wrong = Weights { price: 51, ..Weights::default() };
        assert!(wrong.check().unwrap_err().to_string().contains("1001"));
    }

    #[test]
    fn factors_stay_within_a_thousand() {
        assert_eq!([halving(0, 50), halving(50, 50), halving(u64::MAX, 50)], [1_000, 500, 0]);
        assert_eq!([share(1, 0), share(3, 4), share(u64::MAX, 1)], [1_000, 750, 1_000]);
    }
}
