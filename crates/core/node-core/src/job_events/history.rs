//! The events of one job, in pages. Full pages are compressed, because each task has five or more
//! events that repeat the same keys and ids.

use identity::{PublicKey, canonical};
use protocol::{Attempt, End, JobEvent, Outcome, TaskIndex, draw::SkipReason};
use serde::{Deserialize, Serialize};

const PAGE_EVENTS: usize = 2_048;
const COMPRESSION_LEVEL: i32 = 1;

#[derive(Default)]
pub(super) struct History {
    pages: Vec<Page>,
    recent: Vec<JobEvent>,
}

struct Page {
    /// A list of [`PagedEvent`].
    compressed: Box<[u8]>,
    others: Vec<JobEvent>,
}

/// The frequent events. [`JobEvent`] has an internal tag, with which serde reads keys only as text.
#[derive(Serialize, Deserialize)]
enum PagedEvent {
    Started(TaskIndex, Attempt, PublicKey),
    Skipped(TaskIndex, PublicKey, SkipReason),
    Outcome(TaskIndex, PublicKey, End),
    Agreed(Outcome, Vec<PublicKey>),
    /// An index into [`Page::others`].
    Other(usize),
}

impl History {
    pub(super) fn len(&self) -> usize {
        self.pages.len() * PAGE_EVENTS + self.recent.len()
    }

    pub(super) fn push(&mut self, event: JobEvent) {
        if self.recent.len() == PAGE_EVENTS {
            self.pages.push(Page::of(std::mem::take(&mut self.recent)));
        }
        self.recent.push(event);
    }

    /// The events from this position to the end of its page.
    pub(super) fn page_from(&self, position: usize) -> Vec<JobEvent> {
        match self.pages.get(position / PAGE_EVENTS) {
            Some(page) => page.events().skip(position % PAGE_EVENTS).collect(),
            None => self.recent[position - self.pages.len() * PAGE_EVENTS..].to_vec(),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = JobEvent> {
        self.pages.iter().flat_map(Page::events).chain(self.recent.iter().cloned())
    }
}

impl Page {
    fn of(events: Vec<JobEvent>) -> Self {
        let mut others = Vec::new();
        let paged = events.into_iter().map(|event| match event {
            JobEvent::Started { task, attempt, node } => PagedEvent::Started(task, attempt, node),
            JobEvent::Skipped { task, node, reason } => PagedEvent::Skipped(task, node, reason),
            JobEvent::Outcome { task, node, end } => PagedEvent::Outcome(task, node, end),
            JobEvent::Agreed { outcome, executors } => PagedEvent::Agreed(outcome, executors),
            other => {
                others.push(other);
                PagedEvent::Other(others.len() - 1)
            }
        });
        let bytes = canonical::encode(&paged.collect::<Vec<_>>());
        let compressed =
            zstd::bulk::compress(&bytes, COMPRESSION_LEVEL).expect("zstd supports this level");
        Self { compressed: compressed.as_slice().into(), others }
    }

    fn events(&self) -> impl Iterator<Item = JobEvent> {
        let bytes = zstd::decode_all(&*self.compressed).expect("this process compressed the page");
        let paged: Vec<PagedEvent> =
            canonical::parse(&bytes, bytes.len()).expect("this process encoded the page");
        paged.into_iter().map(move |event| match event {
            PagedEvent::Started(task, attempt, node) => JobEvent::Started { task, attempt, node },
            PagedEvent::Skipped(task, node, reason) => JobEvent::Skipped { task, node, reason },
            PagedEvent::Outcome(task, node, end) => JobEvent::Outcome { task, node, end },
            PagedEvent::Agreed(outcome, executors) => JobEvent::Agreed { outcome, executors },
            PagedEvent::Other(index) => self.others[index].clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::Digest;
    use objects::{Cid, Codec};
    use protocol::JobId;

    fn events_of(number: u32) -> Vec<JobEvent> {
        let task = TaskIndex(number);
        let node = PublicKey(Digest::plain(b"node").0);
        let outcome = Outcome {
            job: JobId(Cid::of(Codec::Raw, b"job")),
            task,
            end: End::Exit(0),
            fuel: number.into(),
            fingerprint: Digest::plain(b"engine"),
            outputs: Vec::new(),
            stdout: Cid::of(Codec::Raw, &number.to_be_bytes()),
            stderr: Cid::of(Codec::Raw, b""),
            logs: None,
        };
        vec![
            JobEvent::Skipped { task, node, reason: SkipReason::Unfit },
            JobEvent::Started { task, attempt: Attempt(1), node },
            JobEvent::Outcome { task, node, end: End::OutOfFuel },
            JobEvent::Disputed { task },
            JobEvent::Agreed { outcome, executors: vec![node; 3] },
        ]
    }

    #[test]
    fn full_pages_are_small_and_give_the_same_events_from_any_position() {
        let events: Vec<_> = (0..1_000).flat_map(events_of).collect();
        let mut history = History::default();
        events.iter().for_each(|event| history.push(event.clone()));
        assert!(history.iter().eq(events.iter().cloned()));
        for (position, end) in
            [(0, 2_048), (2_047, 2_048), (2_048, 4_096), (4_096, 5_000), (5_000, 5_000)]
        {
            assert!(history.page_from(position) == events[position..end], "from {position}");
        }
        let task_bytes = history.pages[0].compressed.len() * 5 / PAGE_EVENTS;
        assert!(task_bytes < 100, "{task_bytes} bytes for each task");
    }
}
