//! The breaks in a ledger: recoveries, in which validators changed without a quorum.

use super::row;
use identity::Digest;
use protocol::{Genesis, HandOver, Height};

/// What a reader cannot know about a ledger that has gone through a recovery.
pub(super) const NOT_PROVEN: &str = "that the members agreed to the break: ask one for its id";

/// The breaks among the hand-overs of a verified file.
pub(super) fn of(genesis: &Genesis, hand_overs: &[HandOver]) -> Vec<Break> {
    let sets = [&genesis.validators].into_iter().chain(hand_overs.iter().map(|h| &h.validators));
    let of = |(hand_over, before): (&HandOver, &Vec<_>)| {
        let recovery = hand_over.recovery()?;
        let signers = hand_over.certificate.signatures.len();
        Some(Break { id: recovery.id(), after: recovery.after, signers, validators: before.len() })
    };
    hand_overs.iter().zip(sets).filter_map(of).collect()
}

/// A recovery of the ledger, as a report shows it.
#[derive(PartialEq, serde::Serialize)]
pub(super) struct Break {
    id: Digest,
    after: Height,
    signers: usize,
    /// The number of validators before it.
    validators: usize,
}

impl Break {
    pub(super) fn caveat(&self) -> String {
        format!("the ledger has a break: ask a member about the recovery {}", self.id)
    }

    pub(super) fn row(&self) -> String {
        let Self { id, after, signers, validators } = self;
        let text = format!(
            "after block {after}, {signers} of {validators} validators declared the others lost \
             and chose new ones, in the recovery {id}"
        );
        row("BREAK", &text)
    }
}
