//! Reads the messages of peers into the inboxes of this node, and acknowledges them.

use super::{
    LocalInboxes, MAX_UNACKNOWLEDGED, MessageKind, Messenger, NodeMessage, STALL_TIMEOUT,
    sender::write,
    wire::{Ack, Header, Version},
};
use concurrency::{IsAdmitted, StreamLimits, StreamPermits};
use futures::{AsyncReadExt, StreamExt, io::BufReader, stream};
use identity::canonical;
use protocol::{
    limits,
    port::{Incoming, Offence, StreamError, read_frame},
};
use std::{collections::VecDeque, io, pin::pin};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::{sleep, timeout},
};

/// Streams that are read at the same time. A busy worker has one, and perhaps one that it has just
/// given up.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 8192, strangers: 64, per_peer: 8 };

impl Messenger {
    /// Receives messages of peers until the network closes.
    pub async fn receive(self, is_admitted: IsAdmitted) -> Result<(), StreamError> {
        let streams = &self.shared.streams;
        let inboxes = self.inboxes_of(&self.me).expect("`Messenger::new` creates these inboxes");
        let accept = |version: Version| {
            streams.accept(version.protocol()).map(|all| all.map(move |next| (next, version)))
        };
        let incoming = stream::select(accept(Version::Numbered)?, accept(Version::Plain)?).boxed();
        let permits = StreamPermits::new(is_admitted, STREAM_LIMITS);
        let handle = |(next, version): (Incoming, Version), permit| {
            let (messenger, inboxes, peer) = (self.clone(), inboxes.clone(), next.peer);
            async move {
                messenger.retry_now(peer);
                if let Err(offence) = messenger.read_stream(next, version, &inboxes).await {
                    messenger.shared.streams.penalise(peer, offence);
                }
                drop(permit);
            }
        };
        permits.serve(incoming, |(next, _)| next.peer, handle).await;
        Ok(())
    }

    /// Reads one stream until it ends or is idle, or until a message is not handled. The peer then
    /// sends all unacknowledged messages again on another stream.
    async fn read_stream(
        &self,
        Incoming { peer, stream }: Incoming,
        version: Version,
        inboxes: &LocalInboxes,
    ) -> Result<(), Offence> {
        let (reading, mut writing) = stream.split();
        let limit_bytes = limits::MESSAGE_BYTES + version.header_bytes();
        // As a stream, a frame that is half read survives the other branches of `select!`.
        let mut frames = pin!(stream::unfold(BufReader::new(reading), |mut reading| async move {
            Some((read_frame(&mut reading, limit_bytes).await, reading))
        }));
        let mut handling: VecDeque<oneshot::Receiver<()>> = VecDeque::new();
        let mut ack = Ack::default();
        loop {
            let (handled_before, pending) = (ack.handled, handling.len());
            tokio::select! {
                biased;
                first = async { (&mut handling[0]).await }, if pending > 0 => {
                    let mut next = first.map_err(|_| TryRecvError::Closed);
                    while next.is_ok() {
                        handling.pop_front();
                        ack.handled += 1;
                        next = handling.front_mut().map_or(Err(TryRecvError::Empty), |handled| {
                            handled.try_recv()
                        });
                    }
                    if next == Err(TryRecvError::Closed) {
                        return Ok(());
                    }
                }
                // A sender with a full window may still ask for an acknowledgement.
                frame = frames.next(), if pending <= MAX_UNACKNOWLEDGED => {
                    let frame = match frame {
                        Some(Ok(Some(frame))) => frame,
                        Some(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                            return Err(Offence::Oversized);
                        }
                        _ => return Ok(()),
                    };
                    if let Some(message) = next_message(version, &frame, &mut ack)? {
                        let put = timeout(STALL_TIMEOUT, inboxes.put(peer, message)).await;
                        let Ok(Some(handled)) = put else { return Ok(()) };
                        handling.push_back(handled);
                        continue;
                    }
                }
                () = sleep(self.shared.timeouts.receiver_idle), if pending == 0 => return Ok(()),
            }
            let answer = match version {
                Version::Plain => vec![1; (ack.handled - handled_before) as usize],
                Version::Numbered if self.drops(MessageKind::Ack) => continue,
                Version::Numbered => ack.encode(),
            };
            if write(&mut writing, &answer).await.is_err() {
                return Ok(());
            }
        }
    }
}

/// The message in a frame; `None` if the frame follows a gap or only asks for an acknowledgement.
fn next_message(
    version: Version,
    mut frame: &[u8],
    ack: &mut Ack,
) -> Result<Option<NodeMessage>, Offence> {
    if version == Version::Numbered {
        let header = Header::take(&mut frame).ok_or(Offence::Malformed)?;
        if header.number != ack.received {
            ack.gap_round = header.round;
            return Ok(None);
        }
        if frame.is_empty() {
            return Ok(None);
        }
    }
    ack.received += 1;
    canonical::decode(frame, limits::MESSAGE_BYTES).map(Some).map_err(|_| Offence::Malformed)
}
