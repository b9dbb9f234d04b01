//! The port to authenticated byte streams between nodes.

use super::{Answer, Events, Hold, Presence};
use bytes::Bytes;
use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use identity::PublicKey;
use std::fmt;

/// This much of a payload is copied, so that it shares a write with its header.
const COPIED_BYTES: usize = 16 << 10;
/// The most memory that a frame gets before any of its payload has arrived.
const FIRST_BUFFER_BYTES: usize = 64 << 10;

/// A protocol name, negotiated when a stream opens, for instance `/polity/blob/1`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct Protocol(pub &'static str);

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// Bytes both ways.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// One open stream to a peer whose key is proven.
pub type Stream = Box<dyn Duplex>;

/// A stream that a peer opened to this node.
pub struct Incoming {
    /// The node at the other end; its key was proven when the connection opened.
    pub peer: PublicKey,
    /// The bytes.
    pub stream: Stream,
}

/// A peer connected or disconnected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerEvent {
    /// There is a connection where there was none.
    Up(PublicKey),
    /// The last connection to the peer closed. [`Streams::presence`] tells whether it broke or was
    /// no longer needed.
    Down(PublicKey),
}

/// What a peer did wrong. The network counts offences; after too many it closes the connection for
/// a while.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Offence {
    /// A frame, message or document larger than allowed.
    Oversized,
    /// Bytes that do not decode, or a message that this protocol does not allow.
    Malformed,
    /// An invalid signature, or a statement for another network.
    BadSignature,
    /// Content that does not match its CID or digest.
    BadContent,
    /// More frames than an honest node sends.
    Flooding,
}

/// Why a stream could not be opened or accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// No connection, and none could be made to any address that is known.
    #[error("…{} cannot be reached", .0.short())]
    Unreachable(PublicKey),
    /// The peer does not speak this protocol.
    #[error("…{} does not speak {}", .0.short(), .1)]
    Unsupported(PublicKey, Protocol),
    /// The peer's queue for this protocol is full, or too many streams to it are under way.
    #[error("…{} has too many streams under way; try again later", .0.short())]
    Busy(PublicKey),
    /// It took longer than the network's limit.
    #[error("…{} did not answer in time", .0.short())]
    Timeout(PublicKey),
    /// This protocol has an acceptor already.
    #[error("{0} is accepted elsewhere in this node")]
    Taken(Protocol),
    /// The network is shutting down.
    #[error("the network is closed")]
    Closed,
    /// The protocol is for members, and this end of the stream is not in the other end's roster.
    #[error("refused: …{} is not known as a member (see: polity node list)", .0.short())]
    NotAMember(PublicKey),
}

/// Streams between nodes; implemented by `network`, faked in `sim`.
///
/// Every call is cheap to make from any task. Accepted streams wait in a bounded queue; when it is
/// full the opener gets [`StreamError::Busy`].
pub trait Streams: Send + Sync + 'static {
    /// This node's key.
    fn me(&self) -> PublicKey;

    /// Opens a stream to `peer`, dialling it at its known addresses if there is no connection.
    fn open(
        &self,
        peer: PublicKey,
        protocol: Protocol,
    ) -> Answer<'static, Result<Stream, StreamError>>;

    /// Takes the streams that peers open under `protocol`. One acceptor per protocol.
    ///
    /// # Errors
    /// [`StreamError::Taken`] if there is one already.
    fn accept(&self, protocol: Protocol) -> Result<Events<Incoming>, StreamError>;

    /// The peers that are connected now: the neighbours, and those in recent use.
    fn peers(&self) -> Vec<PublicKey>;

    /// The few peers to which this node stays connected without need. Periodic work uses only
    /// these, because a stream keeps any other connection open. Both ends agree on being
    /// neighbours, and together they connect the whole network.
    fn neighbours(&self) -> Vec<PublicKey> {
        self.peers()
    }

    /// What is known about `peer` without dialling it.
    fn presence(&self, peer: &PublicKey) -> Presence {
        if self.peers().contains(peer) { Presence::Online } else { Presence::Offline }
    }

    /// Tells whether `peer` is online. If that is unknown, it dials first, for a few seconds at
    /// most.
    fn connect(&self, peer: PublicKey) -> Answer<'static, bool> {
        Box::pin(std::future::ready(self.presence(&peer) == Presence::Online))
    }

    /// Stays connected to `peer` while the result lives: dials it whenever there is no connection,
    /// and notices its loss within three seconds, or six on a long link.
    fn hold(&self, _peer: PublicKey) -> Hold {
        Hold::default()
    }

    /// Peers that connect and disconnect from now on. It starts with an `Up` for each connected
    /// peer.
    fn events(&self) -> Events<PeerEvent>;

    /// Whether this node last saw two nodes at one address, or in one public subnet. It knows
    /// nothing about peers behind a relay or on its own machine.
    fn share_subnet(&self, _one: &PublicKey, _other: &PublicKey) -> bool {
        false
    }

    /// The location of this node, or the one that a peer last stated. Nodes within
    /// [`crate::Distance::Local`] of each other name the one with the lowest key. A peer can lie, so
    /// this may decide only where content comes from.
    fn location_of(&self, _node: &PublicKey) -> Option<PublicKey> {
        None
    }

    /// Remembers addresses (multiaddr texts) of a peer. It may become a neighbour.
    fn know(&self, peer: PublicKey, addresses: Vec<String>);

    /// Counts an offence against a peer, and logs the call site. Never report anything
    /// that an honest node can do when it is overloaded, cut off or behind.
    #[track_caller]
    fn penalise(&self, peer: PublicKey, offence: Offence);
}

/// Reads one frame: its length as u32, big endian, then that many bytes. `None` at a clean end.
///
/// # Errors
/// `InvalidData` if the length is over `limit_bytes`, `UnexpectedEof` inside a frame, or an error
/// of the stream.
pub async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin + ?Sized),
    limit_bytes: usize,
) -> std::io::Result<Option<Bytes>> {
    let mut head = [0; 4];
    let mut have = 0;
    while have < head.len() {
        match stream.read(&mut head[have..]).await? {
            0 if have == 0 => return Ok(None),
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            n => have += n,
        }
    }
    let length = u32::from_be_bytes(head) as usize;
    if length > limit_bytes {
        return Err(std::io::Error::new(
            std::io::ErrorKind::InvalidData,
            format!("a frame of {length} bytes, at most {limit_bytes} are allowed"),
        ));
    }
    // The buffer grows as bytes arrive, so that a peer cannot make this node reserve memory for
    // bytes that it never sends. `read_to_end` would zero the free part again at each poll.
    let mut body = Vec::new();
    while body.len() < length {
        let start = body.len();
        let step = start.max(FIRST_BUFFER_BYTES).min(length - start);
        body.reserve_exact(step);
        body.resize(start + step, 0);
        stream.read_exact(&mut body[start..]).await?;
    }
    Ok(Some(body.into()))
}

/// Writes one frame and flushes it.
///
/// # Errors
/// `InvalidInput` if the payload does not fit a u32 length, or an error of the stream.
pub async fn write_frame(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    payload: &[u8],
) -> std::io::Result<()> {
    let length = u32::try_from(payload.len()).map_err(|_| std::io::ErrorKind::InvalidInput)?;
    write_with_header(stream, &length.to_be_bytes(), payload).await
}

/// Writes a header and its payload, and flushes them. A small message takes a single write, because
/// each write may wake the network's thread and leave in a packet of its own.
///
/// # Errors
/// An error of the stream.
pub async fn write_with_header(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    header: &[u8],
    payload: &[u8],
) -> std::io::Result<()> {
    let (start, rest) = payload.split_at(payload.len().min(COPIED_BYTES));
    stream.write_all(&[header, start].concat()).await?;
    stream.write_all(rest).await?;
    stream.flush().await
}

#[cfg(test)]
mod tests {
    use super::{COPIED_BYTES, FIRST_BUFFER_BYTES, read_frame, write_frame};
    use futures::{executor::block_on, io::AllowStdIo};
    use std::io;

    struct Writes(Vec<Vec<u8>>);

    impl io::Write for Writes {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.push(bytes.to_vec());
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_small_frame_takes_one_write() {
        for (length, count) in [(0, 1), (COPIED_BYTES, 1), (COPIED_BYTES + 1, 2)] {
            let payload: Vec<u8> = (0..251).cycle().take(length).collect();
            let mut stream = AllowStdIo::new(Writes(Vec::new()));
            block_on(write_frame(&mut stream, &payload)).unwrap();
            let Writes(writes) = stream.into_inner();
            assert_eq!(writes.len(), count);
            let header = u32::try_from(length).unwrap().to_be_bytes();
            assert_eq!(writes.concat(), [header.to_vec(), payload].concat());
        }
    }

    #[test]
    fn a_frame_is_read_to_its_end_and_no_further() {
        for length in [0, 1, FIRST_BUFFER_BYTES, 2 * FIRST_BUFFER_BYTES + 1] {
            let payload: Vec<u8> = (0..251).cycle().take(length).collect();
            let mut frame = Vec::<u8>::new();
            block_on(write_frame(&mut frame, &payload)).unwrap();
            let two_frames = frame.repeat(2);
            let mut stream = &two_frames[..two_frames.len() - 1];
            assert_eq!(block_on(read_frame(&mut stream, length)).unwrap().unwrap(), payload);
            let cut = block_on(read_frame(&mut stream, length)).unwrap_err();
            assert_eq!(cut.kind(), io::ErrorKind::UnexpectedEof);
        }
    }
}
