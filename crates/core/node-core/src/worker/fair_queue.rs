//! A queue that serves submitters in turn, so that a submitter with many items does not delay the
//! others.

use crate::restrictions::Restrictions;
use concurrency::lock;
use identity::PublicKey;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::sync::Notify;

/// An observed submitter gets this part of the usual limits.
const LIMITED_DIVISOR: usize = 4;

/// Bounded queues, one for each submitter, served round robin. Cheap to clone.
pub(super) struct FairQueue<T>(Arc<Shared<T>>);

struct Shared<T> {
    queues: Mutex<Queues<T>>,
    /// Wakes one consumer when an item can be taken.
    available: Notify,
}

impl<T> Clone for FairQueue<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> FairQueue<T> {
    /// A queue for `capacity` items. At most `max_in_progress` items of one submitter are in
    /// progress at a time.
    pub(super) fn new(capacity: usize, max_in_progress: usize) -> Self {
        let queues = Queues {
            capacity,
            max_in_progress,
            restrictions: Restrictions::default(),
            length: 0,
            submitters: BTreeMap::new(),
            ready: VecDeque::new(),
        };
        Self(Arc::new(Shared { queues: Mutex::new(queues), available: Notify::new() }))
    }

    pub(super) fn with_restrictions(self, restrictions: Restrictions) -> Self {
        self.lock().restrictions = restrictions;
        self
    }

    /// Appends an item, or returns it if its submitter has used its share of the capacity.
    pub(super) fn push(&self, submitter: PublicKey, item: T) -> Result<(), T> {
        self.lock().push(submitter, item)?;
        self.0.available.notify_one();
        Ok(())
    }

    /// Waits for the next item. The item counts as in progress until its [`ItemGuard`] is dropped.
    pub(super) async fn next(&self) -> (T, ItemGuard<T>) {
        loop {
            if let Some(next) = self.try_next() {
                return next;
            }
            self.0.available.notified().await;
        }
    }

    /// The next item, if one can be taken now.
    fn try_next(&self) -> Option<(T, ItemGuard<T>)> {
        let mut queues = self.lock();
        let (submitter, item) = queues.next()?;
        // `Notify` remembers one notification, even if two items arrived while no consumer waited.
        // So the consumer that takes an item wakes the next consumer while there are more items.
        if !queues.ready.is_empty() {
            self.0.available.notify_one();
        }
        Some((item, ItemGuard { queue: self.clone(), submitter }))
    }

    fn lock(&self) -> MutexGuard<'_, Queues<T>> {
        lock(&self.0.queues)
    }
}

/// An item in progress. Dropping the guard marks the item as done.
pub(super) struct ItemGuard<T> {
    queue: FairQueue<T>,
    submitter: PublicKey,
}

impl<T> Drop for ItemGuard<T> {
    fn drop(&mut self) {
        if self.queue.lock().done(&self.submitter) {
            self.queue.0.available.notify_one();
        }
    }
}

/// The items of one submitter.
struct SubmitterQueue<T> {
    waiting: VecDeque<T>,
    /// Items that were taken and are not done.
    in_progress: usize,
    /// Whether the submitter is in `ready`.
    is_ready: bool,
}

/// The state of the queue.
struct Queues<T> {
    capacity: usize,
    max_in_progress: usize,
    restrictions: Restrictions,
    length: usize,
    submitters: BTreeMap<PublicKey, SubmitterQueue<T>>,
    /// Submitters of which an item can be taken now, each once; the first one is next.
    ready: VecDeque<PublicKey>,
}

impl<T> Queues<T> {
    fn share(&self, submitter: &PublicKey, limit: usize) -> usize {
        match self.restrictions.of(submitter).is_limited {
            true => limit.div_ceil(LIMITED_DIVISOR),
            false => limit,
        }
    }

    /// A submitter may use half of the capacity that the others leave, so a submitter without items
    /// always finds room. (Dynamic thresholds with α = 1: Choudhury and Hahne, IEEE/ACM
    /// Transactions on Networking 6(2), 1998.)
    fn push(&mut self, submitter: PublicKey, item: T) -> Result<(), T> {
        let left = self.capacity - self.length;
        let waiting = self.submitters.get(&submitter).map_or(0, |queue| queue.waiting.len());
        if waiting >= self.share(&submitter, (left + waiting).div_ceil(2)) {
            return Err(item);
        }
        let new = || SubmitterQueue { waiting: VecDeque::new(), in_progress: 0, is_ready: false };
        self.submitters.entry(submitter).or_insert_with(new).waiting.push_back(item);
        self.length += 1;
        self.mark_ready(submitter);
        Ok(())
    }

    fn next(&mut self) -> Option<(PublicKey, T)> {
        let submitter = self.ready.pop_front()?;
        let queue = self.submitters.get_mut(&submitter)?;
        queue.is_ready = false;
        let item = queue.waiting.pop_front()?;
        queue.in_progress += 1;
        self.length -= 1;
        self.mark_ready(submitter);
        Some((submitter, item))
    }

    /// Marks an item as done. True if that lets another item of its submitter be taken.
    fn done(&mut self, submitter: &PublicKey) -> bool {
        let Some(queue) = self.submitters.get_mut(submitter) else { return false };
        queue.in_progress -= 1;
        if queue.waiting.is_empty() && queue.in_progress == 0 {
            self.submitters.remove(submitter);
            return false;
        }
        self.mark_ready(*submitter)
    }

    /// Appends a submitter to `ready` if it is not there yet and an item of it can be taken. True
    /// if it was appended.
    fn mark_ready(&mut self, submitter: PublicKey) -> bool {
        let max_in_progress = self.share(&submitter, self.max_in_progress);
        let Some(queue) = self.submitters.get_mut(&submitter) else { return false };
        let becomes_ready =
            !queue.is_ready && !queue.waiting.is_empty() && queue.in_progress < max_in_progress;
        if becomes_ready {
            queue.is_ready = true;
            self.ready.push_back(submitter);
        }
        becomes_ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;

    fn key(n: u8) -> PublicKey {
        PublicKey([n; 32])
    }

    fn take_all(queues: &mut Queues<u32>) -> Vec<u32> {
        std::iter::from_fn(|| queues.next().map(|(_, item)| item)).collect()
    }

    fn queues(capacity: usize, max_in_progress: usize) -> Queues<u32> {
        Queues {
            restrictions: Restrictions::default(),
            capacity,
            max_in_progress,
            length: 0,
            submitters: BTreeMap::new(),
            ready: VecDeque::new(),
        }
    }

    #[test]
    fn an_observed_submitter_gets_a_quarter_of_the_space_and_of_the_items_in_progress() {
        let submitter = PublicKey([1; 32]);
        let usage = |is_limited| {
            let restrictions = Restrictions::default();
            let treatment = crate::restrictions::Treatment { is_limited, ..Default::default() };
            restrictions.set([(submitter, treatment)].into());
            let queue = FairQueue::new(64, 8).with_restrictions(restrictions);
            let queued = (0..64).filter(|item| queue.push(submitter, *item).is_ok()).count();
            let in_progress: Vec<_> = std::iter::from_fn(|| queue.try_next()).collect();
            (queued, in_progress.len())
        };
        assert_eq!([usage(false), usage(true)], [(32, 8), (8, 2)]);
    }

    #[test]
    fn submitters_are_served_in_turn() {
        let mut queues = queues(100, 100);
        for item in 0..10 {
            assert_eq!(queues.push(key(1), item), Ok(()));
        }
        assert_eq!((queues.push(key(2), 100), queues.push(key(2), 101)), (Ok(()), Ok(())));
        assert_eq!(take_all(&mut queues), [0, 100, 1, 101, 2, 3, 4, 5, 6, 7, 8, 9]);
    }

    #[test]
    fn a_submitter_without_items_always_finds_room() {
        let mut queues = queues(64, 64);
        let greedy = (0..64).take_while(|item| queues.push(key(1), *item).is_ok()).count();
        assert_eq!(greedy, 32);
        assert_eq!(queues.push(key(1), 7), Err(7), "the queue returns an item that does not fit");
        let second = (0..64).take_while(|item| queues.push(key(2), *item).is_ok()).count();
        assert_eq!(second, 16);
        assert_eq!(queues.push(key(3), 0), Ok(()));
    }

    #[test]
    fn one_submitter_has_a_bounded_number_of_items_in_progress() {
        let mut queues = queues(64, 2);
        for item in 0..4 {
            queues.push(key(1), item).expect("there is room");
        }
        queues.push(key(2), 9).expect("there is room");
        assert_eq!(take_all(&mut queues), [0, 9, 1]);
        assert!(queues.done(&key(1)), "another item can be taken");
        assert_eq!(take_all(&mut queues), [2]);
        assert!(!queues.done(&key(2)), "the submitter has no other item");
    }

    #[tokio::test]
    async fn a_waiting_consumer_gets_new_items_and_items_that_a_finished_one_released() {
        let queue = FairQueue::new(8, 1);
        let waiting = tokio::spawn({
            let queue = queue.clone();
            async move {
                let (first, guard) = queue.next().await;
                let next = tokio::spawn(async move { queue.next().await.0 });
                drop(guard);
                (first, next.await.expect("it ends"))
            }
        });
        queue.push(key(1), 1).expect("there is room");
        queue.push(key(1), 2).expect("there is room");
        assert_eq!(waiting.await.expect("it ends"), (1, 2));
    }

    #[test]
    fn a_woken_consumer_wakes_the_next_one_while_there_are_more_items() {
        let queue = FairQueue::new(16, 4);
        // Both consumers found the queue empty, and neither waits for a notification yet.
        let mut first = pin!(queue.0.available.notified());
        let mut second = pin!(queue.0.available.notified());
        queue.push(key(1), 1).expect("there is room");
        queue.push(key(1), 2).expect("there is room");
        assert!(first.as_mut().now_or_never().is_some());
        assert!(second.as_mut().now_or_never().is_none(), "one notification is remembered");
        let taken = queue.try_next().map(|(item, _)| item);
        assert_eq!(taken, Some(1));
        assert!(
            second.as_mut().now_or_never().is_some(),
            "the first consumer wakes the second one"
        );
    }

    /// In any order of operations no item is lost or delivered twice, the items of each submitter
    /// stay in order, and no submitter uses the share of another one.
    #[test]
    fn every_accepted_item_is_delivered_once_and_in_order() {
        for seed in 0..2_000 {
            let mut random = sim::Random::new(seed);
            let mut queues = queues(16, 3);
            let (mut taken, mut received, mut in_progress) = (Vec::new(), Vec::new(), Vec::new());
            for number in 0..400 {
                let submitter = key(random.below(4) as u8);
                match random.below(3) {
                    0 => {
                        let waiting = queues
                            .submitters
                            .get(&submitter)
                            .map_or(0, |queue| queue.waiting.len());
                        match queues.push(submitter, number) {
                            Ok(()) => taken.push((submitter, number)),
                            Err(_) => assert!(waiting > 0 || queues.length == 16, "seed {seed}"),
                        }
                    }
                    1 => {
                        if let Some((submitter, item)) = queues.next() {
                            in_progress.push(submitter);
                            received.push((submitter, item));
                        }
                    }
                    _ if in_progress.is_empty() => {}
                    _ => {
                        queues.done(&in_progress.swap_remove(random.index(in_progress.len())));
                    }
                }
            }
            loop {
                for submitter in in_progress.drain(..) {
                    queues.done(&submitter);
                }
                let Some((submitter, item)) = queues.next() else { break };
                in_progress.push(submitter);
                received.push((submitter, item));
            }
            taken.sort_by_key(|(submitter, _)| *submitter);
            received.sort_by_key(|(submitter, _)| *submitter);
            assert_eq!(taken, received, "seed {seed}");
            assert!(queues.submitters.is_empty() && queues.length == 0, "seed {seed}");
        }
    }
}
