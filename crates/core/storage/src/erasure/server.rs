//! Serves `/polity/keep/1`, the protocol with which nodes store shards for each other.

use super::{
    LendingQuota, ShardManager,
    shard_manager::Inner,
    store_shards::StoreRequest,
    wire::{PROTOCOL, receive, send},
};
use crate::{
    exchange::Serve,
    stream_server::{Server, StreamServer},
};
use identity::{Digest, PublicKey};
use objects::Cid;
use protocol::{
    durability::{KeepReply, KeepRequest, NotKept, answer_to},
    limits,
    port::{Offence, Stream, StreamError},
};
use std::{io, sync::Arc};

/// Bytes that are read at a time to prove that shards are here. One larger blob is allowed.
const AT_ONCE_BYTES: usize = 8 << 20;

impl ShardManager {
    /// Stores shards for other nodes as far as `lending` allows, and proves to the nodes that
    /// `gate` admits that the shards are here. Must be called on a tokio runtime.
    ///
    /// # Errors
    /// [`StreamError::Taken`] if the protocol is served already, [`StreamError::Closed`].
    pub fn serve(
        &self,
        lending: Arc<dyn LendingQuota>,
        gate: Arc<dyn Serve>,
    ) -> Result<Server, StreamError> {
        let inner = self.inner.clone();
        let config = &inner.parts.config;
        let stream_server = StreamServer::open(
            &inner.parts.streams,
            &[PROTOCOL],
            config.streams,
            config.streams_per_peer,
        )?;
        Ok(stream_server.serve(move |peer, stream| {
            let (inner, lending, gate) = (inner.clone(), lending.clone(), gate.clone());
            RequestHandler { inner, lending, gate, peer }.answer_all(stream)
        }))
    }
}

/// Answers the requests of a peer on one stream.
struct RequestHandler {
    inner: Arc<Inner>,
    /// Decides for which nodes shards are stored.
    lending: Arc<dyn LendingQuota>,
    /// Decides which nodes may ask for proof of a shard.
    gate: Arc<dyn Serve>,
    peer: PublicKey,
}

impl RequestHandler {
    async fn answer_all(self, mut stream: Stream) -> io::Result<()> {
        let parts = &self.inner.parts;
        let (clock, limit_ms) = (&*parts.steady, parts.config.request_ms);
        while let Some(request) =
            receive(clock, &*parts.streams, self.peer, limit_ms, &mut stream).await?
        {
            let reply = self.answer(request, &mut stream).await?;
            send(clock, limit_ms, &mut stream, &reply).await?;
        }
        Ok(())
    }

    async fn answer(&self, request: KeepRequest, stream: &mut Stream) -> io::Result<KeepReply> {
        let inner = &*self.inner;
        Ok(match request {
            KeepRequest::Keep { placement, from, pace } => {
                if from.len() > limits::KEEP_SOURCES {
                    return Err(self.malformed());
                }
                let (node, lending) = (self.peer, Some(&*self.lending));
                let request = StoreRequest { node, lending, from, pace, stream: Some(stream) };
                match inner.store_shards(placement, request).await {
                    Ok(bytes) => KeepReply::Kept { bytes },
                    Err(why) => self.refused(why),
                }
            }
            KeepRequest::Note { placement } => match inner.accept_placement(placement).await {
                Ok(()) => KeepReply::Noted,
                Err(why) => self.refused(why),
            },
            KeepRequest::Show { challenge, cids } => {
                if cids.len() > limits::SHOWN {
                    return Err(self.malformed());
                }
                KeepReply::Shown { answers: self.show(challenge, &cids).await }
            }
            KeepRequest::Find { object } => {
                KeepReply::Found { objects: inner.registry.find(&object, limits::FOUND) }
            }
        })
    }

    fn refused(&self, why: NotKept) -> KeepReply {
        if matches!(why, NotKept::Wrong(_)) {
            self.inner.parts.streams.penalise(self.peer, Offence::BadContent);
        }
        tracing::debug!(peer = %self.peer.short(), %why, "refused to keep shards");
        KeepReply::Refused(why)
    }

    fn malformed(&self) -> io::Error {
        self.inner.parts.streams.penalise(self.peer, Offence::Malformed);
        io::Error::new(io::ErrorKind::InvalidData, "too many items in one request")
    }

    async fn show(&self, challenge: Digest, cids: &[Cid]) -> Vec<Option<Digest>> {
        let may = |cid: &Cid| self.gate.may_serve(self.peer, cid);
        let mut answers = vec![None; cids.len()];
        let open: Vec<usize> = (0..cids.len()).filter(|at| may(&cids[*at])).collect();
        let mut left = &open[..];
        while !left.is_empty() {
            let some = left.iter().map(|at| cids[*at]).collect();
            let found = match self.inner.parts.blobs.get_some(some, AT_ONCE_BYTES).await {
                Ok(found) if !found.is_empty() => found,
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(%error, "the shards that a peer audits cannot be read");
                    break;
                }
            };
            for (at, bytes) in left.iter().zip(&found) {
                answers[*at] = bytes.as_ref().map(|bytes| answer_to(&challenge, bytes));
            }
            left = &left[found.len().min(left.len())..];
        }
        answers
    }
}
