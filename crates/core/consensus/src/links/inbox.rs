//! The receiving end of one channel, for the frames of all validators.

use crate::convert::Key;
use bytes::Bytes;
use commonware_p2p::{Message, Receiver};
use commonware_runtime::IoBuf;
use std::num::NonZeroUsize;
use tokio::sync::mpsc;

/// The maximum number of bytes that wait here. When the queue is full, the readers wait, and so do
/// their peers.
const QUEUE_BYTES: usize = 8 << 20;
const MIN_FRAMES: usize = 4;
const MAX_FRAMES: usize = 1_024;

#[derive(Debug)]
pub(crate) struct LinkReceiver {
    frames: mpsc::Receiver<(Key, Bytes)>,
    capacity: NonZeroUsize,
}

/// No more frames will arrive.
#[derive(Debug, thiserror::Error)]
#[error("the channel closed")]
pub(crate) struct Closed;

impl LinkReceiver {
    /// Creates a channel for frames of at most `frame_bytes`, with its sending end.
    pub(super) fn new(frame_bytes: usize) -> (mpsc::Sender<(Key, Bytes)>, Self) {
        let frames = (QUEUE_BYTES / frame_bytes.max(1)).clamp(MIN_FRAMES, MAX_FRAMES);
        let capacity = NonZeroUsize::new(frames).expect("the capacity is at least MIN_FRAMES");
        let (sender, frames) = mpsc::channel(frames);
        (sender, Self { frames, capacity })
    }
}

impl Receiver for LinkReceiver {
    type Error = Closed;
    type PublicKey = Key;

    async fn recv(&mut self) -> Result<Message<Key>, Closed> {
        let (peer, frame) = self.frames.recv().await.ok_or(Closed)?;
        Ok((peer, IoBuf::from(frame)))
    }

    fn capacity(&self) -> NonZeroUsize {
        self.capacity
    }
}
