//! A worker that commits to the right outcome and reveals another one.

use super::lie;
use node_core::worker::FaultInjection;
use protocol::{Outcome, Reveal};

pub(super) struct UnopenedReveal;

impl FaultInjection for UnopenedReveal {
    fn reveals(&self, opening: Reveal, outcome: Outcome) -> (Reveal, Outcome) {
        let (other, _) = lie::wrong(outcome, b"rather");
        (Reveal { outcome: other.digest(), ..opening }, other)
    }
}
