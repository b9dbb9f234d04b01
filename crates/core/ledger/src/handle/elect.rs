//! A validator votes for another set of validators. A quorum of equal votes ends the epoch some
//! blocks later.

use super::order;
use crate::{Effect, Ledger, Refusal};
use identity::Signed;
use protocol::{Certificate, Distinct, HAND_OVER_BLOCKS, Height, Time, ValidatorsVote};

/// The first rules under which validators change.
const ELECTION_RULES: u32 = 4;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    vote: &Signed<ValidatorsVote>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let (by, ValidatorsVote { epoch, change, issued }) = (vote.by, &vote.payload);
    if ledger.rules.current < ELECTION_RULES {
        return Err(Refusal::OlderRules(ELECTION_RULES));
    }
    if ledger.params.distinct == Distinct::Nodes {
        return Err(Refusal::OneOwner);
    }
    if ledger.validators.binary_search(&by).is_err() {
        return Err(Refusal::NotAValidator(by));
    }
    if *epoch != ledger.epoch() {
        return Err(Refusal::OtherEpoch { voted: *epoch, present: ledger.epoch() });
    }
    if let Some((last, _)) = ledger.election.next {
        return Err(Refusal::HandOver(last));
    }
    order::check_issued(ledger, *issued, time)?;
    let last = ledger.election.votes.iter().find(|(validator, _)| *validator == by);
    if last.is_some_and(|(_, last)| last.issued >= *issued || last.change == *change) {
        return Err(Refusal::NothingNew);
    }
    change.add.iter().try_for_each(|node| ledger.represented_owner(node).map(drop))?;
    let next = change.apply(&ledger.validators)?;
    let votes = &mut ledger.election.votes;
    votes.retain(|(validator, _)| *validator != by);
    votes.push((by, vote.payload.clone()));
    let equal = votes.iter().filter(|(_, other)| other.change == *change).count();
    if equal >= Certificate::quorum(ledger.validators.len()) {
        let last = Height(height.0 + HAND_OVER_BLOCKS);
        effects.push(Effect::ValidatorsElected { last, validators: next.clone() });
        ledger.election.next = Some((last, next));
    }
    Ok(())
}
