//! Decides from the name of a task how it ends and what it writes.

use api::TaskState;
use bytes::Bytes;
use identity::Digest;
use objects::{Cid, file};
use protocol::{End, Height, JobId, NotAgreed, Outcome, Output, TaskIndex, Trap};
use std::collections::HashMap;

/// The beginning of a task's name decides how it ends: `exit3…`, `trap…`, `lost…` or `late…`.
/// `two…` writes a second file. The last node lies about `lie…` and `verdict…`, and the outcome of
/// `verdict…` rests on the verdict.
pub(crate) fn end_of(name: &str) -> Result<End, NotAgreed> {
    match name {
        _ if name.starts_with("exit3") => Ok(End::Exit(3)),
        _ if name.starts_with("trap") => Ok(End::Trap(Trap::Unreachable)),
        _ if name.starts_with("lost") => Err(NotAgreed::NoCandidates),
        _ if name.starts_with("late") => Err(NotAgreed::Expired),
        _ => Ok(End::Exit(0)),
    }
}

/// The fuel that tasks whose name starts with `large` need.
const LARGE_FUEL: u64 = 2_000_000_000_000;

/// Like [`end_of`], for a job with this limit of fuel.
pub(super) fn end_with_fuel(name: &str, fuel: u64) -> Result<End, NotAgreed> {
    match name.starts_with("large") && fuel < LARGE_FUEL {
        true => Ok(End::OutOfFuel),
        false => end_of(name),
    }
}

pub(super) fn state_of(name: &str) -> TaskState {
    match end_of(name) {
        Ok(end) => TaskState::Final { end, height: Height(2), decided: false },
        Err(why) => TaskState::Unsettled { why },
    }
}

/// Every task writes a file with its own name. `two…` also writes another one.
pub(crate) fn outcome(
    job: JobId,
    task: TaskIndex,
    end: End,
    name: &str,
    blobs: &mut HashMap<Cid, Bytes>,
) -> Outcome {
    let mut keep = |text: String| {
        let (root, blocks) = file(&Bytes::from(text));
        blobs.extend(blocks.into_iter().map(|block| (block.cid, block.bytes)));
        root
    };
    let mut write = |path: &str| {
        let root = keep(format!("{path} of {name}\n"));
        Output { path: path.into(), cid: root.cid, size_bytes: root.size_bytes }
    };
    let mut outputs = vec![write(name)];
    if name.starts_with("two") {
        outputs.push(write("zz/more"));
    }
    let stdout = keep(format!("said by {name}\n")).cid;
    let stderr = keep(String::new()).cid;
    let fingerprint = Digest([8; 32]);
    Outcome { job, task, end, fuel: 7, fingerprint, outputs, stdout, stderr, logs: None }
}
