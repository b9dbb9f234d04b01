//! Answers homes that ask for the progress of the replicas that they assigned to this worker.

use super::{Worker, acts_for};
use concurrency::StreamLimits;
use identity::{PublicKey, canonical};
use protocol::{
    ProgressReply, ProgressRequest, ReplicaProgress, limits,
    port::{Incoming, Offence, Protocol, StreamError, read_frame, write_frame},
};
use std::{io, sync::Arc, time::Duration};

/// Protocol of progress requests.
pub(crate) const PROGRESS: Protocol = Protocol("/polity/progress/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 128, strangers: 8, per_peer: 8 };
/// How long one request may take, until the home has read the reply.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

impl Worker {
    /// Answers progress requests until the network closes.
    pub(super) async fn serve_progress(self: Arc<Self>) -> Result<(), StreamError> {
        let chain = self.parts.chain.clone();
        let streams = self.parts.streams.clone();
        let answer = move |next| {
            let worker = self.clone();
            async move {
                let answering = tokio::time::timeout(REQUEST_TIMEOUT, worker.answer_request(next));
                answering.await?.map_err(anyhow::Error::from)
            }
        };
        chain.serve_peers(streams, PROGRESS, STREAM_LIMITS, answer)?.await
    }

    async fn answer_request(&self, Incoming { peer, mut stream }: Incoming) -> io::Result<()> {
        self.parts.messenger.retry_now(peer);
        let offence = match read_frame(&mut stream, limits::PROGRESS_BYTES).await {
            Ok(None) => return Ok(()),
            Ok(Some(request)) => match canonical::decode(&request, limits::PROGRESS_BYTES) {
                Ok(ProgressRequest { replicas }) if replicas.len() <= limits::PROGRESS_REPLICAS => {
                    let reply = self.progress(&peer, &replicas);
                    return write_frame(&mut stream, &canonical::encode(&reply)).await;
                }
                _ => Offence::Malformed,
            },
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Offence::Oversized,
            Err(error) => return Err(error),
        };
        self.parts.streams.penalise(peer, offence);
        Ok(())
    }

    /// The progress of some replicas, as far as `peer` acts for their home.
    fn progress(&self, peer: &PublicKey, replicas: &[super::ReplicaId]) -> ProgressReply {
        let roster = self.roster();
        let own_replicas = self.lock();
        let preparing_jobs = self.parts.executor.preparing_jobs();
        let progress_of = |id: &super::ReplicaId| {
            let known = own_replicas.progress(peer, |home| acts_for(&roster, peer, home), id);
            match known {
                ReplicaProgress::AtWork if preparing_jobs.contains(id.0, id.1) => {
                    ReplicaProgress::Preparing
                }
                known => known,
            }
        };
        ProgressReply { replicas: replicas.iter().map(progress_of).collect() }
    }
}
