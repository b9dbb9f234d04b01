//! Runs pieces of work on all cores of this machine.

use protocol::port::Parallel;
use std::{
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

/// The maximum number of threads: more gain little, and each takes memory.
const MAX_THREADS: usize = 8;

/// The number of threads. They exist only while [`Parallel::each`] runs.
#[derive(Clone, Copy, Debug)]
pub struct ThreadPool(usize);

impl ThreadPool {
    /// One thread for each core, up to [`MAX_THREADS`].
    pub fn of_this_machine() -> Self {
        Self(thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS))
    }
}

impl Parallel for ThreadPool {
    fn each(&self, count: usize, work: &(dyn Fn(usize) + Sync)) {
        let next = AtomicUsize::new(0);
        let run_pieces = || {
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                if at >= count {
                    return;
                }
                work(at);
            }
        };
        thread::scope(|scope| {
            // The calling thread works too.
            (1..self.0.min(count)).for_each(|_| drop(scope.spawn(run_pieces)));
            run_pieces();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::port::Sequential;
    use std::sync::Barrier;

    #[test]
    fn every_pool_does_each_piece_once_and_keeps_the_order() {
        for pool in [
            &Sequential as &dyn Parallel,
            &ThreadPool(1),
            &ThreadPool(4),
            &ThreadPool::of_this_machine(),
        ] {
            for count in [0, 1, 3, 1_000] {
                let done: Vec<_> = (0..count).map(|_| AtomicUsize::new(0)).collect();
                pool.each(count, &|at| {
                    done[at].fetch_add(1, Ordering::Relaxed);
                });
                assert!(done.iter().all(|times| times.load(Ordering::Relaxed) == 1), "{count}");
                let items: Vec<_> = (0..count).collect();
                let doubled: Vec<_> = items.iter().map(|at| at * 2).collect();
                assert_eq!(pool.map(&items, |at| at * 2), doubled);
            }
        }
    }

    /// Each piece waits until all others have begun.
    #[test]
    fn threads_work_at_the_same_time() {
        let all = Barrier::new(3);
        ThreadPool(3).each(3, &|_| {
            all.wait();
        });
    }
}
