//! Tells a [`RunWatcher`] what a program prints. Nothing here changes the guest or its fuel.

mod python_stdout;

use crate::wasi::StoreData;
use protocol::port::RunWatcher;
use std::sync::Arc;
use wasmtime::StoreContextMut;

/// Ticks of the epoch between two looks at the program's buffers.
const TICKS_PER_LOOK: u32 = 20;
/// Right after a write, the program's buffer still has the written bytes. This much fuel later it
/// has been emptied.
const SETTLE_FUEL: u64 = 100_000;

pub(crate) struct OutputWatch {
    watcher: Arc<dyn RunWatcher>,
    /// Ticks since the last write to stdout, and the used fuel at the first of them.
    quiet: Option<(u32, u64)>,
}

impl OutputWatch {
    pub(crate) fn new(watcher: Arc<dyn RunWatcher>) -> Self {
        Self { watcher, quiet: None }
    }

    pub(crate) fn printed(&mut self, is_stderr: bool, bytes: &[u8]) {
        self.quiet = self.quiet.filter(|_| is_stderr);
        self.watcher.printed(is_stderr, bytes);
    }
}

/// Called at each tick of the epoch.
pub(crate) fn look_at_buffers(store: StoreContextMut<'_, StoreData>, used_fuel: u64) {
    let Some(memory) = store.data().memory else { return };
    let (memory, data) = memory.data_and_store_mut(store);
    let Some(watch) = &mut data.context_mut().watch else { return };
    let (ticks, first_fuel) = watch.quiet.get_or_insert((0, used_fuel));
    *ticks = (*ticks + 1) % TICKS_PER_LOOK;
    let is_due = *ticks == 0 && used_fuel.saturating_sub(*first_fuel) >= SETTLE_FUEL;
    if is_due && let Some(bytes) = python_stdout::unwritten(memory) {
        watch.watcher.buffered(bytes);
    }
}
