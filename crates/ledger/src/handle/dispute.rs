//! Disputes: replicas have different outcomes, so the validators run the task again.

use super::order;
use crate::{DisputeRecord, DisputeStatus, Effect, Ledger, Quota, Refusal, tx_stamp::TxStamp};
use identity::{PublicKey, Signed};
use protocol::{Cause, Claimed, Dispute, Height, OutcomeDigest, Right, Time};

pub(crate) fn apply(
    ledger: &mut Ledger,
    at: TxStamp,
    dispute: &Signed<Dispute>,
    claimed: &Claimed,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let filer = ledger.owner_of(&dispute.by)?;
    ledger.check_party_has(&filer, Right::Dispute)?;
    check(ledger, at.height, at.time, &dispute.payload, claimed)?;
    let (job, task) = (dispute.payload.statement_id(), dispute.payload.task);
    let Some(record) = ledger.disputes.get(&job, task) else {
        return open(ledger, at, filer, dispute, claimed, effects);
    };
    let fresh = new_claims(record, claimed);
    match record.status {
        DisputeStatus::Undecided { .. } => Err(Refusal::Undecided { job, task }),
        DisputeStatus::Open if fresh.is_empty() => Err(Refusal::NothingNew),
        DisputeStatus::Open => {
            add(ledger, &dispute.payload, fresh, at);
            Ok(())
        }
        DisputeStatus::Decided { outcome, .. } => {
            let refuted: Vec<_> = fresh.into_iter().filter(|(_, o)| *o != outcome).collect();
            if refuted.is_empty() {
                return Err(Refusal::NothingNew);
            }
            let nodes: Vec<_> = refuted.iter().map(|(node, _)| *node).collect();
            add(ledger, &dispute.payload, refuted, at);
            let cause = Cause::Refuted { job, task };
            nodes.iter().for_each(|n| ledger.record_finding(*n, &cause, at, effects));
            Ok(())
        }
    }
}

/// The checks that need the state but not the record of the dispute.
fn check(
    ledger: &Ledger,
    height: Height,
    time: Time,
    dispute: &Dispute,
    claimed: &Claimed,
) -> Result<(), Refusal> {
    let job = &dispute.order.payload;
    order::check(ledger, &dispute.order, time)?;
    order::check_drawn(ledger, &job.id(), job, dispute.drawn, height)?;
    order::check_additions(ledger, job, dispute.addition.as_slice())?;
    if !job.kind.is_audited() {
        return Err(Refusal::NotCompared(job.id()));
    }
    if job.limits.fuel > ledger.params.verdict_fuel {
        let (asked, most) = (job.limits.fuel, ledger.params.verdict_fuel);
        return Err(Refusal::Fuel { asked, most });
    }
    let roster = ledger.roster_at(dispute.drawn).ok_or(Refusal::DrawTooOld(dispute.drawn))?;
    let barred = roster.barred_parties();
    let is_candidate =
        |node: &PublicKey| roster.party_of_node(node).is_some_and(|p| !barred.contains(&p));
    if let Some(stranger) = claimed.executors.keys().find(|node| !is_candidate(node)) {
        return Err(Refusal::NotACandidate(*stranger));
    }
    let audit = ledger.audits.pending(&dispute.statement_id(), dispute.task);
    let is_auditor = |node: &PublicKey| audit.is_some_and(|audit| audit.auditors.contains(node));
    match claimed.auditors.keys().find(|node| !is_auditor(node)) {
        Some(stranger) => Err(Refusal::NotAnAuditor(*stranger)),
        None => Ok(()),
    }
}

/// The time that validators have for a verdict. It grows with the number of open disputes.
fn verdict_time_ms(ledger: &Ledger) -> u64 {
    let (verdict_ms, open) = (ledger.params.verdict_ms, ledger.disputes.open() as u64);
    verdict_ms.saturating_add((verdict_ms / 8).saturating_mul(open))
}

fn open(
    ledger: &mut Ledger,
    TxStamp { tx, height, time }: TxStamp,
    filer: PublicKey,
    filed: &Signed<Dispute>,
    claimed: &Claimed,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let most = ledger.params.open_disputes;
    if ledger.disputes.open_of(|other| ledger.share_quotas(other, &filer)) >= most as usize {
        return Err(Refusal::TooManyDisputes { owner: filer, most });
    }
    ledger.charge(ledger.account(&filer), &[(Quota::Disputes, 1)], time)?;
    let Dispute { order, task, .. } = &filed.payload;
    let (order, task) = (&order.payload, *task);
    let (id, job, home) = (order.id(), filed.payload.statement_id(), order.home);
    let mut record = DisputeRecord {
        job,
        task,
        home,
        filer,
        filed_by: filed.by,
        opened: height,
        deadline: time.after_ms(verdict_time_ms(ledger)),
        expires: order.expires,
        claims: Vec::new(),
        rulings: Vec::new(),
        status: DisputeStatus::Open,
        txs: vec![(tx, height)],
        after_final: ledger.is_final(&id, task),
        standing: filed.payload.addition.is_some().then_some(id),
    };
    record.claims = new_claims(&record, claimed);
    ledger.disputes.insert(record);
    effects.push(Effect::Disputed { job, task, home, height });
    Ok(())
}

/// The first claim of each node that has none in the record yet.
fn new_claims(record: &DisputeRecord, claimed: &Claimed) -> Vec<(PublicKey, OutcomeDigest)> {
    let mut fresh: Vec<(PublicKey, OutcomeDigest)> = Vec::new();
    for (node, outcome) in claimed.all() {
        let known = record.claims.iter().chain(&fresh).any(|(other, _)| *other == node);
        if !known {
            fresh.push((node, outcome));
        }
    }
    fresh
}

fn add(
    ledger: &mut Ledger,
    dispute: &Dispute,
    claims: Vec<(PublicKey, OutcomeDigest)>,
    at: TxStamp,
) {
    if let Some(record) = ledger.disputes.get_mut(&dispute.statement_id(), dispute.task) {
        record.claims.extend(claims);
        record.txs.push((at.tx, at.height));
    }
}
