//! A pool of threads that run programs, with a bounded queue.

use crate::{Config, Error, MemoryBudget};
use concurrency::lock;
use objects::Cid;
use protocol::NoResult;
use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Condvar, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
};
use tokio::sync::oneshot;

/// Stack of a thread in bytes: that of the program, and 8 MiB for the host's frames.
pub(crate) const STACK_BYTES: usize = crate::settings::STACK_BYTES + (8 << 20);

/// Tells a run to stop because its caller no longer waits for the result.
#[derive(Clone, Default)]
pub(crate) struct CancelToken(Arc<AtomicBool>);

impl CancelToken {
    pub(crate) fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Cancels the run when the caller drops its future.
struct CancelOnDrop(CancelToken);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Work for one of the threads.
type Job = Box<dyn FnOnce() + Send>;

/// Does work on a fixed number of threads.
pub(crate) struct Pool {
    pub(crate) memory: MemoryBudget,
    queue: Arc<Queue>,
    threads: Vec<JoinHandle<()>>,
}

/// A job wakes at most one thread, and none while all are busy.
struct Queue {
    state: Mutex<QueueState>,
    changed: Condvar,
    limit: usize,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    idle_threads: usize,
    is_closed: bool,
}

impl Pool {
    pub(crate) fn start(config: &Config, memory: MemoryBudget) -> Result<Self, Error> {
        let priority = config.priority;
        let queue = Queue { state: Mutex::default(), changed: Condvar::new(), limit: config.queue };
        let mut pool = Self { memory, queue: Arc::new(queue), threads: Vec::new() };
        for number in 0..config.threads() {
            let queue = pool.queue.clone();
            let thread = std::thread::Builder::new()
                .name(format!("guest-{number}"))
                .stack_size(STACK_BYTES)
                .spawn(move || {
                    priority.apply();
                    serve(&queue);
                })
                .map_err(Error::Thread)?;
            pool.threads.push(thread);
        }
        Ok(pool)
    }

    /// Runs `work`, which returns a pair. The first part is the result; the second is dropped once
    /// the caller has the result. Dropping the future cancels the token that the work gets.
    ///
    /// # Errors
    /// [`NoResult::Busy`] at once if the queue is full, [`NoResult::HostFailure`] if the work
    /// panics, and [`NoResult::Cancelled`].
    pub(crate) async fn execute<T: Send + 'static, R: 'static>(
        &self,
        program: Cid,
        work: impl FnOnce(CancelToken) -> Result<(T, R), NoResult> + Send + 'static,
    ) -> Result<T, NoResult> {
        let (answer, answered) = oneshot::channel();
        let cancel = CancelOnDrop(CancelToken::default());
        let token = cancel.0.clone();
        let job = Box::new(move || {
            let result = if token.is_cancelled() {
                Err(NoResult::Cancelled)
            } else {
                catch_unwind(AssertUnwindSafe(|| work(token))).unwrap_or_else(|_| {
                    tracing::error!(%program, "running a program panicked");
                    Err(NoResult::HostFailure)
                })
            };
            // Dropped at the end of this block, after the answer was sent.
            let (result, _remains) = match result {
                Ok((result, remains)) => (Ok(result), Some(remains)),
                Err(reason) => (Err(reason), None),
            };
            if answer.send(result).is_err() {
                tracing::debug!(%program, "the caller no longer waits for this result");
            }
        });
        self.queue.push(job)?;
        answered.await.unwrap_or(Err(NoResult::Cancelled))
    }
}

impl Drop for Pool {
    /// Waits for the threads. All callers have dropped their futures, so running programs are
    /// cancelled and stop within a tick.
    fn drop(&mut self) {
        lock(&self.queue.state).is_closed = true;
        self.queue.changed.notify_all();
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread that runs programs panicked");
            }
        }
    }
}

impl Queue {
    fn push(&self, job: Job) -> Result<(), NoResult> {
        let mut state = lock(&self.state);
        if state.jobs.len() >= self.limit {
            return Err(NoResult::Busy);
        }
        state.jobs.push_back(job);
        // Otherwise the earlier jobs have woken all idle threads already.
        if state.jobs.len() <= state.idle_threads {
            drop(state);
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Waits for a job; `None` when the queue is closed and empty.
    fn pop(&self) -> Option<Job> {
        let mut state = lock(&self.state);
        state.idle_threads += 1;
        let waited =
            self.changed.wait_while(state, |state| state.jobs.is_empty() && !state.is_closed);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.idle_threads -= 1;
        state.jobs.pop_front()
    }
}

fn serve(queue: &Queue) {
    while let Some(job) = queue.pop() {
        // It answers before it returns the memory of its program.
        if catch_unwind(AssertUnwindSafe(job)).is_err() {
            tracing::error!("returning the memory of a program panicked");
        }
    }
}
