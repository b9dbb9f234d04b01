//! Gives clients the events of jobs on every member of the cluster: first those from before the
//! start of this process, then new ones from the replicated log, each exactly once.

use super::{Home, HomeError, chain_watcher::events_of_live_jobs};
use crate::job_events::JobEventBus;
use protocol::{JobEvent, JobId};
use std::collections::VecDeque;

/// Merges past events with new events from the log.
pub(super) struct EventReplay {
    /// New events with their index in the log, held back until the past events are in place; then
    /// `None`.
    pending: Option<VecDeque<(u64, JobId, JobEvent)>>,
    /// All events up to this index of the log are in place, or in a receipt.
    restored_until: u64,
}

/// The events of all live jobs up to an index of the log.
pub(super) struct PastEvents {
    index: u64,
    jobs: Vec<(JobId, Vec<JobEvent>)>,
}

impl EventReplay {
    pub(super) fn new() -> Self {
        Self { pending: Some(VecDeque::new()), restored_until: 0 }
    }

    /// Publishes an event from the log. The past events come from a state that may be ahead of the
    /// log entries that arrive here, so events up to that state are dropped. If their job is still
    /// running, the past events include them. If it has ended, clients read all events from the
    /// receipt, and would otherwise take the late ones for all.
    pub(super) fn publish(&mut self, bus: &JobEventBus, index: u64, job: JobId, event: JobEvent) {
        match &mut self.pending {
            Some(pending) => pending.push_back((index, job, event)),
            None if index > self.restored_until => bus.publish(job, event),
            None => {}
        }
    }

    /// Puts the past events in place, and publishes the events that arrived meanwhile.
    pub(super) fn restore(&mut self, bus: &JobEventBus, past: PastEvents) {
        for (job, events) in past.jobs {
            bus.restore(job, events);
        }
        self.restored_until = past.index;
        for (index, job, event) in self.pending.take().into_iter().flatten() {
            self.publish(bus, index, job, event);
        }
        bus.set_restored();
    }

    /// Continues after this node took a newer state from another member: the events of the skipped
    /// entries come from that state.
    pub(super) fn skip_to_snapshot(&mut self, home: &Home) {
        if self.pending.is_some() {
            return;
        }
        let (live, state) = home.cluster.read_local(events_of_live_jobs);
        home.job_events.catch_up(live);
        self.restored_until = state.applied;
    }
}

impl Home {
    /// Reads the events of live jobs from before the start of this process. Waits for a leader,
    /// because only then the state is certain.
    pub(super) async fn read_past_events(self) -> Result<PastEvents, HomeError> {
        loop {
            self.cluster.attached().await;
            let read = self.cluster.read_at(|index, work| (index, events_of_live_jobs(work))).await;
            match read {
                Ok((index, jobs)) => return Ok(PastEvents { index, jobs }),
                Err(error) if error.is_transient() => {
                    tracing::info!(%error, "waiting until one of your machines leads");
                    self.clock.pause(super::LEADER_RETRY_MS).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;
    use objects::{Cid, Codec};
    use protocol::{Height, TaskIndex};

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::Raw, &[n]))
    }

    fn final_event(task: u32) -> JobEvent {
        JobEvent::Final { tasks: vec![TaskIndex(task)], height: Height(3) }
    }

    fn finished() -> JobEvent {
        JobEvent::Finished { settled: 2, unsettled: 0, receipt: Cid::of(Codec::Raw, b"r") }
    }

    #[tokio::test]
    async fn late_events_of_an_ended_job_are_left_to_its_receipt() {
        let (bus, mut events) = (JobEventBus::default(), EventReplay::new());
        events.publish(&bus, 7, job(1), final_event(0));
        // Job 1 ended at entry 9, and job 2 is still running.
        let jobs = vec![(job(2), vec![final_event(0)])];
        events.restore(&bus, PastEvents { index: 9, jobs });
        events.publish(&bus, 8, job(1), final_event(1));
        events.publish(&bus, 8, job(2), final_event(0));
        events.publish(&bus, 9, job(1), finished());
        events.publish(&bus, 10, job(2), finished());

        assert!(bus.subscribe(&job(1)).is_none(), "its receipt has the events");
        let published: Vec<_> = bus.subscribe(&job(2)).expect("known").collect().await;
        assert_eq!(published, [Ok(final_event(0)), Ok(finished())]);
    }
}
