//! Agreements on tasks: the checks that need the state.

use super::{majority, order};
use crate::{DisputeStatus, Effect, Ledger, Refusal, audits::RecentTask, tx_stamp::TxStamp};
use identity::{PublicKey, Signed, canonical};
use protocol::{
    Agreements, Height, Job, JobId, PROOF_RULES, Roster, Settled, draw,
    draw::{Candidate, SkipReason},
};
use std::{collections::BTreeSet, sync::Arc};

/// Whether validators have checked the draw already. That takes a hash for each task and party.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Draw {
    Unchecked,
    Certified,
}

pub(crate) fn apply(
    ledger: &mut Ledger,
    at: TxStamp,
    id: &JobId,
    agreements: &Agreements,
    settled: &[Settled],
    draw: Draw,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let TxStamp { tx, height, time } = at;
    let job = &agreements.order.payload;
    order::check(ledger, &agreements.order, time)?;
    let drawn = agreements.drawn;
    order::check_drawn(ledger, id, job, drawn, height)?;
    order::check_additions(ledger, job, &agreements.additions)?;
    // This comes first: a home that repeats final results must not learn that they are refused.
    if let Some(task) = ledger.jobs.find_final(id, settled.iter().map(|task| task.task)) {
        return Err(Refusal::Final { job: *id, task });
    }
    ledger.check_order_is_live(&agreements.order)?;
    check_signer(ledger, agreements)?;
    let mut adders = agreements.additions.iter().filter_map(|addition| addition.home);
    if let Some(adder) = adders.find(|adder| ledger.roster.removed_node(&adder.by).is_some()) {
        return Err(Refusal::Removed(adder.by));
    }
    let beacon = ledger.beacon_at(drawn).ok_or(Refusal::DrawTooOld(drawn))?;
    let roster = ledger.roster_at(drawn).ok_or(Refusal::DrawTooOld(drawn))?;
    for task in settled {
        if !majority::settles(ledger, &roster, job, task)? {
            if task.executors.len() > usize::from(job.verification.n) {
                return Err(Refusal::TooMany(task.task));
            }
            check_dispute(ledger, task)?;
        }
        check_owners(&roster, &agreements.order, task)?;
        if job.compares_native_results() {
            check_lenders(&roster, task)?;
            continue;
        }
        if draw == Draw::Certified || needs_no_draw(&roster, task) {
            continue;
        }
        let skipped = task.skipped.iter().map(|skip| skip.node);
        let named = task.executors.iter().copied().chain(skipped);
        let candidates = draw::first_candidates(beacon, (id, task.task), &roster, named);
        check_draw(ledger, drawn, task, &candidates)?;
    }
    // An outcome that the validators have found does not depend on its executors.
    let unproven = settled.iter().filter(|task| {
        let dispute = ledger.dispute(&task.statement_id, task.task);
        dispute.is_none_or(|record| record.outcome().is_none())
    });
    let executors: BTreeSet<_> = unproven.flat_map(|task| &task.executors).collect();
    for node in executors {
        ledger.check_standing(&agreements.order, node, time)?;
    }
    let tasks = settled.iter().map(|task| task.task);
    ledger.settle_tasks(id, &agreements.order, tasks, time)?;
    let recent = Arc::make_mut(&mut ledger.audits.recent);
    for task in settled {
        ledger.settled.push(&canonical::encode(&(id, task.task, task.outcome)));
        if !job.kind.is_audited() {
            continue;
        }
        recent.push(RecentTask {
            job: task.statement_id,
            task: task.task,
            outcome: task.outcome,
            executors: task.executors.clone(),
            tx,
            standing: job.is_added(task.task).then_some(*id),
        });
    }
    effects.push(Effect::Settled {
        job: *id,
        home: job.home,
        tasks: settled.iter().map(|task| task.task).collect(),
        tx,
        height,
    });
    Ok(())
}

/// Checks that the agreements come from the home. The signature itself is valid.
fn check_signer(ledger: &Ledger, agreements: &Agreements) -> Result<(), Refusal> {
    let is_required = ledger.rules() >= PROOF_RULES;
    match agreements.home.map(|home| home.by) {
        None if is_required => Err(Refusal::NotSignedByHome),
        Some(_) if !is_required => Err(Refusal::OlderRules(PROOF_RULES)),
        Some(by) if !order::is_home(ledger, &agreements.order.payload, &by) => {
            Err(Refusal::NotTheHome(by))
        }
        Some(by) if ledger.roster.removed_node(&by).is_some() => Err(Refusal::Removed(by)),
        _ => Ok(()),
    }
}

/// A disputed task waits for the verdict, and then needs the outcome of the verdict.
fn check_dispute(ledger: &Ledger, settled: &Settled) -> Result<(), Refusal> {
    let job = settled.statement_id;
    let task = settled.task;
    let record = ledger.disputes.get(&job, task);
    match record.map(|record| record.status) {
        None if settled.decided => Err(Refusal::NoVerdict(task)),
        None => Ok(()),
        Some(DisputeStatus::Open) => Err(Refusal::Disputed { job, task }),
        Some(DisputeStatus::Undecided { .. }) => Err(Refusal::Undecided { job, task }),
        Some(DisputeStatus::Decided { outcome, .. }) if outcome == settled.outcome => Ok(()),
        Some(DisputeStatus::Decided { .. }) => Err(Refusal::Refuted { job, task }),
    }
}

/// Checks that nodes of these owners may run a job of this kind.
fn check_owners(roster: &Roster, order: &Signed<Job>, settled: &Settled) -> Result<(), Refusal> {
    let submitter = Job::submitter(order);
    let is_own = |node: &PublicKey| roster.node(node).is_some_and(|node| node.owner == submitter);
    let may_run = |node: &PublicKey| {
        order.payload.may_run(is_own(node)) && Job::is_open_to(order, roster, node)
    };
    match settled.executors.iter().find(|node| !may_run(node)) {
        Some(node) => Err(Refusal::NotEligible { task: settled.task, node: *node }),
        None => Ok(()),
    }
}

/// The lenders of a task are not drawn. They must be candidates, and of different parties.
fn check_lenders(roster: &Roster, settled: &Settled) -> Result<(), Refusal> {
    let task = settled.task;
    if let Some(node) = settled.executors.iter().find(|node| !draw::is_candidate(roster, node)) {
        return Err(Refusal::NotEligible { task, node: *node });
    }
    let parties: BTreeSet<_> =
        settled.executors.iter().filter_map(|node| roster.party_of_node(node)).collect();
    let claims_draw = settled.first.is_some() || !settled.skipped.is_empty();
    if claims_draw || parties.len() != settled.executors.len() {
        return Err(Refusal::Unfair(task));
    }
    Ok(())
}

/// Whether the home chose the only executor by score, which is fair in any order of the candidates.
fn needs_no_draw(roster: &Roster, settled: &Settled) -> bool {
    let is_alone = |first| settled.executors == [first] && settled.skipped.is_empty();
    settled.first.is_some_and(|first| is_alone(first) && draw::is_candidate(roster, &first))
}

/// Checks that the executors follow from the draw. If a score chose the first one, it must only
/// have been a candidate, so that it was admitted and not barred. With a verdict, all executors
/// need only be candidates, because the validators have run the task themselves.
fn check_draw(
    ledger: &Ledger,
    drawn: Height,
    settled: &Settled,
    candidates: &[Candidate],
) -> Result<(), Refusal> {
    let Settled { task, executors, skipped, decided, first, .. } = settled;
    let is_candidate = |node: &PublicKey| candidates.iter().any(|other| other.node == *node);
    if let Some(first) = first.filter(|first| !is_candidate(first)) {
        return Err(Refusal::NotEligible { task: *task, node: first });
    }
    let is_fair = match first {
        _ if *decided => executors.iter().all(is_candidate),
        Some(first) => draw::is_fair_with_first(first, candidates, skipped, executors),
        None => draw::is_fair(candidates, skipped, executors),
    };
    if !is_fair {
        return Err(Refusal::Unfair(*task));
    }
    let mut sanctioned = skipped.iter().filter(|skip| skip.reason == SkipReason::Sanctioned);
    match sanctioned.find(|skip| !ledger.was_barred_since(&skip.node, drawn)) {
        Some(skip) => Err(Refusal::NotSanctioned(skip.node)),
        None => Ok(()),
    }
}
