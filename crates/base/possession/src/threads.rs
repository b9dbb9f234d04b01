//! Divides a range of work among all cores.

use std::{ops::Range, thread};

pub(crate) fn count() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The results of `work` for consecutive parts of `0..length`, in their order.
pub(crate) fn map_parts<T: Send>(length: usize, work: impl Fn(Range<usize>) -> T + Sync) -> Vec<T> {
    let (step, work) = (length.div_ceil(count()).max(1), &work);
    let mut parts = (0..length).step_by(step).map(|start| start..length.min(start + step));
    // The calling thread works too, so a platform without threads starts none.
    let own = parts.next();
    thread::scope(|scope| {
        let others: Vec<_> = parts.map(|part| scope.spawn(move || work(part))).collect();
        let mut results: Vec<T> = own.map(work).into_iter().collect();
        results.extend(others.into_iter().map(|it| it.join().expect("arithmetic does not panic")));
        results
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_cover_the_range_in_order() {
        for length in [0, 1, 2, 7, 1_000] {
            let all = map_parts(length, |part| part.collect::<Vec<_>>()).concat();
            assert_eq!(all, (0..length).collect::<Vec<_>>());
        }
    }
}
