//! Sealed orders, whose executors the beacon of the next block draws; and checks that all
//! transactions about a job share.

use crate::{Effect, Ledger, Quota, Refusal, jobs::RECORD_BYTES};
use identity::{PublicKey, Signed};
use protocol::{
    Addition, Height, Job, JobId, Kind, Time,
    linux::{LINUX_RULES, linux_engine},
};

const COSTS: &[(Quota, u64)] = &[(Quota::JobBytes, RECORD_BYTES)];

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    id: &JobId,
    order: &Signed<Job>,
    effects: &mut Vec<Effect>,
) -> Result<(), Refusal> {
    let job = &order.payload;
    check_new(ledger, time, id, order)?;
    ledger.charge(ledger.account(&Job::submitter(order)), COSTS, time)?;
    ledger.orders.place(id, job, height);
    effects.push(Effect::Ordered { job: *id, home: job.home, height });
    Ok(())
}

/// The result of [`apply`], without the cost of changing a copy of the state.
pub(crate) fn dry_run(
    ledger: &Ledger,
    time: Time,
    id: &JobId,
    order: &Signed<Job>,
) -> Result<(), Refusal> {
    check_new(ledger, time, id, order)?;
    ledger.check_quotas(ledger.account(&Job::submitter(order)), COSTS, time)
}

fn check_new(ledger: &Ledger, time: Time, id: &JobId, order: &Signed<Job>) -> Result<(), Refusal> {
    let job = &order.payload;
    check(ledger, order, time)?;
    ledger.check_order_is_live(order)?;
    if !job.is_ordered_first() {
        return Err(Refusal::NotSealed(*id));
    }
    if ledger.orders.height(id).is_some() {
        return Err(Refusal::Ordered(*id));
    }
    Ok(())
}

/// Checks for every transaction about a job: the submitter and the home must have been admitted,
/// and the order must be valid now.
pub(crate) fn check(ledger: &Ledger, order: &Signed<Job>, time: Time) -> Result<(), Refusal> {
    let job = &order.payload;
    if job.kind.names_devices() {
        return Err(Refusal::NotCompared(job.id()));
    }
    ledger.check_any_key(&Job::submitter(order), &order.by)?;
    ledger.owner_ever(&job.home)?;
    check_kind_and_times(ledger, job, time)
}

pub(crate) fn check_kind_and_times(ledger: &Ledger, job: &Job, time: Time) -> Result<(), Refusal> {
    // Each number of the rules keeps the engines that it knows for their kinds.
    let is_mismatch = match ledger.rules() {
        ..LINUX_RULES => false,
        LINUX_RULES => job.kind != Kind::Linux && job.engine == linux_engine(),
        _ => !job.has_engine_of_its_kind(),
    };
    if job.rules() > ledger.rules() || !job.kind.is_allowed(&ledger.params) || is_mismatch {
        return Err(Refusal::UnknownKind(job.kind));
    }
    let expires = job.expires;
    if expires < time {
        return Err(Refusal::Expired { expires, time });
    }
    if expires.since_ms(job.issued) > job.terms.longest_ms(ledger.params.job_lifetime_ms) {
        return Err(Refusal::Lifetime { expires });
    }
    // Otherwise an order could begin at any time in the future, and the state would have to keep
    // the job until then.
    check_issued(ledger, job.issued, time)
}

/// Checks that the home of a standing order has signed what was added to it. The signatures
/// themselves are valid.
pub(crate) fn check_additions(
    ledger: &Ledger,
    job: &Job,
    additions: &[Addition],
) -> Result<(), Refusal> {
    let mut signers = additions.iter().filter_map(|addition| addition.home).map(|home| home.by);
    match signers.find(|by| !is_home(ledger, job, by)) {
        Some(stranger) => Err(Refusal::NotTheHome(stranger)),
        None => Ok(()),
    }
}

/// Whether a node is the home of a job, or belongs to the same owner and so may lead its cluster.
pub(crate) fn is_home(ledger: &Ledger, job: &Job, node: &PublicKey) -> bool {
    if ledger.roster.is_temporary(node) {
        return false;
    }
    let owner = |node: &PublicKey| ledger.owner_ever(node).ok();
    *node == job.home || owner(node).is_some_and(|other| owner(&job.home) == Some(other))
}

/// Checks that something was not signed after the block, except for the allowed clock drift. Where
/// block times may go back, it may have been signed before they did.
pub(crate) fn check_issued(ledger: &Ledger, issued: Time, time: Time) -> Result<(), Refusal> {
    if issued > time.after_ms(ledger.params.clock_drift_ms) && !ledger.has_one_owner() {
        return Err(Refusal::Early { issued, time });
    }
    Ok(())
}

/// Checks that a job was drawn with a valid beacon: any final one for a fast job, the one after its
/// order for a sealed job.
pub(crate) fn check_drawn(
    ledger: &Ledger,
    id: &JobId,
    job: &Job,
    drawn: Height,
    height: Height,
) -> Result<(), Refusal> {
    // The beacon of this block is not final yet, so no home can have used it.
    if drawn >= height {
        return Err(Refusal::Drawn(drawn));
    }
    if !job.is_ordered_first() {
        return Ok(());
    }
    match ledger.orders.height(id) {
        None => Err(Refusal::NotOrdered(*id)),
        Some(ordered) if ordered.next() == drawn => Ok(()),
        Some(_) => Err(Refusal::OtherDraw(*id)),
    }
}
