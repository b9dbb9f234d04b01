//! Threads that do blocking work for futures, behind a bounded queue.

use concurrency::lock;
use std::{
    fmt, io,
    sync::{Arc, Mutex},
    thread,
};
use tokio::sync::{mpsc, oneshot};

/// A queue and the threads that serve it. Dropping the pool ends the threads after they have done
/// all queued jobs.
pub(crate) struct WorkerPool<J> {
    queue: JobQueue<J>,
    threads: Vec<thread::JoinHandle<()>>,
}

/// How jobs get done.
enum JobQueue<J> {
    Threads(mpsc::Sender<J>),
    /// The caller's thread does a job at once.
    Inline(Mutex<Box<dyn FnMut(J) + Send>>),
    /// The pool is being dropped.
    Closed,
}

impl<J: Send + 'static> WorkerPool<J> {
    /// A pool without threads: the caller that awaits an answer does the job itself.
    pub(crate) fn without_threads(work: impl FnMut(J) + Send + 'static) -> Self {
        Self { queue: JobQueue::Inline(Mutex::new(Box::new(work))), threads: Vec::new() }
    }

    /// One thread, which reads the queue itself.
    pub(crate) fn single(
        name: &str,
        capacity: usize,
        run: impl FnOnce(mpsc::Receiver<J>) + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, jobs) = mpsc::channel(capacity);
        let thread = thread::Builder::new().name(name.into()).spawn(move || run(jobs))?;
        Ok(Self { queue: JobQueue::Threads(queue), threads: vec![thread] })
    }

    /// Several threads that each take one job at a time.
    pub(crate) fn pool(
        name: &str,
        threads: usize,
        capacity: usize,
        work: impl Fn(J) + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let (queue, jobs) = mpsc::channel(capacity);
        let jobs = Arc::new(Mutex::new(jobs));
        let work = Arc::new(work);
        let mut pool = Self { queue: JobQueue::Threads(queue), threads: Vec::new() };
        for _ in 0..threads {
            let (jobs, work) = (jobs.clone(), work.clone());
            let run = move || {
                // The lock is released before the work begins.
                while let Some(job) = { lock(&jobs).blocking_recv() } {
                    work(job);
                }
            };
            pool.threads.push(thread::Builder::new().name(name.into()).spawn(run)?);
        }
        Ok(pool)
    }

    /// Another way into the queue, for threads of this crate. The sender must be dropped before the
    /// pool, or dropping the pool waits forever.
    pub(crate) fn sender(&self) -> mpsc::Sender<J> {
        match &self.queue {
            JobQueue::Threads(queue) => queue.clone(),
            JobQueue::Inline(_) | JobQueue::Closed => panic!("a pool without threads has no queue"),
        }
    }

    /// Queues a job and waits for its answer; `None` if the thread died.
    pub(crate) async fn ask<T>(&self, job: impl FnOnce(oneshot::Sender<T>) -> J) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        match &self.queue {
            JobQueue::Threads(queue) => queue.send(job(reply)).await.ok()?,
            JobQueue::Inline(work) => (*lock(work))(job(reply)),
            JobQueue::Closed => return None,
        }
        answer.await.ok()
    }
}

impl<J> fmt::Debug for WorkerPool<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerPool").field("threads", &self.threads.len()).finish()
    }
}

impl<J> Drop for WorkerPool<J> {
    fn drop(&mut self) {
        self.queue = JobQueue::Closed;
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a storage thread panicked; its message on stderr says where");
            }
        }
    }
}
