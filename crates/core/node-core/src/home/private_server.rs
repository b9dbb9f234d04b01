//! Answers peers that ask about private jobs. No other code lets a peer read their stores.

use super::{Home, HomeError};
use crate::private::{
    PrivateStore,
    wire::{JobState, MESSAGE_BYTES, PRIVATE, Request, TIMEOUT},
};
use concurrency::StreamLimits;
use identity::{PublicKey, canonical};
use protocol::{
    Job, JobId,
    port::{Incoming, Offence, read_frame, write_frame},
};
use storage::exchange::Serve;
use tokio::time::timeout;
use work::Work;

/// Each job has streams of its own.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 2_048, strangers: 0, per_peer: 256 };

impl Home {
    pub(super) async fn serve_private(self) -> Result<(), HomeError> {
        let chain = self.chain.clone();
        let streams = self.streams.clone();
        let answer = move |next| {
            let home = self.clone();
            async move { home.answer_private(next).await }
        };
        chain.serve_peers(streams, PRIVATE, STREAM_LIMITS, answer)?.await
    }

    async fn answer_private(&self, Incoming { peer, mut stream }: Incoming) -> anyhow::Result<()> {
        let Some(frame) = timeout(TIMEOUT, read_frame(&mut stream, MESSAGE_BYTES)).await?? else {
            return Ok(());
        };
        let request = canonical::decode::<Request>(&frame, MESSAGE_BYTES);
        let state =
            match request.inspect_err(|_| self.streams.penalise(peer, Offence::Malformed))? {
                Request::Blocks(job) => {
                    let Some(store) = self.private.get(&job) else { return Ok(()) };
                    if !self.needs_blocks(&store, peer).await? {
                        return Ok(());
                    }
                    return Ok(store.serve(Incoming { peer, stream }).await?);
                }
                Request::State(job) => self.private_state(job, peer).await?,
                Request::Review(job) => match self.private.get(&job) {
                    Some(store) if store.is_of_submitter(&peer) => {
                        self.review_private(job, false).await?
                    }
                    _ => JobState::Unknown,
                },
            };
        Ok(timeout(TIMEOUT, write_frame(&mut stream, &canonical::encode(&state))).await??)
    }

    /// A node of a named owner needs a task, which it gets only if it meets the job's requirements.
    async fn needs_blocks(
        &self,
        store: &PrivateStore,
        peer: PublicKey,
    ) -> Result<bool, cluster::Error> {
        if !store.may_serve(peer, &store.order.payload.table) {
            return Ok(false);
        }
        if store.is_of_submitter(&peer) {
            return Ok(!store.is_own() || !self.cluster.has_removed(&peer).await?);
        }
        let has_task = |work: &Work| {
            work.job(&store.job).is_some_and(|record| {
                record
                    .started_tasks()
                    .rev()
                    .flat_map(|task| record.replicas(task))
                    .any(|(_, node, _)| node == peer)
            })
        };
        Ok(self.cluster.read_local(has_task).0 || self.cluster.read(has_task).await?)
    }

    /// What this node's cluster knows about a private job, as far as `asker` may know it.
    pub(super) async fn private_state(
        &self,
        job: JobId,
        asker: PublicKey,
    ) -> Result<JobState, cluster::Error> {
        let roster = self.chain.ledger().roster().clone();
        let is_open =
            |order: &_| asker == self.key.public() || Job::is_open_to(order, &roster, &asker);
        let state = |work: &Work| match work.private_order(&job) {
            Some(order) if is_open(order) => {
                work.job(&job).map_or(JobState::Finished, |_| JobState::Running)
            }
            _ => JobState::Unknown,
        };
        self.cluster.read(state).await
    }
}
