//! The protocol in which nodes talk about private jobs. Every stream begins with one [`Request`].

use identity::{PublicKey, canonical};
use protocol::{
    JobId,
    port::{Protocol, Stream, StreamError, Streams, read_frame, write_frame},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(crate) const PRIVATE: Protocol = Protocol("/polity/private/1");
/// The maximum size of a request or a [`JobState`].
pub(crate) const MESSAGE_BYTES: usize = 128;
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Switches the stream to the block exchange, for this job's blocks.
    Blocks(JobId),
    /// A worker asks a node of the submitter for the [`JobState`].
    State(JobId),
    /// A node of the submitter says that the state has changed. The receiver looks it up, deletes
    /// what it does not need, and replies with the state that it found.
    Review(JobId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum JobState {
    Running,
    Finished,
    /// The node's cluster never had the job or has forgotten it, or the job is closed to the asker.
    Unknown,
}

impl Request {
    pub(crate) async fn send(
        self,
        streams: &dyn Streams,
        peer: PublicKey,
    ) -> Result<Stream, StreamError> {
        let mut stream = streams.open(peer, PRIVATE).await?;
        let sent = write_frame(&mut stream, &canonical::encode(&self)).await;
        sent.map(|()| stream).map_err(|_| StreamError::Unreachable(peer))
    }

    /// `None` if the peer gives no answer.
    pub(crate) async fn ask(self, streams: &dyn Streams, peer: PublicKey) -> Option<JobState> {
        let exchange = async {
            let mut stream = self.send(streams, peer).await?;
            let reply = read_frame(&mut stream, MESSAGE_BYTES).await?.unwrap_or_default();
            anyhow::Ok(canonical::decode::<JobState>(&reply, MESSAGE_BYTES)?)
        };
        let reply =
            tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|late| Err(late.into()));
        reply.inspect_err(|error| tracing::debug!(peer = %peer.short(), %error, "no answer about a private job")).ok()
    }
}
