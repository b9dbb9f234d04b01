//! The right outcome of each task, which depends only on the job and the task.

use identity::Digest;
use objects::{Cid, Codec};
use protocol::{Checkpoints, End, JobId, Outcome, OutcomeDigest, Output, TaskIndex};
use std::{cell::RefCell, collections::BTreeSet};

thread_local! {
    /// The ids whose tasks end at a checkpoint, which a hash does not show. A world has one thread.
    static CHECKPOINTS: RefCell<BTreeSet<JobId>> = const { RefCell::new(BTreeSet::new()) };
}

pub(super) fn set_checkpoint(id: JobId, is_checkpoint: bool) {
    CHECKPOINTS.with_borrow_mut(|ids| if is_checkpoint { ids.insert(id) } else { ids.remove(&id) });
}

/// The fingerprint of the engine, which is the same on every node.
pub(crate) fn engine() -> Digest {
    Digest::of("polity sim engine", &[])
}

/// The outcome of a task with a mark in its content. The right outcome has an empty mark.
pub(crate) fn outcome(job: JobId, task: TaskIndex, mark: &str) -> Outcome {
    let file = |name: &str| format!("{name} of task {task}{mark}").into_bytes();
    let cid = |name: &str| Cid::of(Codec::Raw, &file(name));
    let size_bytes = file("mean.csv").len() as u64;
    let is_checkpoint = CHECKPOINTS.with_borrow(|ids| ids.contains(&job));
    Outcome {
        job,
        task,
        end: if is_checkpoint { Checkpoints::END } else { End::Exit(0) },
        fuel: 1_000 + u64::from(task.0),
        fingerprint: engine(),
        outputs: vec![Output { path: "mean.csv".into(), cid: cid("mean.csv"), size_bytes }],
        stdout: cid("stdout"),
        stderr: cid("stderr"),
        logs: None,
    }
}

/// The digest of the right outcome.
pub(crate) fn right(job: JobId, task: TaskIndex) -> OutcomeDigest {
    outcome(job, task, "").digest()
}
