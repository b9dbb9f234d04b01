//! A pool of threads that run programs, with a bounded queue.

use crate::Error;
use concurrency::lock;
use objects::Cid;
use protocol::NoResult;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, SyncSender, TrySendError, sync_channel},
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
    queue: Option<SyncSender<Job>>,
    threads: Vec<JoinHandle<()>>,
}

impl Pool {
    pub(crate) fn start(threads: usize, queue: usize) -> Result<Self, Error> {
        let (sender, receiver) = sync_channel(queue);
        let receiver = Arc::new(Mutex::new(receiver));
        let mut pool = Self { queue: Some(sender), threads: Vec::new() };
        for number in 0..threads {
            let receiver = receiver.clone();
            let thread = std::thread::Builder::new()
                .name(format!("guest-{number}"))
                .stack_size(STACK_BYTES)
                .spawn(move || serve(&receiver))
                .map_err(Error::Thread)?;
            pool.threads.push(thread);
        }
        Ok(pool)
    }

    /// Does some work for a program, whose result is the first part of what it returns. The other part
    /// is dropped once the caller has the result. Dropping the future cancels the token that the work
    /// gets.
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
        match self.queue.as_ref().ok_or(NoResult::Cancelled)?.try_send(job) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(NoResult::Busy),
            Err(TrySendError::Disconnected(_)) => return Err(NoResult::Cancelled),
        }
        answered.await.unwrap_or(Err(NoResult::Cancelled))
    }
}

impl Drop for Pool {
    /// Waits for the threads. All callers have dropped their futures, so running programs are
    /// cancelled and stop within a tick.
    fn drop(&mut self) {
        self.queue = None;
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread that runs programs panicked");
            }
        }
    }
}

fn serve(queue: &Mutex<Receiver<Job>>) {
    loop {
        // One thread holds the lock while it waits for the queue; the other threads wait for the
        // lock.
        let next = lock(queue).recv();
        let Ok(job) = next else { return };
        // It answers before it returns the memory of its program.
        if catch_unwind(AssertUnwindSafe(job)).is_err() {
            tracing::error!("returning the memory of a program panicked");
        }
    }
}
