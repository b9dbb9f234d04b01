//! The rulings of a validator about disputed tasks.

use crate::{DisputeStatus, Effect, Ledger, Refusal, tx_stamp::TxStamp};
use identity::Signed;
use protocol::{Cause, Height, JobId, OutcomeDigest, TaskIndex, Time, Verdicts};

pub(crate) fn apply(
    ledger: &mut Ledger,
    at: TxStamp,
    verdicts: &Signed<Verdicts>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let by = verdicts.by;
    if ledger.validators.binary_search(&by).is_err() {
        return Err(Refusal::NotAValidator(by));
    }
    let mut counted = Vec::new();
    for ruling in &verdicts.payload.rulings {
        let Some(record) = ledger.disputes.get(&ruling.job, ruling.task) else { continue };
        // Only the first ruling of a validator counts, and only while the dispute is open.
        let has_ruled = record.rulings.iter().any(|(validator, _)| *validator == by);
        // Anybody could replay the rulings that left an earlier dispute undecided.
        let is_current = ruling.outcome.is_some() || record.earlier_filers.is_empty();
        if record.is_open() && !has_ruled && is_current {
            counted.push(ruling);
        }
    }
    if counted.is_empty() {
        return Err(Refusal::NothingNew);
    }
    for ruling in counted {
        let (job, task) = (ruling.job, ruling.task);
        if let Some(record) = ledger.disputes.get_mut(&job, task) {
            record.rulings.push((by, ruling.outcome));
            match record.count(ledger.validators.len()) {
                Ok(Some(outcome)) => {
                    decide(ledger, job, task, outcome, at, effects);
                }
                Ok(None) => {}
                Err(_) => ledger.end_undecided(job, task, at, effects),
            }
        }
    }
    Ok(())
}

/// Drops the rulings of nodes that no longer are validators, and counts the others again.
pub(crate) fn forget_former_validators(
    ledger: &mut Ledger,
    last: Height,
    time: Time,
    effects: &mut Vec<Effect>,
) {
    // These decisions belong to the first block of the new validators.
    let height = last.next();
    let validators = ledger.validators.clone();
    let open: Vec<_> =
        ledger.disputes.iter().filter(|r| r.is_open()).map(|r| (r.job, r.task)).collect();
    for (job, task) in open {
        let Some(record) = ledger.disputes.get_mut(&job, task) else { continue };
        record.rulings.retain(|(validator, _)| validators.binary_search(validator).is_ok());
        let (filed, _) = record.txs.first().copied().unwrap_or_default();
        let at = TxStamp { tx: filed, height, time };
        match record.count(validators.len()) {
            Ok(Some(outcome)) => decide(ledger, job, task, outcome, at, effects),
            Ok(None) => {}
            Err(_) => ledger.end_undecided(job, task, at, effects),
        }
    }
}

/// Decides a dispute with the outcome of a quorum, and refutes all nodes that claimed or found
/// another one.
fn decide(
    ledger: &mut Ledger,
    job: JobId,
    task: TaskIndex,
    outcome: OutcomeDigest,
    at: TxStamp,
    effects: &mut Vec<Effect>,
) {
    let Some(record) = ledger.disputes.get_mut(&job, task) else { return };
    let height = at.height;
    record.status = DisputeStatus::Decided { outcome, height };
    let (home, filer, refuted) = (record.home, record.filer, record.refuted_nodes(outcome));
    ledger.record_success(&filer, &refuted);
    let cause = Cause::Refuted { job, task };
    for node in &refuted {
        ledger.record_finding(*node, &cause, at, effects);
    }
    let outcome = Some(outcome);
    effects.push(Effect::Ruled { job, task, home, outcome, refuted, height });
}
