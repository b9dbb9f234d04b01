//! What a machine spends on one run, whatever the limits of the request allow.

use crate::RunResult;
use protocol::{End, Limits, NoResult};

/// A run that needs more than this has no result. Every other run has the same result as without a
/// ceiling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ceiling {
    pub fuel: u64,
    pub memory_bytes: u64,
    pub output_bytes: u64,
}

impl Ceiling {
    pub const UNLIMITED: Self =
        Self { fuel: u64::MAX, memory_bytes: u64::MAX, output_bytes: u64::MAX };

    /// Keeps memory and output together within `task_bytes`. If the request allows more, its output
    /// gets what the memory limit leaves, and at least a fifth.
    pub(crate) fn fit_to(self, task_bytes: u64, asked: Limits) -> Self {
        let room_bytes = task_bytes.saturating_sub(asked.memory_bytes).max(task_bytes / 5);
        let output_bytes = self.output_bytes.min(asked.output_bytes).min(room_bytes);
        let memory_bytes = self.memory_bytes.min(task_bytes - output_bytes);
        Self { memory_bytes, output_bytes, ..self }
    }

    /// As [`Self::fit_to`], for a run whose output goes to a disk.
    pub(crate) fn fit_memory_to(self, task_bytes: u64) -> Self {
        Self { memory_bytes: self.memory_bytes.min(task_bytes), ..self }
    }

    /// The limits to run with. The memory limit stays, because a program can continue after its
    /// heap of exceptions has reached it. The memory limiter applies that ceiling.
    pub(crate) fn limits_for(self, asked: Limits) -> Limits {
        let fuel = asked.fuel.min(self.fuel);
        let output_bytes = asked.output_bytes.min(self.output_bytes);
        Limits { fuel, output_bytes, ..asked }
    }

    /// Discards a result that reached a lowered limit.
    pub(crate) fn discard_if_reached(self, asked: Limits, result: RunResult) -> RunResult {
        let RunResult::Done(done) = &result else { return result };
        // Wasmtime checks fuel only at loops and calls, so a program can exit without any left.
        if self.fuel < asked.fuel && done.fuel_used >= self.fuel {
            return RunResult::NoResult(NoResult::WallTime);
        }
        if self.output_bytes < asked.output_bytes && done.end == End::OutputLimit {
            return RunResult::NoResult(NoResult::HostOutOfMemory);
        }
        result
    }
}
