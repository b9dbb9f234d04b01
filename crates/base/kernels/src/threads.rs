//! Lends idle cores to a call.
//!
//! A language model makes hundreds of short calls for each token. The workers therefore stay awake
//! between calls, and a call never waits for a worker that has not begun.
#![allow(unsafe_code)]

use std::{
    fs, mem,
    sync::{
        Arc, Mutex, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// More threads than this only wait for memory.
const MAX_THREADS: usize = 16;
/// How long a thread polls before it sleeps.
const POLL_TIME: Duration = Duration::from_micros(200);
/// How long a count of the idle cores is used.
const LOAD_INTERVAL: Duration = Duration::from_millis(10);

/// How many threads work on a large call, including the caller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// More than one only while fewer than this many threads are running on the whole machine.
    IdleOf(usize),
    /// Whatever the load.
    Fixed(usize),
}

type Work<'a> = &'a (dyn Fn() + Sync);

pub(crate) struct Pool {
    threads: Threads,
    shared: Arc<Shared>,
    /// One call at a time has the workers.
    workers: Mutex<Vec<JoinHandle<()>>>,
    /// The last number of idle cores, and its time.
    idle: Mutex<Option<(usize, Instant)>>,
}

#[derive(Default)]
struct Shared {
    /// Workers hold the read lock while they work.
    work: RwLock<Option<Work<'static>>>,
    is_invited: [AtomicBool; MAX_THREADS],
    awake: AtomicUsize,
    is_closed: AtomicBool,
}

impl Pool {
    pub(crate) fn new(threads: Threads) -> Self {
        Self { threads, shared: Arc::default(), workers: Mutex::default(), idle: Mutex::default() }
    }

    /// How many of the wanted threads a call may use now; at least one.
    pub(crate) fn available(&self, wanted: u64) -> usize {
        let wanted = wanted.min(MAX_THREADS as u64) as usize;
        match self.threads {
            _ if wanted < 2 => 1,
            Threads::Fixed(count) => count.clamp(1, wanted),
            Threads::IdleOf(cores) => wanted.min(1 + self.idle_cores(cores)),
        }
    }

    fn idle_cores(&self, cores: usize) -> usize {
        let Ok(mut last) = self.idle.try_lock() else { return 0 };
        last.take_if(|(_, time)| time.elapsed() > LOAD_INTERVAL);
        let count = || {
            let workers = self.shared.awake.load(SeqCst);
            let busy = running_threads().map_or(cores, |all| all.saturating_sub(workers).max(1));
            (cores.saturating_sub(busy), Instant::now())
        };
        last.get_or_insert_with(count).0
    }

    /// Calls `work` on this thread, and at the same time on up to `threads - 1` others.
    pub(crate) fn share(&self, threads: usize, work: Work) {
        let Some(Ok(mut workers)) = (threads > 1).then(|| self.workers.try_lock()) else {
            return work();
        };
        for index in workers.len()..threads - 1 {
            let shared = self.shared.clone();
            let started =
                thread::Builder::new().name("kernels".into()).spawn(move || shared.serve(index));
            // Fewer threads give the same result.
            let Ok(worker) = started else { break };
            workers.push(worker);
        }
        let _withdrawal = Withdrawal(&self.shared);
        // SAFETY: workers use the reference only under the read lock, and `_withdrawal` removes it
        // under the write lock before this function returns or unwinds.
        self.shared.set(Some(unsafe { mem::transmute::<Work<'_>, Work<'static>>(work) }));
        for (worker, is_invited) in workers.iter().zip(&self.shared.is_invited).take(threads - 1) {
            is_invited.store(true, SeqCst);
            worker.thread().unpark();
        }
        work();
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, SeqCst);
        for worker in self.workers.get_mut().unwrap_or_else(PoisonError::into_inner).drain(..) {
            worker.thread().unpark();
            // A worker's panic has already failed its call.
            drop(worker.join());
        }
    }
}

struct Withdrawal<'a>(&'a Shared);

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

impl Shared {
    fn set(&self, work: Option<Work<'static>>) {
        let guard = poll(|| self.work.try_write().ok());
        *guard.unwrap_or_else(|| self.work.write().unwrap_or_else(PoisonError::into_inner)) = work;
    }

    fn serve(&self, index: usize) {
        while !self.is_closed.load(SeqCst) {
            self.awake.fetch_add(1, SeqCst);
            while poll(|| self.is_invited[index].swap(false, SeqCst).then_some(())).is_some() {
                if let Ok(guard) = self.work.try_read()
                    && let Some(work) = *guard
                {
                    work();
                }
            }
            self.awake.fetch_sub(1, SeqCst);
            thread::park();
        }
    }
}

fn poll<T>(attempt: impl Fn() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let result = attempt();
        if result.is_some() || start.elapsed() > POLL_TIME {
            return result;
        }
        std::hint::spin_loop();
    }
}

/// The threads of all processes that run or wait for a core, where the system tells.
fn running_threads() -> Option<usize> {
    fs::read_to_string("/proc/loadavg").ok()?.split([' ', '/']).nth(3)?.parse().ok()
}
