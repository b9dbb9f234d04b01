//! Refuses jobs that cannot be witnessed, if possible before they run.

use crate::{DataDir, Exit, Failure, Session, nodes};
use api::NodeApi;
use identity::PublicKey;
use protocol::{Class, Job, Kind, ValidatorOwners};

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
    check(job, me, me, &ValidatorOwners::new(&keys, owner_of))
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
    let (message, next) = if job.kind == Kind::Linux {
        (
            "nobody can witness Linux tasks",
            "run them at lenders with --verify 2of3, or let reviewers run: polity verify DIR --rerun --allow-linux",
        )
    } else if !job.kind.is_compared() {
        (
            "this job is not deterministic, so nobody can witness it",
            "use a script or a WebAssembly program instead of a box",
        )
    } else if validators.sole_majority() == Some(author) {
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
