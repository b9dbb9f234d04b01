//! A job and the clients that wait for it. It outlives them briefly, so that a retry can join it.

use super::error::HttpError;
use identity::Digest;
use model_format::{Answer, Delta};
use protocol::{JobId, Verification};
use std::{cell::Cell, rc::Rc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

/// How long a job outlives its last client.
const GRACE: Duration = Duration::from_secs(30);

pub(super) struct SharedJob {
    /// Covers everything that the answer depends on, except a random seed.
    request: Digest,
    is_random: bool,
    ordered: Ordered,
    pub(super) size_bytes: usize,
    pub(super) progress: watch::Sender<JobProgress>,
    joined: Notify,
    is_delivered: Cell<bool>,
}

#[derive(Default)]
pub(super) struct JobProgress {
    pub(super) is_submitted: bool,
    /// What a node of this owner has generated so far.
    pub(super) deltas: Vec<Delta>,
    /// The answers of a final job whose receipt was verified.
    pub(super) result: Option<Result<Vec<Answer>, HttpError>>,
}

/// Known before the job is submitted, so that a queued request can get its headers.
#[derive(Clone)]
pub(super) struct Ordered {
    pub(super) job: JobId,
    /// With its version.
    pub(super) model: String,
    pub(super) verification: Verification,
    /// Seconds since 1970.
    pub(super) created: u64,
}

/// Keeps a job running.
pub(super) struct Waiter {
    job: Rc<SharedJob>,
    pub(super) progress: watch::Receiver<JobProgress>,
}

impl SharedJob {
    pub(super) fn new(
        request: Digest,
        is_random: bool,
        size_bytes: usize,
        ordered: Ordered,
    ) -> Rc<Self> {
        Rc::new(Self {
            request,
            is_random,
            ordered,
            size_bytes,
            progress: watch::Sender::new(JobProgress::default()),
            joined: Notify::new(),
            is_delivered: Cell::new(false),
        })
    }

    /// Clients that ask for a random answer at the same time each get their own.
    pub(super) fn answers(&self, request: &Digest) -> bool {
        let is_taken = self.is_random && !self.progress.is_closed();
        self.request == *request && !is_taken && !self.is_delivered.get()
    }

    pub(super) fn join(self: &Rc<Self>) -> Waiter {
        self.joined.notify_waiters();
        Waiter { job: self.clone(), progress: self.progress.subscribe() }
    }

    /// The id of the job, from its submission to its end.
    pub(super) fn running(&self) -> Option<JobId> {
        let progress = self.progress.borrow();
        (progress.is_submitted && progress.result.is_none()).then_some(self.ordered.job)
    }

    /// Resolves when no client waits, and none is expected back.
    pub(super) async fn abandoned(&self) {
        loop {
            self.progress.closed().await;
            if self.is_delivered.get() || timeout(GRACE, self.joined.notified()).await.is_err() {
                return;
            }
        }
    }
}

impl Waiter {
    pub(super) fn ordered(&self) -> Ordered {
        self.job.ordered.clone()
    }

    /// From now on the same request is a new question.
    pub(super) fn mark_delivered(&self) {
        self.job.is_delivered.set(true);
    }

    pub(super) async fn until(&mut self, is_ready: impl FnMut(&JobProgress) -> bool) {
        self.progress.wait_for(is_ready).await.expect("the waiter keeps the sender alive");
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::server) fn queued_job(request: Digest, is_random: bool) -> Rc<SharedJob> {
        let job = "bafyreiehgbq7vsh5wwj2kidto3eje2hvzkj7aq5paycjcz2hm5cmrjwhku".parse().unwrap();
        let verification = Verification::SINGLE;
        let ordered = Ordered { job, model: "m".into(), verification, created: 0 };
        SharedJob::new(request, is_random, 0, ordered)
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_ends_thirty_seconds_after_its_last_client_left() {
        let job = queued_job(Digest::default(), true);
        let mut abandoned = std::pin::pin!(job.abandoned());
        for _retry in 0..3 {
            let waiter = job.join();
            assert!(timeout(GRACE * 9, &mut abandoned).await.is_err());
            drop(waiter);
            assert!(timeout(Duration::from_secs(29), &mut abandoned).await.is_err());
        }
        assert!(timeout(Duration::from_secs(2), &mut abandoned).await.is_ok());
    }

    #[test]
    fn only_a_retry_joins_a_random_answer() {
        let request = Digest::plain(b"request");
        for is_random in [false, true] {
            let job = queued_job(request, is_random);
            let waiter = job.join();
            assert_eq!(job.answers(&request), !is_random);
            drop(waiter);
            assert!(job.answers(&request) && !job.answers(&Digest::default()));
            job.join().mark_delivered();
            assert!(!job.answers(&request));
        }
    }
}
