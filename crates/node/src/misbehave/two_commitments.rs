//! A worker that commits twice to every replica, so that it can choose later.

use identity::Digest;
use node_core::worker::FaultInjection;
use protocol::Commitment;

pub(super) struct TwoCommitments;

impl FaultInjection for TwoCommitments {
    fn commits_again(&self, sent: &[Commitment]) -> Option<Vec<Commitment>> {
        let second = |leaf: &Commitment| {
            let hidden = Digest::of("polity misbehave", &[leaf.hidden.as_bytes()]);
            Commitment { hidden, ..*leaf }
        };
        Some(sent.iter().map(second).collect())
    }
}
