//! Serves the blobs of this node to other nodes.

use super::{
    Config, PROTOCOL, Serve, compression,
    referrals::{self, Asker, MIN_REFERRED_BYTES, Referrals},
    wire::{REQUEST_BYTES, decode_request, write_referral, write_shortest_answer},
    within,
};
use crate::stream_server::{Server, StreamServer};
use bytes::Bytes;
use concurrency::{StallGuard, lock};
use futures::FutureExt;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{Blobs, Clock, Incoming, Offence, Stream, StreamError, Streams, read_frame};
use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

/// Bytes that one stream holds in memory. One larger blob is allowed.
const AT_ONCE_BYTES: usize = 1 << 20;

/// The state that all streams share.
struct Shared {
    blobs: Arc<dyn Blobs>,
    streams: Arc<dyn Streams>,
    clock: Arc<dyn Clock>,
    gate: Arc<dyn Serve>,
    config: Config,
    referrals: Mutex<Referrals>,
}

/// Serves `blobs` to the peers that `gate` allows. Must be called on a tokio runtime.
///
/// # Errors
/// [`StreamError::Taken`] if the protocol is served already, [`StreamError::Closed`].
pub fn serve(
    blobs: Arc<dyn Blobs>,
    streams: Arc<dyn Streams>,
    clock: Arc<dyn Clock>,
    gate: Arc<dyn Serve>,
    config: Config,
) -> Result<Server, StreamError> {
    let stream_server = StreamServer::open(
        &streams,
        &[PROTOCOL],
        config.serve_streams,
        config.serve_streams_per_peer,
    )?;
    let shared =
        Arc::new(Shared { blobs, streams, clock, gate, config, referrals: Mutex::default() });
    Ok(stream_server.serve(move |peer, stream| {
        RequestHandler { shared: shared.clone(), peer }.answer_all(stream)
    }))
}

/// As [`serve`], for one stream that the caller has accepted. Its peer is never referred to
/// another.
///
/// # Errors
/// If the stream fails, or the peer sends something other than requests.
pub async fn answer_stream(
    Incoming { peer, stream }: Incoming,
    blobs: Arc<dyn Blobs>,
    streams: Arc<dyn Streams>,
    clock: Arc<dyn Clock>,
    gate: Arc<dyn Serve>,
    config: Config,
) -> io::Result<()> {
    let shared =
        Arc::new(Shared { blobs, streams, clock, gate, config, referrals: Mutex::default() });
    RequestHandler { shared, peer }.answer_all(stream).await
}

/// Answers the requests of a peer on one stream.
struct RequestHandler {
    shared: Arc<Shared>,
    peer: PublicKey,
}

impl RequestHandler {
    async fn answer_all(self, mut stream: Stream) -> io::Result<()> {
        let Shared { clock, config, gate, .. } = &*self.shared;
        loop {
            let request = read_frame(&mut stream, REQUEST_BYTES);
            let frame = match within(&**clock, config.serve_idle_ms, request).await {
                Ok(Some(frame)) => frame,
                Ok(None) => return Ok(()),
                Err(error) => {
                    if error.kind() == io::ErrorKind::InvalidData {
                        self.shared.streams.penalise(self.peer, Offence::Oversized);
                    }
                    return Err(error);
                }
            };
            let Some(wants) = decode_request(&frame) else {
                self.shared.streams.penalise(self.peer, Offence::Malformed);
                return Err(io::Error::new(io::ErrorKind::InvalidData, "not a request"));
            };
            within(&**clock, config.serve_answer_ms, gate.ready(self.peer).map(Ok)).await?;
            self.answer(&mut stream, &wants).await?;
        }
    }

    async fn answer(&self, stream: &mut Stream, mut wants: &[Cid]) -> io::Result<()> {
        let patience = Duration::from_millis(self.shared.config.serve_answer_ms);
        let mut stream = StallGuard::new(stream, patience);
        let may_compress = wants.first() == Some(&compression::marker());
        let may_refer = wants.contains(&referrals::marker());
        let streams = &self.shared.streams;
        let here = streams.location_of(&streams.me());
        let location = streams.location_of(&self.peer).unwrap_or(self.peer);
        let asker = Asker { peer: self.peer, location };
        while !wants.is_empty() {
            let found = self.read_some(wants).await;
            for (cid, blob) in wants.iter().zip(&found) {
                let is_large = blob.as_ref().is_some_and(|blob| blob.len() >= MIN_REFERRED_BYTES);
                let refer = || lock(&self.shared.referrals).refer(asker, *cid, here);
                match (may_refer && is_large).then(refer).flatten() {
                    Some(other) => write_referral(&mut stream, other).await?,
                    None => write_shortest_answer(&mut stream, blob.as_ref(), may_compress).await?,
                }
            }
            wants = &wants[found.len()..];
        }
        Ok(())
    }

    /// Reads the first of these blobs, at least one.
    async fn read_some(&self, wants: &[Cid]) -> Vec<Option<Bytes>> {
        let may = |cid: &&Cid| self.shared.gate.may_serve(self.peer, cid);
        let open: Vec<Cid> = wants.iter().take_while(may).copied().collect();
        if open.is_empty() {
            return vec![None];
        }
        let blobs = self.shared.gate.blobs_for(self.peer);
        match blobs
            .as_ref()
            .unwrap_or(&self.shared.blobs)
            .get_some_to_send(open, AT_ONCE_BYTES)
            .await
        {
            Ok(found) if !found.is_empty() => found,
            Ok(_) => vec![None],
            Err(error) => {
                tracing::warn!(%error, "blobs that a peer asked for cannot be read");
                vec![None]
            }
        }
    }
}
