//! The validators adopt new rules, which the ledger follows some blocks later.

use super::order;
use crate::{Effect, Ledger, Refusal};
use protocol::{ADOPTION_BLOCKS, Distinct, Height, RULES, RulesAdoption, RulesVote, Time};

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    adoption: &RulesAdoption,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let rules = adoption.rules();
    if rules > RULES {
        return Err(Refusal::NewerRules(rules));
    }
    let newest = ledger.rules.next.map_or(ledger.rules.current, |(next, _)| next);
    if rules <= newest {
        return Err(Refusal::NothingNew);
    }
    if !adoption.has_quorum(&ledger.validators) {
        return Err(Refusal::NoQuorum(rules));
    }
    for vote in &adoption.votes {
        let issued = vote.payload.issued;
        order::check_issued(ledger, issued, time)?;
        let expires = issued.after_ms(RulesVote::LIFETIME_MS);
        if expires < time {
            return Err(Refusal::Expired { expires, time });
        }
    }
    // All nodes of a polity of one machine are one process, so none of them can be behind. Rules 2
    // were adopted there as everywhere.
    let alone = rules > 2 && ledger.params.distinct == Distinct::Nodes;
    let from = Height(height.0 + if alone { 1 } else { ADOPTION_BLOCKS });
    ledger.rules.next = Some((rules, from));
    effects.push(Effect::RulesAdopted { rules, from });
    Ok(())
}
