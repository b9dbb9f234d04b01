//! Disputes: replicas have different outcomes, so the validators run the task again.

use super::order;
use crate::{DisputeRecord, DisputeStatus, Effect, Ledger, Quota, Refusal, tx_stamp::TxStamp};
use identity::{PublicKey, Signed};
use protocol::{Cause, Claimed, Dispute, OutcomeDigest, Right, Time, VERDICT_RULES};
use std::collections::BTreeSet;

pub(crate) fn apply(
    ledger: &mut Ledger,
    at: TxStamp,
    dispute: &Signed<Dispute>,
    claimed: &Claimed,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let filer = ledger.owner_of(&dispute.by)?;
    ledger.check_party_has(&filer, Right::Dispute)?;
    check(ledger, at, dispute, claimed)?;
    let (job, task) = (dispute.payload.statement_id(), dispute.payload.task);
    let Some(record) = ledger.disputes.get(&job, task) else {
        return open(ledger, at, filer, dispute, claimed, effects);
    };
    let fresh = new_claims(record, claimed);
    match record.status {
        DisputeStatus::Undecided { .. } => open(ledger, at, filer, dispute, claimed, effects),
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
    TxStamp { height, time, .. }: TxStamp,
    filed: &Signed<Dispute>,
    claimed: &Claimed,
) -> Result<(), Refusal> {
    let dispute = &filed.payload;
    let job = &dispute.order.payload;
    // The expiry, the draw and the fuel limit are the author's choice, so none of them protects a
    // final task. The ledger forgets such a task `verdict_ms` after its expiry.
    let is_final = ledger.rules() >= VERDICT_RULES && ledger.is_final(&job.id(), dispute.task);
    order::check(ledger, &dispute.order, if is_final { time.min(job.expires) } else { time })?;
    if !is_final {
        order::check_drawn(ledger, &job.id(), job, dispute.drawn, height)?;
    }
    order::check_additions(ledger, job, dispute.addition.as_slice())?;
    if !job.kind.is_audited() {
        return Err(Refusal::NotCompared(job.id()));
    }
    if !is_final && job.limits.fuel > ledger.params.verdict_fuel {
        let (asked, most) = (job.limits.fuel, ledger.params.verdict_fuel);
        return Err(Refusal::Fuel { asked, most });
    }
    let present = is_final.then(|| ledger.roster().clone());
    let roster = ledger.roster_at(dispute.drawn).or(present);
    let roster = roster.ok_or(Refusal::DrawTooOld(dispute.drawn))?;
    let barred = roster.barred_nodes();
    let is_candidate = |node: &PublicKey| roster.node(node).is_some() && !barred.contains(node);
    if let Some(stranger) = claimed.executors.keys().find(|node| !is_candidate(node)) {
        return Err(Refusal::NotACandidate(*stranger));
    }
    let audit = ledger.audits.pending(&dispute.statement_id(), dispute.task);
    let is_auditor = |node: &PublicKey| {
        (is_final && *node == filed.by) || audit.is_some_and(|audit| audit.auditors.contains(node))
    };
    match claimed.auditors.keys().find(|node| !is_auditor(node)) {
        Some(stranger) => Err(Refusal::NotAnAuditor(*stranger)),
        None => Ok(()),
    }
}

/// An accomplice can leave a dispute undecided, so each account gets one try at a final task.
fn earlier_filers(
    ledger: &Ledger,
    new: &DisputeRecord,
) -> Result<Vec<(PublicKey, PublicKey)>, Refusal> {
    let Some(last) = ledger.disputes.get(&new.job, new.task) else { return Ok(Vec::new()) };
    let mut filers = last.earlier_filers.clone();
    filers.push((last.filed_by, last.filer));
    let account = ledger.account_of_filer(new);
    let has_tried = filers.iter().any(|(by, owner)| ledger.account_of_node(by, owner) == account);
    if has_tried || !new.after_final || ledger.rules() < VERDICT_RULES {
        return Err(Refusal::Undecided { job: new.job, task: new.task });
    }
    Ok(filers)
}

/// An open dispute holds up a task that is not final. The ledger cannot tell which nodes ran such a
/// task, because the home may skip candidates, so only the home may open one.
fn check_opener(ledger: &Ledger, new: &DisputeRecord) -> Result<(), Refusal> {
    if !ledger.is_filed_by_home(new) {
        return if new.after_final { Ok(()) } else { Err(Refusal::NotFinal(new.task)) };
    }
    let is_used_up = ledger.quota_left(&new.filer, &new.filer, Quota::Unfinished) == 0;
    let is_own = |open: &DisputeRecord| open.filer == new.filer && ledger.is_filed_by_home(open);
    // One dispute at a time stays possible, or a liar could protect itself by draining the quota.
    if is_used_up && ledger.disputes.open().any(is_own) {
        return Err(Refusal::Unfinished(new.filer));
    }
    Ok(())
}

/// The time that validators have for a verdict. It grows with the disputes that go first: the
/// filer's `own` open ones, and as many of each other filer, whose turn can also take two long runs.
fn verdict_time_ms(ledger: &Ledger, new: &DisputeRecord, own: usize, now: Time) -> u64 {
    let base_ms = ledger.params.verdict_ms;
    let after = |ahead: usize| base_ms.saturating_add((base_ms / 8).saturating_mul(ahead as u64));
    let open = ledger.disputes.open().count();
    if ledger.rules() < VERDICT_RULES {
        return after(open);
    }
    let records = ledger.disputes.open().chain([new]);
    let filers: BTreeSet<_> = records.map(|record| ledger.account_of_filer(record)).collect();
    let others = filers.len() as u64 - 1;
    let turns_ms = ledger.params.rerun_limits().wall_ms.saturating_mul(2 * others);
    let time_ms = after(open.min(own * filers.len())).saturating_add(turns_ms);
    // Without a verdict, the validators' owners need the other half.
    if new.after_final { time_ms } else { time_ms.min(new.expires.since_ms(now) / 2) }
}

fn open(
    ledger: &mut Ledger,
    TxStamp { tx, height, time }: TxStamp,
    filer: PublicKey,
    filed: &Signed<Dispute>,
    claimed: &Claimed,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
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
        deadline: time,
        expires: order.expires,
        claims: Vec::new(),
        rulings: Vec::new(),
        status: DisputeStatus::Open,
        txs: vec![(tx, height)],
        after_final: ledger.is_final(&id, task),
        standing: filed.payload.addition.is_some().then_some(id),
        earlier_filers: Vec::new(),
    };
    record.earlier_filers = earlier_filers(ledger, &record)?;
    if ledger.rules() >= VERDICT_RULES {
        check_opener(ledger, &record)?;
    }
    let account = ledger.account_of_filer(&record);
    let own =
        ledger.disputes.open().filter(|open| ledger.account_of_filer(open) == account).count();
    let most = ledger.params.open_disputes;
    if own >= most as usize {
        return Err(Refusal::TooManyDisputes { owner: filer, most });
    }
    ledger.charge(account, &[(Quota::Disputes, 1)], time)?;
    record.deadline = time.after_ms(verdict_time_ms(ledger, &record, own, time));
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
