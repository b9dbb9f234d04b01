//! Access to the writing thread for the other threads of a store.

use super::{Job, Reply};
use protocol::port::BlobError;
use tokio::sync::{mpsc, oneshot};

pub(in crate::store) struct WriterClient(pub(in crate::store) mpsc::Sender<Job>);

impl WriterClient {
    /// Waits for the answer.
    pub(in crate::store) fn ask<T>(
        &self,
        job: impl FnOnce(Reply<T>) -> Job,
    ) -> Result<T, BlobError> {
        let (reply, answer) = oneshot::channel();
        let thread_died = || BlobError::Io("the writing thread of the store died".into());
        self.0.blocking_send(job(reply)).map_err(|_| thread_died())?;
        answer.blocking_recv().unwrap_or_else(|_| Err(thread_died()))
    }

    /// Sends a job that has no answer.
    pub(in crate::store) fn send(&self, job: Job) {
        if self.0.blocking_send(job).is_err() {
            tracing::warn!("the writing thread of the store died");
        }
    }
}
