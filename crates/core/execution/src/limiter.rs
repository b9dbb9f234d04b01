//! Limits the memory and the tables of one running program.

use crate::{MemoryShare, stop_reason::StopReason, task::StopCondition};
use protocol::NoResult;
use std::sync::Arc;
use wasmtime::{Error, ResourceLimiter, Result};

pub(crate) const TABLES: u32 = 64;
/// Elements that all tables of a program may have together.
pub(crate) const TABLE_ELEMENTS: u64 = 1 << 20;

/// Instances of modules that a component may consist of.
pub(crate) const INSTANCES: u64 = 128;
/// Total size of these modules in bytes, counted once for each instance, because the memory that
/// wasmtime needs for an instance grows with its module.
pub(crate) const INSTANTIATED_BYTES: u64 = 2 * crate::PROGRAM_BYTES as u64;

/// Decides whether memories and tables may grow. All memories of a program share one limit, and so
/// do all its tables.
pub(crate) struct MemoryLimiter {
    memory_bytes: u64,
    /// What is left of [`crate::Ceiling::memory_bytes`].
    host_bytes: u64,
    table_elements: u64,
    share: Arc<MemoryShare>,
}

impl MemoryLimiter {
    pub(crate) fn new(memory_bytes: u64, stop: &StopCondition) -> Self {
        let share = stop.share.clone();
        Self { memory_bytes, host_bytes: stop.memory_bytes, table_elements: TABLE_ELEMENTS, share }
    }

    fn fail(&self) -> Error {
        Error::new(StopReason::NoResult(self.share.fail(NoResult::HostOutOfMemory)))
    }
}

impl ResourceLimiter for MemoryLimiter {
    /// Above the program's own maximum, `memory.grow` returns -1 as in every engine. Above the
    /// request's limit, the program is stopped.
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool> {
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }
        let more = desired.saturating_sub(current) as u64;
        self.memory_bytes =
            self.memory_bytes.checked_sub(more).ok_or(Error::new(StopReason::OutOfMemory))?;
        self.host_bytes = self.host_bytes.checked_sub(more).ok_or_else(|| self.fail())?;
        self.share.grow(more).map_err(|reason| Error::new(StopReason::NoResult(reason)))?;
        Ok(true)
    }

    /// The growth was within the limits, so the host itself has no memory. The program is stopped,
    /// because returning -1 would make its result depend on this machine.
    fn memory_grow_failed(&mut self, error: Error) -> Result<()> {
        tracing::warn!(%error, "the host has no memory for a program");
        Err(self.fail())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool> {
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }
        let more = desired.saturating_sub(current) as u64;
        self.table_elements =
            self.table_elements.checked_sub(more).ok_or(Error::new(StopReason::OutOfMemory))?;
        Ok(true)
    }

    fn table_grow_failed(&mut self, error: Error) -> Result<()> {
        tracing::warn!(%error, "the host has no memory for a program's table");
        Err(self.fail())
    }

    // `inspect` has checked the numbers before: a module is one instance with one memory and at
    // most `TABLES` tables; a component consists of at most `INSTANCES` such modules, and of the
    // adapters that wasmtime puts between them.
    fn instances(&self) -> usize {
        COUNT
    }

    fn tables(&self) -> usize {
        COUNT
    }

    fn memories(&self) -> usize {
        COUNT
    }
}

/// More than any program that passed inspection needs: wasmparser allows a module at most 100
/// tables.
const COUNT: usize = 128 * 100 + 1000;
