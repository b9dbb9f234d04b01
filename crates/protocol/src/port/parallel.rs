//! The port to parallel computation.

use std::sync::OnceLock;

/// Runs independent pieces of work, one after the other or several at once.
pub trait Parallel: Sync {
    /// Calls `work` once for every number below `count`, in any order, and returns when all calls
    /// have returned.
    fn each(&self, count: usize, work: &(dyn Fn(usize) + Sync));
}

/// Runs one piece after the other on the calling thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sequential;

impl Parallel for Sequential {
    fn each(&self, count: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..count).for_each(work);
    }
}

impl dyn Parallel + '_ {
    /// The result of `work` for each item, in the order of the items.
    ///
    /// # Panics
    /// If the implementation does not run every piece exactly once.
    pub fn map<T: Sync, R: Send + Sync>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> R + Sync,
    ) -> Vec<R> {
        let done: Vec<OnceLock<R>> = items.iter().map(|_| OnceLock::new()).collect();
        self.each(items.len(), &|at| {
            let first = done[at].set(work(&items[at])).is_ok();
            assert!(first, "piece {at} must run only once");
        });
        done.into_iter().map(|one| one.into_inner().expect("every piece has run")).collect()
    }
}

/// The result of `work` for each item, in order. At most `window` results exist at a time.
pub(crate) fn map_lazily<T: Sync, R: Send + Sync>(
    workers: &dyn Parallel,
    items: &[T],
    window: usize,
    work: impl Fn(&T) -> R + Sync,
) -> impl Iterator<Item = R> {
    items.chunks(window).flat_map(move |items| workers.map(items, &work))
}
