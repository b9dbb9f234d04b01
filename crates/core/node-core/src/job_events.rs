//! Streams the events of each job to clients: first all earlier events, then each new one as it
//! happens.

mod history;

use futures::{StreamExt, stream::BoxStream};
use history::History;
use identity::{Digest, canonical};
use protocol::{JobEvent, JobId};
use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::sync::watch;

/// Ended jobs whose events stay in memory. The API reads the events of older jobs from their
/// receipts.
const MAX_ENDED: usize = 256;
/// The events of those jobs together, about 20 MB. The latest job stays whatever its size.
const MAX_ENDED_EVENTS: usize = 1_000_000;

/// The events of all jobs of this home.
#[derive(Default)]
pub struct JobEventBus {
    logs: Mutex<Logs>,
    /// Whether the events from before the start of this process are in place.
    restored: watch::Sender<bool>,
}

#[derive(Default)]
struct Logs {
    by_job: HashMap<JobId, Arc<Log>>,
    ended: VecDeque<JobId>,
}

impl Logs {
    fn forget_oldest(&mut self) {
        let ended = self.ended.iter().filter_map(|job| self.by_job.get(job));
        let mut events: usize = ended.map(|log| log.events().len()).sum();
        while self.ended.len() > MAX_ENDED || (events > MAX_ENDED_EVENTS && self.ended.len() > 1) {
            if let Some(log) = self.ended.pop_front().and_then(|job| self.by_job.remove(&job)) {
                events -= log.events().len();
            }
        }
    }
}

/// All events of a job. The stream ends after `Finished`, or with an error if this node missed the
/// rest.
pub type JobEventStream = BoxStream<'static, Result<JobEvent, Missed>>;

/// This machine was behind while the job ended. The receipt has the events that it missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missed;

struct Log {
    events: Mutex<History>,
    /// The number of events, and whether more can come.
    length: watch::Sender<(usize, LogState)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LogState {
    Open,
    Finished,
    Missed,
}

impl Log {
    fn new() -> Arc<Self> {
        Arc::new(Self { events: Mutex::default(), length: watch::channel((0, LogState::Open)).0 })
    }

    fn push(&self, event: JobEvent) {
        let finished = matches!(event, JobEvent::Finished { .. });
        let state = if finished { LogState::Finished } else { LogState::Open };
        let mut events = self.events();
        events.push(event);
        self.length.send_replace((events.len(), state));
    }

    fn events(&self) -> MutexGuard<'_, History> {
        self.events.lock().expect("no thread panics while it holds the events")
    }

    fn is_open(&self) -> bool {
        self.length.borrow().1 == LogState::Open
    }

    fn mark_missed(&self) {
        self.length.send_modify(|(_, state)| *state = LogState::Missed);
    }
}

impl JobEventBus {
    fn logs(&self) -> MutexGuard<'_, Logs> {
        self.logs.lock().expect("no thread panics while it holds the logs")
    }

    pub(crate) fn publish(&self, job: JobId, event: JobEvent) {
        let ended = matches!(event, JobEvent::Finished { .. });
        let mut logs = self.logs();
        logs.by_job.entry(job).or_insert_with(Log::new).push(event);
        if ended {
            logs.ended.push_back(job);
            logs.forget_oldest();
        }
    }

    /// Adds the events of a job from before the start of this process.
    pub(crate) fn restore(&self, job: JobId, events: Vec<JobEvent>) {
        if self.logs().by_job.contains_key(&job) {
            return;
        }
        events.into_iter().for_each(|event| self.publish(job, event));
    }

    /// Catches up after this node took the cluster's state from another member. `live` holds the
    /// jobs that still run in it; this adds their missing events. All other jobs have ended
    /// meanwhile. Their streams end with [`Missed`], and clients find the rest in the receipt.
    pub(crate) fn catch_up(&self, live: Vec<(JobId, Vec<JobEvent>)>) {
        let ids: HashSet<_> = live.iter().map(|(job, _)| *job).collect();
        let mut logs = self.logs();
        logs.by_job.retain(|job, log| {
            let missed = log.is_open() && !ids.contains(job);
            if missed {
                log.mark_missed();
            }
            !missed
        });
        drop(logs);
        for (job, events) in live {
            self.add_missing(job, events);
        }
    }

    fn add_missing(&self, job: JobId, events: Vec<JobEvent>) {
        let digest = |event: &JobEvent| Digest::plain(&canonical::encode(event));
        let known = {
            let mut logs = self.logs();
            let log = logs.by_job.entry(job).or_insert_with(Log::new);
            let known = log.events();
            known.iter().map(|event| digest(&event)).collect::<HashSet<_>>()
        };
        for event in events {
            if !known.contains(&digest(&event)) {
                self.publish(job, event);
            }
        }
    }

    /// Marks the events from before the start of this process as complete.
    pub(crate) fn set_restored(&self) {
        self.restored.send_replace(true);
    }

    /// Waits until the events from before the start of this process are complete.
    pub async fn restored(&self) {
        let mut restored = self.restored.subscribe();
        // This cannot fail, because `self` holds the sender.
        drop(restored.wait_for(|restored| *restored).await);
    }

    /// The events of a job that is running, even if the first one has not arrived here yet.
    pub fn follow(&self, job: &JobId) -> JobEventStream {
        let mut logs = self.logs();
        stream_of(logs.by_job.entry(*job).or_insert_with(Log::new).clone())
    }

    /// The events of a job; `None` if this node knows none.
    pub fn subscribe(&self, job: &JobId) -> Option<JobEventStream> {
        let logs = self.logs();
        logs.by_job.get(job).cloned().map(stream_of)
    }
}

fn stream_of(log: Arc<Log>) -> JobEventStream {
    let length = log.length.subscribe();
    let from = Some((log, length, 0));
    let next = move |from: Option<(Arc<Log>, watch::Receiver<_>, usize)>| async move {
        let (log, mut length, mut at) = from?;
        loop {
            let page = log.events().page_from(at);
            if !page.is_empty() {
                at += page.len();
                let page: Vec<Result<JobEvent, Missed>> = page.into_iter().map(Ok).collect();
                return Some((page, Some((log, length, at))));
            }
            let (count, state): (usize, LogState) = *length.borrow_and_update();
            if count > at {
                continue;
            }
            match state {
                LogState::Finished => return None,
                LogState::Missed => return Some((vec![Err(Missed)], None)),
                LogState::Open => length.changed().await.ok()?,
            }
        }
    };
    futures::stream::unfold(from, next).flat_map(futures::stream::iter).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::TaskIndex;

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::Raw, &[n]))
    }

    fn finished() -> JobEvent {
        JobEvent::Finished { settled: 1, unsettled: 0, receipt: Cid::of(Codec::Raw, b"r") }
    }

    #[tokio::test]
    async fn a_late_subscriber_gets_all_events_and_then_the_end() {
        let bus = JobEventBus::default();
        let first = JobEvent::Final { tasks: vec![TaskIndex(0)], height: protocol::Height(3) };
        bus.publish(job(1), first.clone());
        let mut early = bus.subscribe(&job(1)).expect("known");
        assert_eq!(early.next().await, Some(Ok(first.clone())));
        bus.publish(job(1), finished());
        assert_eq!(early.next().await, Some(Ok(finished())));
        assert_eq!(early.next().await, None);
        let all: Vec<_> = bus.subscribe(&job(1)).expect("known").collect().await;
        assert_eq!(all, [Ok(first), Ok(finished())]);
        assert!(bus.subscribe(&job(2)).is_none());
    }

    #[tokio::test]
    async fn a_subscriber_before_the_first_event_gets_it_too() {
        let bus = JobEventBus::default();
        let mut early = bus.follow(&job(1));
        bus.publish(job(1), finished());
        assert_eq!(early.next().await, Some(Ok(finished())));
        assert_eq!(early.next().await, None);
    }

    #[tokio::test]
    async fn missed_events_are_added_for_running_jobs_and_reported_for_ended_ones() {
        let bus = JobEventBus::default();
        let first = JobEvent::Disputed { task: TaskIndex(0) };
        let second = JobEvent::Final { tasks: vec![TaskIndex(0)], height: protocol::Height(3) };
        bus.publish(job(1), first.clone());
        bus.publish(job(2), first.clone());
        bus.publish(job(3), finished());
        let streams = [1, 2, 3].map(|n| bus.subscribe(&job(n)).expect("known"));
        let whole = vec![first.clone(), second.clone()];
        bus.catch_up(vec![(job(1), whole.clone()), (job(4), whole.clone())]);
        bus.publish(job(1), finished());
        bus.publish(job(4), finished());

        let [goes_on, ended, had_ended] = streams;
        let events: Vec<_> = goes_on.collect().await;
        assert_eq!(events, [Ok(first.clone()), Ok(second), Ok(finished())]);
        let events: Vec<_> = ended.collect().await;
        assert_eq!(events, [Ok(first), Err(Missed)]);
        let events: Vec<_> = had_ended.collect().await;
        assert_eq!(events, [Ok(finished())]);
        // Job 4 was unknown here, so its stream has all events.
        let events: Vec<_> = bus.subscribe(&job(4)).expect("known").collect().await;
        assert_eq!(events, [Ok(whole[0].clone()), Ok(whole[1].clone()), Ok(finished())]);
        // From here on the receipt has the events of job 2.
        assert!(bus.subscribe(&job(2)).is_none());
        assert!(bus.subscribe(&job(3)).is_some());
    }

    #[tokio::test]
    async fn the_oldest_ended_jobs_are_forgotten_first() {
        let bus = JobEventBus::default();
        let n = |i: usize| JobId(Cid::of(Codec::Raw, &i.to_be_bytes()));
        (0..MAX_ENDED + 5).for_each(|i| bus.publish(n(i), finished()));
        assert!(bus.subscribe(&n(4)).is_none());
        assert!(bus.subscribe(&n(5)).is_some());
    }
}
