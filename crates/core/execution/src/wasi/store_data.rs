//! The data that a wasmtime store holds for its guest.

use super::WasiContext;
use crate::limiter::MemoryLimiter;
use wasmtime::Memory;

/// The host's state for one guest.
pub(crate) struct StoreData {
    /// `None` while a host call of a component uses it.
    context: Option<Box<WasiContext>>,
    pub(crate) limiter: MemoryLimiter,
    /// The memory of a module, once a host call has looked it up.
    pub(crate) memory: Option<Memory>,
}

impl StoreData {
    pub(crate) fn new(context: WasiContext, limiter: MemoryLimiter) -> Self {
        Self { context: Some(Box::new(context)), limiter, memory: None }
    }

    pub(crate) fn context_mut(&mut self) -> &mut WasiContext {
        self.context.as_mut().expect("no call begins within a call")
    }

    /// Takes the context out of the store, so that a host call can change it while it reads the
    /// guest's memory.
    pub(crate) fn take_context(&mut self) -> Box<WasiContext> {
        self.context.take().expect("no call begins within a call")
    }

    pub(crate) fn put_context(&mut self, context: Box<WasiContext>) {
        self.context = Some(context);
    }
}
