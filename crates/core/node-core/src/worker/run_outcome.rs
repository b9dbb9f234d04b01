//! Turns a program's output into an outcome.

use identity::Digest;
use objects::Block;
use protocol::{JobId, Outcome, Output, TaskIndex, port::RunOutput};

/// The outcome of a run, and the blocks of its outputs.
pub fn describe(
    job: JobId,
    task: TaskIndex,
    done: &RunOutput,
    fingerprint: Digest,
) -> (Outcome, Vec<Block>) {
    let mut blocks: Vec<Block> = Vec::new();
    let mut outputs = Vec::with_capacity(done.outputs.len());
    for (path, bytes) in &done.outputs {
        let (root, file_blocks) = objects::file(bytes);
        blocks.extend(file_blocks);
        outputs.push(Output { path: path.clone(), cid: root.cid, size_bytes: root.size_bytes });
    }
    let (stdout, file_blocks) = objects::file(&done.stdout);
    blocks.extend(file_blocks);
    let (stderr, file_blocks) = objects::file(&done.stderr);
    blocks.extend(file_blocks);
    let outcome = Outcome {
        job,
        task,
        end: done.end,
        fuel: done.fuel_used,
        fingerprint,
        outputs,
        stdout: stdout.cid,
        stderr: stderr.cid,
    };
    (outcome, blocks)
}
