//! Saves the messages that a node receives, so that `polity demo --private` can show them.

use client::{training::CAPTURED_MESSAGES, whole_file};
use concurrency::block_in_place;
use identity::{Digest, PublicKey};
use node_core::NodeContext;
use std::{io, path::PathBuf};

pub(super) struct MessageCapture {
    dir: PathBuf,
}

impl MessageCapture {
    /// `None` unless the network is a demonstration, and the directory exists.
    pub(super) fn of(context: &NodeContext) -> Option<Self> {
        let dir = context.data.root().join(CAPTURED_MESSAGES);
        (context.home.chain.genesis().params.demonstration && dir.is_dir()).then_some(Self { dir })
    }

    /// Writes the file `SENDER.DIGEST`.
    pub(super) fn save(&self, sender: PublicKey, message: &[u8]) -> io::Result<()> {
        let path = self.dir.join(format!("{sender}.{}", Digest::plain(message)));
        block_in_place(|| whole_file::replace(&path, message, 0o600))
    }
}
