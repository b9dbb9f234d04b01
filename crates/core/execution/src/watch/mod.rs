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
    quiet: Option<Quiet>,
}

/// The time since the last write to stdout.
struct Quiet {
    ticks: u32,
    /// The used fuel at the first tick, and at the latest one.
    first_fuel: u64,
    latest_fuel: u64,
}

impl Quiet {
    fn new(used_fuel: u64) -> Self {
        Self { ticks: 0, first_fuel: used_fuel, latest_fuel: used_fuel }
    }

    /// Counts a tick, and returns whether to look at the buffers.
    fn tick(&mut self, used_fuel: u64) -> bool {
        // Compiled code stores its fuel only at calls. A loop without any is not part of a write.
        let is_in_loop = used_fuel == self.latest_fuel;
        self.latest_fuel = used_fuel;
        self.ticks = (self.ticks + 1) % TICKS_PER_LOOK;
        self.ticks == 0 && (is_in_loop || used_fuel.saturating_sub(self.first_fuel) >= SETTLE_FUEL)
    }
}

impl OutputWatch {
    pub(crate) fn new(watcher: Arc<dyn RunWatcher>) -> Self {
        Self { watcher, quiet: None }
    }

    pub(crate) fn printed(&mut self, is_stderr: bool, bytes: &[u8]) {
        self.quiet = self.quiet.take().filter(|_| is_stderr);
        self.watcher.printed(is_stderr, bytes);
    }
}

/// Called at each tick of the epoch.
pub(crate) fn look_at_buffers(store: StoreContextMut<'_, StoreData>, used_fuel: u64) {
    let Some(memory) = store.data().memory else { return };
    let (memory, data) = memory.data_and_store_mut(store);
    let Some(watch) = &mut data.context_mut().watch else { return };
    let is_due = watch.quiet.get_or_insert(Quiet::new(used_fuel)).tick(used_fuel);
    if is_due && let Some(bytes) = python_stdout::unwritten(memory) {
        watch.watcher.buffered(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_read_in_a_loop_without_calls_but_not_right_after_a_write() {
        for (fuel_per_tick, looks) in [(0, 2), (10, 0), (SETTLE_FUEL, 2)] {
            let mut quiet = Quiet::new(0);
            let ticks = 0..u64::from(2 * TICKS_PER_LOOK);
            let count: u32 = ticks.map(|tick| u32::from(quiet.tick(tick * fuel_per_tick))).sum();
            assert_eq!(count, looks, "{fuel_per_tick}");
        }
    }
}
