//! Limits the total output of a guest: files, stdout and stderr share one budget.

use crate::{MemoryShare, stop_reason::StopReason};
use protocol::NoResult;
use std::sync::Arc;

/// Output counts towards the memory budget in steps of at least this size.
const STEP_BYTES: u64 = 1 << 20;

/// The bytes that the guest may still write.
pub(crate) struct OutputBudget {
    left: u64,
    /// The value of `left` when `share` last grew.
    counted_left: u64,
    pub(crate) share: Option<Arc<MemoryShare>>,
}

impl OutputBudget {
    pub(crate) fn new(bytes: u64) -> Self {
        Self { left: bytes, counted_left: bytes, share: None }
    }

    /// Checks whether the guest may still write this many bytes.
    pub(crate) fn check(&self, bytes: u64) -> Result<(), StopReason> {
        if bytes > self.left { Err(StopReason::OutputLimit) } else { Ok(()) }
    }

    /// Takes bytes from the budget before they are written.
    pub(crate) fn take(&mut self, bytes: u64) -> Result<(), StopReason> {
        self.left = self.left.checked_sub(bytes).ok_or(StopReason::OutputLimit)?;
        let uncounted = self.counted_left.saturating_sub(self.left);
        if let Some(share) = self.share.as_ref().filter(|_| uncounted >= STEP_BYTES) {
            share.grow(uncounted).map_err(StopReason::NoResult)?;
            self.counted_left = self.left;
        }
        Ok(())
    }

    /// Returns the bytes of removed or truncated files to the budget.
    pub(crate) fn give_back(&mut self, bytes: u64) {
        self.left += bytes;
    }
}

/// Reserves memory for `more` bytes; returns an error instead of aborting the process if there is
/// none.
pub(crate) fn reserve(bytes: &mut Vec<u8>, more: usize) -> Result<(), StopReason> {
    bytes.try_reserve(more).map_err(|_| StopReason::NoResult(NoResult::HostOutOfMemory))
}
