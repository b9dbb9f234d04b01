//! Connected nodes exchange the peers that they know, so that a new node needs only one bootstrap
//! peer. In a sparse network the directory does that, and this exchange serves only older nodes.
//!
//! Each update has a stream of its own: a new peer gets the whole list, and later each change. The
//! stream is not kept open, because it would keep a surplus connection alive. A frame is a
//! [`PeerList`] in canonical bytes.

use crate::{Network, address, rate_limiter::RateLimiter};
use bytes::Bytes;
use concurrency::lock;
use futures::{AsyncWriteExt, StreamExt};
use identity::{PublicKey, canonical};
use libp2p::Multiaddr;
use protocol::port::{
    Incoming, Offence, PeerEvent, Protocol, Stream, Streams, read_frame, write_frame,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    io,
    sync::{Arc, Mutex},
    time::Instant,
};
use tokio::task::{AbortHandle, JoinSet};

/// The protocol in which nodes tell each other the addresses of their peers.
pub const PEERS: Protocol = Protocol("/polity/peers/1");
/// Maximum number of peers in one frame.
const MAX_PEERS: usize = 64;
/// Maximum number of characters of one address.
const MAX_ADDRESS: usize = 128;
/// Maximum number of frames of one update.
const MAX_FRAMES: usize = 1_024;
/// Maximum number of updates that are read at the same time. Further ones wait in the accept queue
/// or are refused as busy.
const MAX_READERS: usize = 32;
/// Largest frame. The limits above never give as much.
const MAX_FRAME_BYTES: usize = 256 * 1024;
/// Frames that this node reads from all strangers together: each second, and at once.
const STRANGER_FRAMES_PER_S: u32 = 20;
const STRANGER_BURST: u32 = 256;

/// Peers that the sender is connected to.
#[derive(Serialize, Deserialize, Debug, PartialEq)]
#[serde(deny_unknown_fields)]
struct PeerList {
    peers: Vec<PeerEntry>,
}

/// One peer and the addresses where it listens.
#[derive(Serialize, Deserialize, Debug, PartialEq)]
#[serde(deny_unknown_fields)]
struct PeerEntry {
    peer: PublicKey,
    /// Multiaddr texts.
    at: Vec<String>,
}

/// Sends and receives updates until it is dropped.
pub(crate) async fn run(network: Network) {
    let mut incoming = match network.accept(PEERS) {
        Ok(incoming) => incoming,
        Err(error) => return tracing::error!(%error, "the exchange of peers cannot start"),
    };
    let mut events = network.events();
    let mut senders = JoinSet::new();
    let mut sender_of = HashMap::<PublicKey, AbortHandle>::new();
    let mut receivers = JoinSet::new();
    let strangers = RateLimiter::new(STRANGER_FRAMES_PER_S, STRANGER_BURST, Instant::now());
    let strangers = Arc::new(Mutex::new(strangers));
    loop {
        tokio::select! {
            Some(event) = events.next() => match event {
                PeerEvent::Up(peer) => {
                    let sender = senders.spawn(send_updates(network.clone(), peer));
                    if let Some(old) = sender_of.insert(peer, sender) {
                        old.abort();
                    }
                }
                PeerEvent::Down(peer) => {
                    if let Some(sender) = sender_of.remove(&peer) {
                        sender.abort();
                    }
                }
            },
            Some(Incoming { peer, stream }) = incoming.next(), if receivers.len() < MAX_READERS => {
                let receive = receive_update(network.clone(), peer, stream, strangers.clone());
                receivers.spawn(tokio::time::timeout(network.config().open_timeout(), receive));
            }
            Some(_) = senders.join_next() => {}
            Some(_) = receivers.join_next() => {}
            else => return,
        }
    }
}

/// Sends `peer` the list of all others and then each change, until the task is aborted.
async fn send_updates(network: Network, peer: PublicKey) {
    let pause = network.config().dial_interval();
    let mut versions = network.peer_versions();
    let mut sent_version = 0;
    loop {
        let version = *versions.borrow_and_update();
        match send_changes(&network, peer, sent_version).await {
            Ok(()) => {
                sent_version = version;
                if versions.changed().await.is_err() {
                    return;
                }
            }
            Err(error) => {
                tracing::debug!(?peer, %error, "an update of peers failed; it is tried again")
            }
        }
        // The pause also collects several changes into one update.
        tokio::time::sleep(pause).await;
    }
}

async fn send_changes(network: &Network, peer: PublicKey, since: u64) -> io::Result<()> {
    let mut changes = network.changed_peers(since, &peer);
    changes.retain(|(other, _)| *other != peer);
    if changes.is_empty() {
        return Ok(());
    }
    let mut stream = network.open(peer, PEERS).await.map_err(io::Error::other)?;
    for part in changes.chunks(MAX_PEERS) {
        let peers = part.iter().map(|(peer, at)| PeerEntry {
            peer: *peer,
            at: at.iter().map(Multiaddr::to_string).filter(|at| at.len() <= MAX_ADDRESS).collect(),
        });
        write_frame(&mut stream, &canonical::encode(&PeerList { peers: peers.collect() })).await?;
    }
    stream.close().await
}

/// Reads an update from `peer`.
async fn receive_update(
    network: Network,
    peer: PublicKey,
    mut stream: Stream,
    strangers: Arc<Mutex<RateLimiter>>,
) {
    for _ in 0..MAX_FRAMES {
        if !network.shared.gate.admits(&peer) {
            let ready = lock(&strangers).ready();
            lock(&strangers).take(Instant::now());
            tokio::time::sleep_until(ready.into()).await;
        }
        match read_frame(&mut stream, MAX_FRAME_BYTES).await {
            Ok(Some(frame)) => match decode(&frame) {
                Some(list) => network.add_reported_peers(peer, list),
                None => return network.penalise(peer, Offence::Malformed),
            },
            Ok(None) => return,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return network.penalise(peer, Offence::Oversized);
            }
            Err(error) => {
                return tracing::debug!(?peer, %error, "an update of peers ended early");
            }
        }
    }
    network.penalise(peer, Offence::Flooding);
}

/// Decodes a frame; `None` if it is invalid. An address that cannot be parsed is only skipped,
/// because a later version may know more transports.
fn decode(frame: &Bytes) -> Option<Vec<(PublicKey, Vec<Multiaddr>)>> {
    let list: PeerList = canonical::decode(frame, MAX_FRAME_BYTES).ok()?;
    let too_long = |entry: &PeerEntry| {
        entry.at.len() > address::MAX_ADDRESSES
            || entry.at.iter().any(|text| text.len() > MAX_ADDRESS)
    };
    if list.peers.len() > MAX_PEERS || list.peers.iter().any(too_long) {
        return None;
    }
    let peers = list
        .peers
        .into_iter()
        .map(|entry| (entry.peer, entry.at.iter().filter_map(|text| text.parse().ok()).collect()));
    Some(peers.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded_list(peers: usize, addresses: usize, text: &str) -> Bytes {
        let at = vec![text.to_string(); addresses];
        let entry = |n| PeerEntry { peer: PublicKey([n; 32]), at: at.clone() };
        let peers = (0..peers).map(|n| entry(u8::try_from(n % 256).expect("a byte"))).collect();
        canonical::encode(&PeerList { peers }).into()
    }

    #[test]
    fn the_encoding_of_a_frame_is_fixed() {
        let frame = encoded_list(1, 1, "/ip4/10.0.0.1/tcp/1");
        let expected = [
            b"\xa1\x65peers\x81\xa2\x62at\x81\x73/ip4/10.0.0.1/tcp/1\x64peer\x58\x20".as_slice(),
            &[0; 32],
        ]
        .concat();
        assert_eq!(frame, expected);
        let expected_peer =
            (PublicKey([0; 32]), vec!["/ip4/10.0.0.1/tcp/1".parse().expect("an address")]);
        assert_eq!(decode(&frame), Some(vec![expected_peer]));
    }

    #[test]
    fn a_frame_beyond_its_bounds_is_malformed() {
        let at = "/ip4/10.0.0.1/tcp/1";
        assert!(
            decode(&encoded_list(MAX_PEERS, address::MAX_ADDRESSES, &"x".repeat(MAX_ADDRESS)))
                .is_some()
        );
        assert!(
            encoded_list(MAX_PEERS, address::MAX_ADDRESSES, &"x".repeat(MAX_ADDRESS)).len()
                < MAX_FRAME_BYTES
        );
        assert_eq!(decode(&encoded_list(MAX_PEERS + 1, 1, at)), None);
        assert_eq!(decode(&encoded_list(1, address::MAX_ADDRESSES + 1, at)), None);
        assert_eq!(decode(&encoded_list(1, 1, &"x".repeat(MAX_ADDRESS + 1))), None);
        assert_eq!(decode(&Bytes::from_static(b"hello")), None);
        assert_eq!(decode(&Bytes::new()), None);
        assert_eq!(
            decode(&encoded_list(1, 1, "garbage")),
            Some(vec![(PublicKey([0; 32]), vec![])])
        );
    }
}
