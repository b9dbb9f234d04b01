//! Runs a host call of a component: connects the function that wasmtime calls to a method of
//! [`Call`].

use super::{
    super::{
        StoreData, WasiContext, cost,
        errno::{CallError, CallResult, Errno},
        fuel_meter::FuelMeter,
    },
    types::{ErrorCode, StreamError},
};
use crate::stop_reason::StopReason;
use wasmtime::{
    AsContextMut, Error, Result, StoreContextMut,
    component::{Resource, WasmStr},
};

/// One host call. It charges its work to `meter`.
pub(crate) struct Call<'a> {
    pub(crate) context: &'a mut WasiContext,
    pub(crate) meter: FuelMeter,
    /// Gives access to the guest's memory.
    pub(crate) store: StoreContextMut<'a, StoreData>,
}

/// A host resource to which a component can have a handle.
pub(crate) trait HostResource: Send + Sized + 'static {
    /// Runs when the guest drops its handle.
    fn close(self, _context: &mut WasiContext) {}
}

/// `wasi:io/error.error`: why an operation on a stream failed.
pub(crate) struct IoError(pub(crate) Errno);

impl HostResource for IoError {}

/// Why an operation on a stream fails.
pub(crate) enum StreamFailure {
    Closed,
    Failed(Errno),
    Stop(StopReason),
}

impl From<CallError> for StreamFailure {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Errno(errno) => Self::Failed(errno),
            CallError::Stop(stop) => Self::Stop(stop),
        }
    }
}

impl From<StopReason> for StreamFailure {
    fn from(stop: StopReason) -> Self {
        Self::Stop(stop)
    }
}

impl Call<'_> {
    /// Charges `count` times `price`.
    pub(crate) fn charge(&mut self, count: usize, price: u64) -> Result<(), StopReason> {
        self.meter.charge((count as u64).saturating_mul(price))
    }

    /// Stores a resource and returns a handle for the guest.
    pub(crate) fn push<T: HostResource>(&mut self, resource: T) -> Result<Resource<T>, StopReason> {
        self.context.resources.push(resource).map_err(|_| StopReason::OutOfMemory)
    }

    /// The resource of a handle. Wasmtime accepts only live handles of the right type.
    pub(crate) fn get<T: HostResource>(&self, handle: &Resource<T>) -> &T {
        self.context.resources.get(handle).expect("a live handle refers to a resource")
    }

    pub(crate) fn get_mut<T: HostResource>(&mut self, handle: &Resource<T>) -> &mut T {
        self.context.resources.get_mut(handle).expect("a live handle refers to a resource")
    }

    /// Reads a string from the guest's memory. Only reading it shows whether it is valid Unicode,
    /// so the charge follows afterwards.
    pub(crate) fn text(&mut self, text: &WasmStr) -> Result<String, StopReason> {
        let text = text
            .to_str(&self.store)
            .map_err(|_| StopReason::RuleViolation("a string is no Unicode"))?;
        self.meter.charge((text.len() as u64).saturating_mul(cost::PATH_BYTE))?;
        Ok(text.into_owned())
    }
}

/// Runs a call without a result.
pub(super) fn silent(
    store: StoreContextMut<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> Result<(), StopReason>,
) -> Result<()> {
    enter(store, method)
}

/// Runs a call that cannot fail.
pub(super) fn plain<T>(
    store: StoreContextMut<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> Result<T, StopReason>,
) -> Result<(T,)> {
    Ok((enter(store, method)?,))
}

/// Runs a call that can fail with an error code of the filesystem.
pub(super) fn file<T>(
    store: StoreContextMut<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> CallResult<T>,
) -> Result<(Result<T, ErrorCode>,)> {
    plain(store, |call| match method(call) {
        Ok(value) => Ok(Ok(value)),
        Err(CallError::Errno(errno)) => Ok(Err(errno.into())),
        Err(CallError::Stop(stop)) => Err(stop),
    })
}

/// Runs a call that can fail with a stream error.
pub(super) fn stream<T>(
    store: StoreContextMut<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> Result<T, StreamFailure>,
) -> Result<(Result<T, StreamError>,)> {
    plain(store, |call| match method(call) {
        Ok(value) => Ok(Ok(value)),
        Err(StreamFailure::Closed) => Ok(Err(StreamError::Closed)),
        Err(StreamFailure::Failed(errno)) => {
            Ok(Err(StreamError::LastOperationFailed(call.push(IoError(errno))?)))
        }
        Err(StreamFailure::Stop(stop)) => Err(stop),
    })
}

/// Removes a resource because the guest dropped its last handle.
pub(super) fn close<T: HostResource>(
    store: StoreContextMut<'_, StoreData>,
    handle: u32,
) -> Result<()> {
    enter(store, |call| {
        let handle = Resource::<T>::new_own(handle);
        let resource =
            call.context.resources.delete(handle).expect("a live handle refers to a resource");
        resource.close(call.context);
        Ok(())
    })
}

/// Runs one host call. The context is taken out of the store meanwhile, so that methods can change
/// it while they read the guest's memory.
fn enter<T>(
    mut store: StoreContextMut<'_, StoreData>,
    method: impl FnOnce(&mut Call<'_>) -> Result<T, StopReason>,
) -> Result<T> {
    let left = store.get_fuel()?;
    let mut context = store.data_mut().take_context();
    let mut call =
        Call { context: &mut context, meter: FuelMeter::new(left), store: store.as_context_mut() };
    call.context.begin_call(&call.meter);
    let result = call.charge(1, cost::CALL).and_then(|()| method(&mut call));
    let left = call.meter.left();
    store.data_mut().put_context(context);
    store.set_fuel(left)?;
    result.map_err(Error::new)
}
