//! The places where demonstration nodes can misbehave as workers, each with the honest behaviour as
//! default.

use super::{Execution, Executor, Replica};
use protocol::{Commitment, NoResult, Outcome, Reveal, port::Answer};

/// Behaviour of a worker at each place where it could lie. The defaults are honest.
pub trait FaultInjection: Send + Sync + 'static {
    /// Runs a replica and returns the outcome to commit to, or the reason why there is none.
    fn execute<'a>(
        &'a self,
        replica: &'a Replica,
        executor: &'a Executor,
    ) -> Answer<'a, Result<Execution, NoResult>> {
        Box::pin(executor.outcome(replica))
    }

    /// Whether the worker runs and answers the replicas that it accepted.
    fn answers(&self) -> bool {
        true
    }

    /// A second, contradicting set of commitments to send after `sent`.
    fn commits_again(&self, _sent: &[Commitment]) -> Option<Vec<Commitment>> {
        None
    }

    /// The reveal and the outcome to send for a replica, given the honest ones.
    fn reveals(&self, opening: Reveal, outcome: Outcome) -> (Reveal, Outcome) {
        (opening, outcome)
    }

    /// The outcome to report for a disputed or audited task, given the honest one.
    fn ruling(&self, honest: Outcome) -> Outcome {
        honest
    }
}

/// A worker that follows the protocol.
pub struct Honest;

impl FaultInjection for Honest {}
