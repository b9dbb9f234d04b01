//! Writes to one peer: requests, presences and blocks, over one stream that stays open while there
//! is something to send.

use super::{
    OLDER_PROTOCOLS, PROTOCOL,
    engine::{Engine, units},
    message::{Entry, Kind, MESSAGE_BYTES, Message, Payload, write},
    name::Name,
    peer::{Batch, Request, Want},
};
use crate::exchange::{Refusal, within};
use bytes::Bytes;
use futures::AsyncWriteExt;
use identity::PublicKey;
use objects::Cid;
use protocol::port::{Stream, StreamError};
use std::{io, sync::Arc};
use tokio::sync::{Notify, OwnedSemaphorePermit};

/// Maximum number of bytes of blocks in one message. One larger block is allowed.
const BLOCKS_BYTES: usize = 1 << 20;
/// Longest wait for closing a stream, in milliseconds.
const CLOSING_MS: u64 = 1_000;

/// Writes until there is nothing to send for a while, or until the peer is unreachable.
pub(super) async fn run(engine: Arc<Engine>, peer: PublicKey) {
    let Some(wake) = engine.with_peer(peer, |known| known.wake.clone()) else { return };
    let target = Target { engine, peer };
    let mut writer = Writer { target, wake, stream: None, prefetched: LoadedBlocks::default() };
    loop {
        let batch = writer.target.batch();
        if !batch.is_empty() || !writer.prefetched.blocks.is_empty() {
            if writer.send(batch).await.is_none() {
                return;
            }
        } else if !writer.wait_for_output().await && writer.target.engine.stop_writing(peer) {
            return writer.close().await;
        }
    }
}

/// The peer that the writer sends to.
struct Target {
    engine: Arc<Engine>,
    peer: PublicKey,
}

/// The blocks of one message, with the memory that is reserved for them.
#[derive(Default)]
struct LoadedBlocks {
    blocks: Vec<Payload>,
    _memory: Option<OwnedSemaphorePermit>,
}

impl Target {
    fn batch(&self) -> Batch {
        self.engine.with_peer(self.peer, |known| known.batch()).unwrap_or_default()
    }

    /// Waits for the memory for the blocks of one message.
    async fn reserve_memory(&self) -> OwnedSemaphorePermit {
        let budget = self.engine.outgoing.clone();
        budget.acquire_many_owned(self.units()).await.expect("the semaphore is never closed")
    }

    /// Reserves memory for the blocks of another message, if more than half of the budget is free.
    fn try_reserve_memory(&self) -> Option<OwnedSemaphorePermit> {
        let budget = self.engine.outgoing.clone();
        let is_plenty = budget.available_permits() > self.engine.config.memory_units() / 2;
        is_plenty.then(|| budget.try_acquire_many_owned(self.units()).ok()).flatten()
    }

    fn units(&self) -> u32 {
        let size_bytes = self.engine.config.block_bytes.min(MESSAGE_BYTES);
        u32::try_from(units(size_bytes)).expect("64 at most")
    }

    /// Reads the first of these blocks from the store. Blocks that the peer may not have count as
    /// missing.
    async fn load(&self, wants: Vec<Want>, memory: OwnedSemaphorePermit) -> LoadedBlocks {
        let may = |want: &&Want| self.engine.gate.may_serve(self.peer, &want.cid);
        let open: Vec<Cid> = wants.iter().take_while(may).map(|want| want.cid).collect();
        let mut found: Vec<Option<Bytes>> = Vec::new();
        if !open.is_empty() {
            match self.engine.blobs.get_some_to_send(open, BLOCKS_BYTES).await {
                Ok(some) => found = some,
                Err(error) => tracing::warn!(%error, "cannot read the blobs that a peer wants"),
            }
        }
        if found.is_empty() {
            found.push(None);
        }
        LoadedBlocks { blocks: self.take(wants, found), _memory: Some(memory) }
    }

    /// Reads the next blocks while a message is being sent.
    async fn prefetch(&self) -> LoadedBlocks {
        let wants = self.engine.with_peer(self.peer, |known| known.blocks()).unwrap_or_default();
        if wants.is_empty() {
            return LoadedBlocks::default();
        }
        match self.try_reserve_memory() {
            Some(memory) => self.load(wants, memory).await,
            None => LoadedBlocks::default(),
        }
    }

    /// Removes blocks from the queue of the peer, and returns the ones that it still wants.
    fn take(&self, wants: Vec<Want>, found: Vec<Option<Bytes>>) -> Vec<Payload> {
        let now = self.engine.clock.now();
        let mut blocks = Vec::new();
        self.engine.with_peer(self.peer, |known| {
            for (want, bytes) in wants.into_iter().zip(found) {
                if !known.take(&want.name) {
                    continue;
                }
                match bytes {
                    Some(data) if data.len() <= self.engine.config.block_bytes => {
                        blocks.push(Payload { prefix: want.name.prefix().into(), data });
                    }
                    _ => {
                        self.engine.answer_missing(known, want, now);
                    }
                }
            }
        });
        blocks
    }

    /// Writes a message to the open stream, or to a new one if the peer closed it in the meantime.
    async fn write(&self, open: &mut Option<Stream>, parts: Vec<Bytes>) -> Result<(), Refusal> {
        let clock = &*self.engine.clock;
        let limit_ms = self.engine.config.message_ms;
        if let Some(mut stream) = open.take() {
            match within(clock, limit_ms, write(&mut stream, &parts)).await {
                Ok(()) => {
                    *open = Some(stream);
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    return Err(Refusal::Broken(error.to_string()));
                }
                Err(error) => {
                    tracing::trace!(peer = %self.peer.short(), %error, "a stream was closed");
                }
            }
        }
        let mut stream = self.open().await?;
        let written = within(clock, limit_ms, write(&mut stream, &parts)).await;
        written.map_err(|error| Refusal::Broken(error.to_string()))?;
        *open = Some(stream);
        Ok(())
    }

    /// Opens a stream with the newest version of the protocol that the peer knows.
    async fn open(&self) -> Result<Stream, StreamError> {
        let mut opened = self.engine.streams.open(self.peer, PROTOCOL).await;
        for older in OLDER_PROTOCOLS {
            if matches!(opened, Err(StreamError::Unsupported(..))) {
                opened = self.engine.streams.open(self.peer, older).await;
            }
        }
        opened
    }
}

struct Writer {
    target: Target,
    wake: Arc<Notify>,
    stream: Option<Stream>,
    /// Blocks that were read while the last message was being sent.
    prefetched: LoadedBlocks,
}

impl Writer {
    /// Sends one message, and reads the blocks of the next one in the meantime. `None` if the peer
    /// is unreachable.
    async fn send(&mut self, batch: Batch) -> Option<()> {
        let Batch { requests, presences, blocks } = batch;
        let mut loaded = std::mem::take(&mut self.prefetched);
        if loaded.blocks.is_empty() && !blocks.is_empty() {
            loaded = self.target.load(blocks, self.target.reserve_memory().await).await;
        }
        let LoadedBlocks { blocks, _memory: memory } = loaded;
        let mut message = Message { presences, ..Message::default() };
        message.wants = requests.iter().map(|(cid, request)| entry(cid, *request)).collect();
        message.blocks = blocks;
        let is_empty = message.wants.is_empty() && message.presences.is_empty();
        if is_empty && message.blocks.is_empty() {
            return Some(());
        }
        let parts = message.encode();
        drop(message);
        let Self { target, stream, .. } = self;
        let write = async {
            let written = target.write(stream, parts).await;
            drop(memory);
            written
        };
        let (written, prefetched) = futures::join!(write, target.prefetch());
        self.prefetched = prefetched;
        match written {
            Ok(()) => Some(()),
            Err(refusal) => {
                tracing::debug!(peer = %target.peer.short(), %refusal, "cannot write to a peer");
                target.engine.peer_failed(target.peer, requests, &refusal);
                None
            }
        }
    }

    /// Waits until there is something to send. False if that takes too long.
    async fn wait_for_output(&mut self) -> bool {
        let Engine { clock, config, .. } = &*self.target.engine;
        let end = clock.pause(config.idle_ms);
        tokio::select! {
            () = self.wake.notified() => true,
            () = end => false,
        }
    }

    async fn close(mut self) {
        if let Some(mut stream) = self.stream.take() {
            let closed = within(&*self.target.engine.clock, CLOSING_MS, stream.close()).await;
            if let Err(error) = closed {
                tracing::trace!(peer = %self.target.peer.short(), %error, "a stream ended badly");
            }
        }
    }
}

fn entry(cid: &Cid, request: Request) -> Entry {
    Entry {
        name: Name::of(cid),
        priority: 1,
        cancel: request == Request::Cancel,
        kind: if request == Request::Have { Kind::Have } else { Kind::Block },
        send_dont_have: request != Request::Cancel,
    }
}
