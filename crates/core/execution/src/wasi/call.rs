//! Runs a host call of a module: connects the function that wasmtime calls to a method of [`Call`].

use super::{
    StoreData, WasiContext, cost,
    errno::{CallError, CallResult},
    fuel_meter::FuelMeter,
    memory::GuestMemory,
};
use crate::stop_reason::StopReason;
use protocol::NoResult;
use wasmtime::{Caller, Error, Memory, Result};

/// One host call. It checks pointers against `memory` and charges its work to `meter`.
pub(crate) struct Call<'a> {
    pub(crate) memory: GuestMemory<'a>,
    pub(crate) context: &'a mut WasiContext,
    pub(crate) meter: FuelMeter,
}

impl Call<'_> {
    /// Charges `count` times `price`.
    pub(crate) fn charge(&mut self, count: usize, price: u64) -> CallResult {
        Ok(self.meter.charge((count as u64).saturating_mul(price))?)
    }

    /// Checks that the guest has not dropped a right of a descriptor. The call itself refuses a
    /// descriptor that is not open.
    pub(crate) fn check_right(&self, fd: u32, right: u64) -> CallResult {
        Ok(self.context.descriptors.rights(fd).map_or(Ok(()), |kept| kept.check(right))?)
    }
}

/// Runs one host call and returns the error number for the guest, 0 for success.
pub(crate) fn enter(
    caller: &mut Caller<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> CallResult,
) -> Result<u32> {
    let memory = memory_of(caller)?;
    let left = caller.get_fuel()?;
    let (bytes, data) = memory.data_and_store_mut(&mut *caller);
    let (memory, context) = (GuestMemory::new(bytes), data.context_mut());
    let mut call = Call { memory, context, meter: FuelMeter::new(left) };
    call.context.begin_call(&call.meter);
    let result = call.charge(1, cost::CALL).and_then(|()| method(&mut call));
    let left = call.meter.left();
    caller.set_fuel(left)?;
    match result {
        Ok(()) => Ok(0),
        Err(CallError::Errno(errno)) => Ok(errno as u32),
        Err(CallError::Stop(stop)) => Err(Error::new(stop)),
    }
}

/// The memory that every accepted program exports. It is looked up at the first call, not at the
/// start, because a start function may call the host before the instance exists.
fn memory_of(caller: &mut Caller<'_, StoreData>) -> Result<Memory> {
    if let Some(memory) = caller.data().memory {
        return Ok(memory);
    }
    let export = caller.get_export("memory").and_then(|export| export.into_memory());
    let memory = export.ok_or(Error::new(StopReason::NoResult(NoResult::BadProgram)))?;
    caller.data_mut().memory = Some(memory);
    Ok(memory)
}
