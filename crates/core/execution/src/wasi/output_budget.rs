//! Limits the total output of a guest: files, stdout and stderr share one budget.

use crate::stop_reason::StopReason;

/// The bytes that the guest may still write.
pub(crate) struct OutputBudget {
    left: u64,
}

impl OutputBudget {
    pub(crate) fn new(bytes: u64) -> Self {
        Self { left: bytes }
    }

    /// Checks whether the guest may still write this many bytes.
    pub(crate) fn check(&self, bytes: u64) -> Result<(), StopReason> {
        if bytes > self.left { Err(StopReason::OutputLimit) } else { Ok(()) }
    }

    /// Takes bytes from the budget before they are written.
    pub(crate) fn take(&mut self, bytes: u64) -> Result<(), StopReason> {
        self.left = self.left.checked_sub(bytes).ok_or(StopReason::OutputLimit)?;

        Ok(())
    }

    /// Returns the bytes of removed or truncated files to the budget.
    pub(crate) fn give_back(&mut self, bytes: u64) {
        self.left += bytes;
    }
}
