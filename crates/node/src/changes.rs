//! Gathers changes into the events of `GET /v1/events`, at a pace that a view can follow.

use api::{ChangeEvents, Changes, Topic};
use futures::{FutureExt, StreamExt, stream};
use protocol::port::Events;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// Further changes wait for the next event.
const MAX_CHANGES_PER_EVENT: usize = 4_096;

/// A topic for every change of a value.
pub(crate) fn of_watch<T: Send + Sync + 'static>(
    mut watched: watch::Receiver<T>,
    topic: Topic,
) -> Events<Topic> {
    watched.mark_unchanged();
    let next = move |mut watched: watch::Receiver<T>| async move {
        watched.changed().await.ok().map(|()| (topic, watched))
    };
    stream::unfold(watched, next).boxed()
}

/// The events for these sources of changes. They end when all sources have ended.
pub(crate) fn paced(sources: Vec<Events<Topic>>) -> ChangeEvents {
    let next = |mut changes: Events<Topic>| async move {
        sleep(Duration::from_millis(Changes::PAUSE_MS)).await;
        let silence = Duration::from_millis(Changes::SILENCE_MS - Changes::PAUSE_MS);
        let first = match timeout(silence, changes.next()).await {
            Ok(first) => Some(first?),
            Err(_) => None,
        };
        let waiting = std::iter::from_fn(|| changes.next().now_or_never().flatten());
        let changed = first.into_iter().chain(waiting.take(MAX_CHANGES_PER_EVENT)).collect();
        Some((Changes { changed }, changes))
    };
    let later = stream::unfold(stream::select_all(sources).fuse().boxed(), next);
    stream::iter([Changes { changed: Topic::ALL.into() }]).chain(later).map(Ok).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn changes_are_gathered_and_silence_is_reported() {
        let (ledger, heads) = watch::channel(0);
        let (work, entries) = watch::channel(0);
        let sources = vec![of_watch(heads, Topic::Ledger), of_watch(entries, Topic::Work)];
        let mut events = paced(sources).map(|event| Vec::from_iter(event.unwrap().changed));
        assert_eq!(events.next().await.unwrap(), Topic::ALL);
        for entry in 1..100 {
            work.send_replace(entry);
        }
        ledger.send_replace(1);
        assert_eq!(events.next().await.unwrap(), [Topic::Ledger, Topic::Work]);
        assert_eq!(events.next().await.unwrap(), []);
        drop((ledger, work));
        assert_eq!(events.next().await, None);
    }
}
