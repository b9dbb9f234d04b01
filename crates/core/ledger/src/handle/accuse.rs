//! A node accuses another node of contradicting itself.

use super::order;
use crate::{Effect, Ledger, Refusal, tx_stamp::TxStamp};
use identity::{Digest, Signed, canonical};
use protocol::{ACCUSED_JOB_RULES, Accusation, Cause, Right, SEGMENT_RULES};

pub(crate) fn apply(
    ledger: &mut Ledger,
    at: TxStamp,
    accusation: &Signed<Accusation>,
    proven: Option<&Cause>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let TxStamp { height, time, .. } = at;
    let author = ledger.represented_owner(&accusation.by)?;
    let Accusation { against, issued, .. } = &accusation.payload;
    ledger.check_party_has(&author, Right::Dispute)?;
    let expires = issued.after_ms(ledger.params.job_lifetime_ms);
    if expires < time {
        return Err(Refusal::Expired { expires, time });
    }
    order::check_issued(ledger, *issued, time)?;
    let accused = ledger.liable_owner(against)?;
    check_job(ledger, &accusation.payload, proven.is_some())?;
    let only_validators = |cause: &&Cause| {
        let of_validators = matches!(cause, Cause::Votes { .. } | Cause::Verdicts { .. });
        !of_validators || ledger.was_validator(against)
    };
    match proven.filter(only_validators) {
        Some(cause)
            if ledger.standing.has_finding(against, cause)
                || ledger.standing.has_enough_contradictions(against, &accused) =>
        {
            Err(Refusal::NothingNew)
        }
        Some(cause) => {
            ledger.record_success(&author, &[*against]);
            ledger.record_finding(*against, cause, at, effects);
            Ok(())
        }
        None => {
            // The digest covers only the signed content, so that one accusation cannot be filed as
            // two.
            let signed = canonical::encode(&(&accusation.payload, accusation.by));
            let name = Digest::of("polity accusation", &[&signed]);
            if !ledger.standing.add_failed_accusation(name, expires) {
                return Err(Refusal::NothingNew);
            }
            effects.push(Effect::Unfounded { by: accusation.by, against: *against, height });
            ledger.record_failure(author, accusation.by, at, effects);
            Ok(())
        }
    }
}

/// Two outcomes of one replica are an offence only if the task has one right outcome, so the
/// accuser must show the job. An accusation that proves nothing counts against its author without
/// one.
fn check_job(ledger: &Ledger, accusation: &Accusation, is_proven: bool) -> Result<(), Refusal> {
    let shown = accusation.job.as_deref();
    if ledger.rules() < ACCUSED_JOB_RULES {
        return shown.map_or(Ok(()), |_| Err(Refusal::OlderRules(ACCUSED_JOB_RULES)));
    }
    // Earlier versions cannot decode such an order. They do accept any limits here.
    if ledger.rules() < SEGMENT_RULES && shown.is_some_and(|job| job.order.has_checkpoints()) {
        return Err(Refusal::OlderRules(SEGMENT_RULES));
    }
    let Some((id, _)) = accusation.contradiction.task().filter(|_| is_proven) else {
        return Ok(());
    };
    let job = shown.filter(|job| job.statement_id() == id).ok_or(Refusal::JobNotShown(id))?;
    if job.order.kind.is_compared() { Ok(()) } else { Err(Refusal::NotCompared(id)) }
}
