//! An auditor ran a final task again and found the same outcome.

use crate::{Effect, Ledger, Refusal, quota::PARTY_RULES};
use identity::Signed;
use protocol::Audit;

pub(crate) fn apply(
    ledger: &mut Ledger,
    audit: &Signed<Audit>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let by = audit.by;
    if ledger.rules() >= PARTY_RULES && ledger.roster.removed_node(&by).is_some() {
        return Err(Refusal::Removed(by));
    }
    let Audit { job, task, outcome } = audit.payload;
    let audit = ledger.audits.pending(&job, task).filter(|audit| audit.auditors.contains(&by));
    let audit = audit.ok_or(Refusal::NotAnAuditor(by))?;
    if audit.answered.contains(&by) {
        return Err(Refusal::NothingNew);
    }
    if audit.outcome != outcome {
        return Err(Refusal::Differs { job, task });
    }
    let order = audit.standing.unwrap_or(job);
    if ledger.audits.answer(&job, task, by) {
        ledger.jobs.add_audited(&order);
    }
    effects.push(Effect::Audited { job, task, by });
    Ok(())
}
