//! The messages of `/polity/keep/1`: a request in canonical bytes, then its replies.

use super::Error;
use crate::exchange::within;
use identity::{PublicKey, canonical};
use protocol::{
    durability::{KeepReply, KeepRequest},
    limits,
    port::{Clock, Offence, Protocol, Stream, Streams, read_frame, write_frame},
    printable,
};
use serde::{Serialize, de::DeserializeOwned};
use std::io;

/// Longest text that is taken over from a reason that a node gives, in characters.
const REASON_CHARS: usize = 512;

/// The protocol with which nodes ask each other to store shards.
pub const PROTOCOL: Protocol = Protocol("/polity/keep/1");

/// Sends a message.
pub(super) async fn send<T: Serialize>(
    clock: &dyn Clock,
    limit_ms: u64,
    stream: &mut Stream,
    message: &T,
) -> io::Result<()> {
    within(clock, limit_ms, write_frame(stream, &canonical::encode(message))).await
}

/// Receives a message; `None` if the stream ended. A message that is too large or malformed is an
/// offence of the peer.
pub(super) async fn receive<T: Serialize + DeserializeOwned>(
    clock: &dyn Clock,
    streams: &dyn Streams,
    peer: PublicKey,
    limit_ms: u64,
    stream: &mut Stream,
) -> io::Result<Option<T>> {
    let frame = match within(clock, limit_ms, read_frame(stream, limits::KEEP_BYTES)).await {
        Ok(Some(frame)) => frame,
        Ok(None) => return Ok(None),
        Err(error) => {
            if error.kind() == io::ErrorKind::InvalidData {
                streams.penalise(peer, Offence::Oversized);
            }
            return Err(error);
        }
    };
    match canonical::decode(&frame, limits::KEEP_BYTES) {
        Ok(message) => Ok(Some(message)),
        Err(error) => {
            streams.penalise(peer, Offence::Malformed);
            Err(io::Error::new(io::ErrorKind::InvalidData, error))
        }
    }
}

/// Sends a request to a node and waits for its final reply.
pub(super) async fn ask(
    clock: &dyn Clock,
    streams: &dyn Streams,
    node: PublicKey,
    request: &KeepRequest,
    request_ms: u64,
    progress_ms: u64,
) -> Result<KeepReply, Error> {
    let broken = |error: io::Error| Error::Peer { node, reason: error.to_string() };
    let mut stream = streams.open(node, PROTOCOL).await?;
    send(clock, request_ms, &mut stream, request).await.map_err(broken)?;
    let mut done = None;
    loop {
        let reply = receive(clock, streams, node, progress_ms, &mut stream).await;
        match reply.map_err(broken)? {
            // Each progress report must name more bytes than the last one. Otherwise a node could
            // delay the final reply forever.
            Some(KeepReply::Under { bytes, of }) if Some(bytes) > done && bytes <= of => {
                done = Some(bytes);
            }
            Some(KeepReply::Under { .. }) => return Err(unexpected_reply(streams, node)),
            Some(KeepReply::Refused(why)) => {
                return Err(Error::Peer {
                    node,
                    reason: printable(&why.to_string(), REASON_CHARS),
                });
            }
            Some(reply) => return Ok(reply),
            None => {
                let reason = "it closed the stream without an answer".into();
                return Err(Error::Peer { node, reason });
            }
        }
    }
}

/// The error for a node whose reply does not fit the request, which is an offence.
pub(super) fn unexpected_reply(streams: &dyn Streams, node: PublicKey) -> Error {
    streams.penalise(node, Offence::Malformed);
    Error::Peer { node, reason: "its reply does not match the request".into() }
}
