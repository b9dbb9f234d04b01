//! Refuses jobs that cannot be witnessed, if possible before they run.

use super::original::OriginalJob;
use crate::{DataDir, Exit, Failure, Session, job::lenders::LenderNeeds, nodes};
use api::{NodeApi, NodeInfo};
use identity::PublicKey;
use protocol::{
    Class, Job, Kind, Limits, NodeRequirements, TaskWitnesses, ValidatorOwners, Witnessing,
};
use std::collections::BTreeSet;

/// # Errors
/// If nobody could witness this job of the session's owner.
pub async fn check_before_job(
    session: &Session<impl NodeApi>,
    data: &DataDir,
    job: &Job,
) -> Result<(), Failure> {
    refuse_guest(data)?;
    let mut nodes = nodes::admitted(&session.node).await?;
    nodes.retain(|node| node.validator);
    let keys: Vec<_> = nodes.iter().map(|node| node.node).collect();
    let owner_of = |key: &PublicKey| Some(nodes.iter().find(|node| node.node == *key)?.owner);
    let me = session.home.owner();
    if job.kind == Kind::Linux {
        return Err(Failure::new(
            Exit::Refused,
            "Linux tasks cannot be sent to labs before the job has run",
        )
        .next("when the job has ended, run: polity witness DIR"));
    }
    check(job, me, me, &ValidatorOwners::new(&keys, owner_of))
}

/// The owners of validators that can run a Linux job for `me` now.
///
/// # Errors
/// If those, with the owners that have run it, are no majority: what the others must type.
pub(super) fn ready_labs(
    original: &OriginalJob,
    state: &Witnessing,
    me: PublicKey,
    nodes: &[NodeInfo],
) -> Result<BTreeSet<PublicKey>, Failure> {
    let mut ready = BTreeSet::new();
    let mut obstacles = Vec::new();
    for owner in state.validators.seats.keys().filter(|owner| original.is_open_to(owner)) {
        let needs = NodeRequirements { owners: BTreeSet::from([*owner]), ..original.needs() };
        let memory_limit_bytes = Limits::UNLIMITED.memory_bytes;
        match (LenderNeeds { parties: 1, needs: &needs, memory_limit_bytes }).find(&me, nodes) {
            Ok(_) => {
                ready.insert(*owner);
            }
            Err(obstacle) if state.missing_from(owner) > 0 => obstacles.push(obstacle),
            Err(_) => {}
        }
    }
    let has_enough_labs = |task: &TaskWitnesses| {
        state.validators.is_majority(|owner| ready.contains(owner) || task.is_computed_by(owner))
    };
    if state.short_of_majority().all(|(_, task)| has_enough_labs(task)) {
        return Ok(ready);
    }
    obstacles.sort_by(|one, other| one.causes.cmp(&other.causes));
    let causes = obstacles.iter().map(|obstacle| obstacle.causes.as_str());
    let message = format!(
        "the owners of more than half of the validators must run the tasks, but {}",
        Vec::from_iter(causes).join("; ")
    );
    let cures = Vec::from_iter(obstacles.iter().map(|obstacle| obstacle.cure.as_str()));
    Err(Failure::new(Exit::Refused, message).next(cures.join("\n  ")))
}

pub(super) fn refuse_guest(data: &DataDir) -> Result<(), Failure> {
    if data.guest_grant()?.is_some() {
        return Err(Failure::usage("a guest cannot ask for witnesses")
            .next("give the results to a member, who can run: polity witness DIR"));
    }
    Ok(())
}

pub(super) fn check(
    job: &Job,
    author: PublicKey,
    me: PublicKey,
    validators: &ValidatorOwners,
) -> Result<(), Failure> {
    let is_linux = job.kind == Kind::Linux;
    let (message, next) = if !job.kind.is_compared() && !is_linux {
        (
            "this job is not deterministic, so nobody can witness it",
            "use a script or a WebAssembly program instead of a box",
        )
    } else if is_linux && validators.sole_majority() == Some(me) {
        (
            "there are no independent labs: either you have not joined a network, or you own most of its validators",
            "join a network of several founders, or let a colleague run: polity verify DIR --rerun --allow-linux",
        )
    } else if !is_linux && validators.sole_majority() == Some(author) {
        (
            "the job's author owns most validators, so there are no independent witnesses",
            "use a network of several founders, or let reviewers run: polity verify DIR --rerun",
        )
    } else if !validators.is_majority(|owner| may_read(job, &author, owner)) {
        (
            "too few validators' owners may read this job",
            "run it with --owner for more than half of those in: polity validator list",
        )
    } else if !may_read(job, &author, &me) {
        ("your nodes may not read this job", "ask its author to have it witnessed")
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::Refused, message).next(next))
}

pub(super) fn may_read(job: &Job, author: &PublicKey, owner: &PublicKey) -> bool {
    let needs = &job.terms.needs;
    needs.class == Class::Public || needs.excludes_owner(author, owner).is_none()
}
