//! The link from the home to the nodes that run its tasks.

use crate::{
    messenger::{MessageKind, Messenger, NodeMessage},
    worker::{PROGRESS, PreparingJobs},
};
use futures::future::{pending, select_all};
use identity::{PublicKey, canonical};
use protocol::{
    Attempt, JobId, ProgressReply, ProgressRequest, ReplicaProgress, TaskIndex, ToWorker, limits,
    port::{Offence, StreamError, Streams, read_frame, write_frame},
};
use std::{io, sync::Arc, time::Duration};

/// How long a node may take to answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// When an unanswered probe is repeated, in milliseconds. The earlier ones stay open, because the
/// node may only be slow.
const REPEAT_AFTER_MS: [u64; 3] = [250, 1_000, 2_500];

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
            self.messenger.send(to, NodeMessage::Worker(Box::new(message)));
        }
        // Lets the senders run during a long series of messages.
        tokio::task::coop::consume_budget().await;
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
            let progress_of =
                |&(job, task, _): &Replica| match self.preparing_jobs.contains(job, task) {
                    true => ReplicaProgress::Preparing,
                    false => ReplicaProgress::AtWork,
                };
            return ProbeReply::Progress(replicas.iter().map(progress_of).collect());
        }
        let repeats = REPEAT_AFTER_MS.map(|after_ms| {
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(after_ms)).await;
                self.probe(node, replicas).await
            })
        });
        let exchange = async {
            tokio::select! {
                biased;
                reply = self.probe(node, replicas) => reply,
                (reply, ..) = select_all(repeats) => reply,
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

    async fn probe(&self, node: PublicKey, replicas: &[Replica]) -> io::Result<ProbeReply> {
        if self.messenger.drops(MessageKind::Probe) {
            return pending().await;
        }
        let mut stream = match self.streams.open(node, PROGRESS).await {
            Err(StreamError::Unsupported(..)) => return Ok(ProbeReply::Alive),
            opened => opened.map_err(io::Error::other)?,
        };
        let request = canonical::encode(&ProgressRequest { replicas: replicas.to_vec() });
        write_frame(&mut stream, &request).await?;
        let Some(reply) = read_frame(&mut stream, limits::PROGRESS_BYTES).await? else {
            return Ok(ProbeReply::NoReply);
        };
        if self.messenger.drops(MessageKind::ProbeReply) {
            return pending().await;
        }
        match canonical::decode(&reply, limits::PROGRESS_BYTES) {
            Ok(ProgressReply { replicas: all }) if all.len() == replicas.len() => {
                Ok(ProbeReply::Progress(all))
            }
            _ => {
                self.streams.penalise(node, Offence::Malformed);
                Ok(ProbeReply::NoReply)
            }
        }
    }
}
