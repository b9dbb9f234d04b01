//! Reads the messages of a peer from one stream.

use super::{
    engine::{Engine, units},
    message::{Message, read_body, read_length},
};
use crate::exchange::within;
use identity::PublicKey;
use protocol::port::{Offence, Stream};
use std::{io, sync::Arc};

/// The reader of one stream of a peer.
pub(super) struct Reader {
    engine: Arc<Engine>,
    peer: PublicKey,
}

impl Reader {
    /// `None` if there are too many peers. The stream is closed then.
    pub(super) fn new(engine: &Arc<Engine>, peer: PublicKey) -> Option<Self> {
        engine.with_peer(peer, |known| known.reading += 1)?;
        Some(Self { engine: engine.clone(), peer })
    }

    /// Reads messages until the peer ends the stream, is silent for too long, or sends a malformed
    /// message.
    pub(super) async fn run(self, mut stream: Stream) -> io::Result<()> {
        while self
            .read_message(&mut stream)
            .await
            .inspect_err(|error| self.penalise_oversized(error))?
        {}
        Ok(())
    }

    fn penalise_oversized(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::InvalidData {
            self.engine.streams.penalise(self.peer, Offence::Oversized);
        }
    }

    /// Reads and processes one message. False at the end of the stream.
    async fn read_message(&self, stream: &mut Stream) -> io::Result<bool> {
        let Engine { clock, config, .. } = &*self.engine;
        // The peer opened the stream, so it may be silent for longer than one that this node
        // opened.
        let limit_ms = config.idle_ms.saturating_mul(6);
        let Some(length) = within(&**clock, limit_ms, read_length(stream)).await? else {
            return Ok(false);
        };
        let Some(permit) = self.engine.with_peer(self.peer, |known| known.message_permit.clone())
        else {
            return Ok(false);
        };
        let _permit = permit.acquire_owned().await.expect("the semaphore is never closed");
        let units = u32::try_from(units(length)).expect("64 at most");
        let budget = self.engine.incoming.clone();
        let _memory =
            budget.acquire_many_owned(units).await.expect("the semaphore is never closed");
        let progress = || {
            let now = clock.now();
            self.engine.with_peer(self.peer, |known| known.last_received = now);
        };
        let body = within(&**clock, config.message_ms, read_body(stream, length, progress)).await?;
        match Message::decode(body) {
            Ok(message) => self.engine.process_message(self.peer, message).await,
            Err(reason) => {
                self.engine.streams.penalise(self.peer, Offence::Malformed);
                // `InvalidData` would be penalised a second time.
                return Err(io::Error::other(reason));
            }
        }
        Ok(true)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.engine.with_peer(self.peer, |known| known.reading = known.reading.saturating_sub(1));
    }
}
