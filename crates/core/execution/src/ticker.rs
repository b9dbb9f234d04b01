//! A thread that makes running programs check their stop condition at regular intervals.

use crate::Error;
use concurrency::lock;
use std::{
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread::JoinHandle,
    time::Duration,
};

/// How often a program checks whether it must stop.
const TICK: Duration = Duration::from_millis(10);

/// Increments the engine's epoch while a program runs, and sleeps otherwise. Programs that start
/// within a tick of each other do not wake the thread.
pub(crate) struct Ticker {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    running: usize,
    /// Whether a program has started since the last tick.
    has_started: bool,
    is_asleep: bool,
    stop: bool,
}

impl Ticker {
    /// The thread calls `on_idle` whenever no program has run for `idle_time`.
    pub(crate) fn start(
        engine: wasmtime::Engine,
        idle_time: Duration,
        on_idle: impl Fn() + Send + 'static,
    ) -> Result<Self, Error> {
        let shared = Arc::new(Shared::default());
        let thread = std::thread::Builder::new()
            .name("epoch".into())
            .spawn({
                let shared = shared.clone();
                move || shared.tick(&engine, idle_time, on_idle)
            })
            .map_err(Error::Thread)?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Keeps the epoch ticking until the returned guard is dropped.
    pub(crate) fn keep_ticking(&self) -> TickGuard {
        let mut state = lock(&self.shared.state);
        state.running += 1;
        state.has_started = true;
        if std::mem::take(&mut state.is_asleep) {
            drop(state);
            self.shared.changed.notify_one();
        }
        TickGuard { shared: self.shared.clone() }
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        lock(&self.shared.state).stop = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the epoch thread panicked");
        }
    }
}

/// Keeps the epoch ticking as long as it exists.
pub(crate) struct TickGuard {
    shared: Arc<Shared>,
}

impl Drop for TickGuard {
    fn drop(&mut self) {
        lock(&self.shared.state).running -= 1;
    }
}

impl Shared {
    fn tick(&self, engine: &wasmtime::Engine, idle_time: Duration, on_idle: impl Fn()) {
        let sleeps = |state: &mut State| state.is_asleep && !state.stop;
        let mut state = lock(&self.state);
        while !state.stop {
            if std::mem::take(&mut state.has_started) || state.running > 0 {
                let waited = self.changed.wait_timeout(state, TICK);
                state = waited.unwrap_or_else(PoisonError::into_inner).0;
                engine.increment_epoch();
                continue;
            }
            state.is_asleep = true;
            let waited = self.changed.wait_timeout_while(state, idle_time, sleeps);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            if sleeps(&mut state) {
                on_idle();
                let waited = self.changed.wait_while(state, sleeps);
                state = waited.unwrap_or_else(PoisonError::into_inner);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Ticker};

    #[test]
    fn the_ticker_reports_each_idle_time_once() {
        let (idle, reports) = std::sync::mpsc::channel();
        let on_idle = move || idle.send(()).unwrap();
        let ticker = Ticker::start(wasmtime::Engine::default(), Duration::ZERO, on_idle).unwrap();
        reports.recv().unwrap();
        drop(ticker.keep_ticking());
        reports.recv().unwrap();
        let _running = ticker.keep_ticking();
        drop(ticker);
        assert!(reports.recv().is_err());
    }
}
