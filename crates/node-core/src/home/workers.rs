//! The link from the home to the nodes that run its tasks.

use crate::{
    messenger::{Messenger, NodeMessage},
    worker::{PROGRESS, PreparingJobs},
};
use identity::{PublicKey, canonical};
use protocol::{
    Attempt, JobId, ProgressReply, ProgressRequest, ReplicaProgress, TaskIndex, ToWorker, limits,
    port::{Offence, StreamError, Streams, read_frame, write_frame},
};
use std::{io, sync::Arc, time::Duration};

/// How long a node may take to answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Replica = (JobId, TaskIndex, Attempt);

/// Decides what the home sends to workers. The default is honest; `misbehave` has implementations
/// that lie.
pub trait HomeFaultInjection: Send + Sync + 'static {
    /// The message that the worker gets, given the honest one; `None` sends nothing.
    fn message_to_send(&self, _to: &PublicKey, honest: ToWorker) -> Option<ToWorker> {
        Some(honest)
    }
}

/// Sends every message as `work` decided.
pub struct HonestHome;

impl HomeFaultInjection for HonestHome {}

/// The reply of a node to a progress request.
pub(super) enum ProbeReply {
    /// The progress of each replica.
    Progress(Vec<ReplicaProgress>),
    /// The node answers, but does not know this protocol: it runs an earlier version.
    Alive,
    NoReply,
}

/// Sends messages to workers, and asks them for their progress. Cheap to clone.
#[derive(Clone)]
pub struct Workers {
    pub streams: Arc<dyn Streams>,
    pub messenger: Messenger,
    pub fault_injection: Arc<dyn HomeFaultInjection>,
    /// What the executors of this process prepare.
    pub preparing_jobs: PreparingJobs,
}

impl Workers {
    pub(super) async fn send(&self, to: PublicKey, message: ToWorker) {
        if let Some(message) = self.fault_injection.message_to_send(&to, message) {
            self.messenger.send(to, NodeMessage::Worker(Box::new(message))).await;
        }
    }

    /// Whether a node answers within [`REPLY_TIMEOUT`].
    pub(super) async fn responds(&self, node: PublicKey) -> bool {
        !matches!(self.request_progress(node, &[]).await, ProbeReply::NoReply)
    }

    pub(super) async fn request_progress(
        &self,
        node: PublicKey,
        replicas: &[Replica],
    ) -> ProbeReply {
        if self.messenger.is_local(&node) {
            let progress_of = |(job, ..): &Replica| match self.preparing_jobs.contains(job) {
                true => ReplicaProgress::Preparing,
                false => ReplicaProgress::AtWork,
            };
            return ProbeReply::Progress(replicas.iter().map(progress_of).collect());
        }
        let exchange = async {
            let mut stream = match self.streams.open(node, PROGRESS).await {
                Err(StreamError::Unsupported(..)) => return Ok::<_, io::Error>(ProbeReply::Alive),
                opened => opened.map_err(io::Error::other)?,
            };
            let request = canonical::encode(&ProgressRequest { replicas: replicas.to_vec() });
            write_frame(&mut stream, &request).await?;
            let Some(reply) = read_frame(&mut stream, limits::PROGRESS_BYTES).await? else {
                return Ok(ProbeReply::NoReply);
            };
            match canonical::decode(&reply, limits::PROGRESS_BYTES) {
                Ok(ProgressReply { replicas: all }) if all.len() == replicas.len() => {
                    Ok(ProbeReply::Progress(all))
                }
                _ => {
                    self.streams.penalise(node, Offence::Malformed);
                    Ok(ProbeReply::NoReply)
                }
            }
        };
        match tokio::time::timeout(REPLY_TIMEOUT, exchange).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(error)) => {
                tracing::debug!(node = %node.short(), %error, "a node does not answer");
                ProbeReply::NoReply
            }
            Err(_) => ProbeReply::NoReply,
        }
    }
}
