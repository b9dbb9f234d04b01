//! The events of the jobs that a simulated home still knows, for clients that follow them.

use super::stopped;
use api::JobEvents;
use futures::{StreamExt, stream};
use protocol::{JobEvent, JobId};
use std::collections::BTreeMap;
use tokio::sync::watch;

#[derive(Default)]
pub(super) struct JobLogs(BTreeMap<JobId, watch::Sender<Vec<JobEvent>>>);

impl JobLogs {
    pub(super) fn push(&mut self, job: JobId, event: JobEvent) {
        self.0.entry(job).or_default().send_modify(|events| events.push(event));
    }

    /// Forgets all other jobs. A client that follows one of them still gets all its events.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&JobId) -> bool) {
        self.0.retain(|job, _| is_kept(job));
    }

    /// The past events of a job, followed by new ones.
    pub(super) fn follow(&self, job: &JobId) -> Option<JobEvents> {
        let next = |position: Option<(watch::Receiver<Vec<JobEvent>>, usize)>| async move {
            let (mut log, at) = position?;
            let event = log.wait_for(|events| events.len() > at).await;
            let event = event.map(|events| events[at].clone()).map_err(|_| stopped());
            let is_last = matches!(event, Ok(JobEvent::Finished { .. }) | Err(_));
            Some((event, (!is_last).then_some((log, at + 1))))
        };
        Some(stream::unfold(Some((self.0.get(job)?.subscribe(), 0)), next).boxed())
    }
}
