//! Converts contradicting votes from the engine's form to the protocol's.

use super::{Key, public, signature};
use crate::scheme::Scheme;
use commonware_codec::{DecodeExt, Encode};
use commonware_consensus::{
    simplex::types::{self as engine, Activity, Finalize, Notarize, Nullify},
    types::Round,
};
use commonware_cryptography::{certificate::Attestation, sha256};
use commonware_utils::ordered::Set;
use identity::Digest;
use protocol::{Proposal, Vote, VoteKind, VotePair};

type Observed = Activity<Scheme, sha256::Digest>;
type Notarized = Notarize<Scheme, sha256::Digest>;
type Finalized = Finalize<Scheme, sha256::Digest>;

/// Whether an activity consists of two contradicting votes of one validator.
pub(crate) fn is_contradiction(activity: &Observed) -> bool {
    matches!(
        activity,
        Activity::ConflictingNotarize(_)
            | Activity::ConflictingFinalize(_)
            | Activity::NullifyFinalize(_)
    )
}

/// Converts two contradicting votes, which the engine has checked. Returns `None` for any other
/// activity, and for votes of a key that is not a validator.
pub(crate) fn contradiction(activity: &Observed, validators: &Set<Key>) -> Option<VotePair> {
    let (first, second) = match activity {
        Activity::ConflictingNotarize(pair) => {
            let (one, two): (Notarized, Notarized) = halves(pair);
            (notarize(&one, validators)?, notarize(&two, validators)?)
        }
        Activity::ConflictingFinalize(pair) => {
            let (one, two): (Finalized, Finalized) = halves(pair);
            (finalize(&one, validators)?, finalize(&two, validators)?)
        }
        Activity::NullifyFinalize(pair) => {
            let (one, two): (Nullify<Scheme>, Finalized) = halves(pair);
            (nullify(&one, validators)?, finalize(&two, validators)?)
        }
        _ => return None,
    };
    Some(VotePair { first, second })
}

/// The two votes of a pair. The engine gives no access to them, but encodes them one after the
/// other.
fn halves<A, B>(pair: &impl Encode) -> (A, B)
where
    (A, B): DecodeExt<((), ())>,
{
    <(A, B)>::decode(pair.encode()).expect("a pair is encoded as its two votes")
}

fn notarize(vote: &Notarized, validators: &Set<Key>) -> Option<Vote> {
    let kind = VoteKind::Notarize(proposal(&vote.proposal));
    signed(vote.proposal.round, kind, &vote.attestation, validators)
}

fn nullify(vote: &Nullify<Scheme>, validators: &Set<Key>) -> Option<Vote> {
    signed(vote.round, VoteKind::Nullify, &vote.attestation, validators)
}

fn finalize(vote: &Finalized, validators: &Set<Key>) -> Option<Vote> {
    let kind = VoteKind::Finalize(proposal(&vote.proposal));
    signed(vote.proposal.round, kind, &vote.attestation, validators)
}

fn proposal(proposal: &engine::Proposal<sha256::Digest>) -> Proposal {
    Proposal { parent_view: proposal.parent.get(), payload: Digest(proposal.payload.0) }
}

fn signed(
    round: Round,
    kind: VoteKind,
    attestation: &Attestation<Scheme>,
    validators: &Set<Key>,
) -> Option<Vote> {
    Some(Vote {
        epoch: round.epoch().get(),
        view: round.view().get(),
        kind,
        by: public(validators.get(attestation.signer.into())?),
        signature: signature(&attestation.signature),
    })
}

#[cfg(test)]
mod tests;
