//! Accepts the streams of other validators and reads frames from them.

use super::{
    channel_kind::ChannelKind,
    peer_table::{Peer, PeerTable},
    welcome,
};
use crate::convert::Key;
use bytes::Bytes;
use commonware_macros::select;
use commonware_runtime::{Handle, Spawner};
use futures::{StreamExt, io::BufReader};
use identity::PublicKey;
use protocol::port::{Events, Incoming, Offence, Stream, read_frame};
use std::{collections::BTreeMap, io, sync::Arc};
use tokio::sync::mpsc;

/// Accepts the streams of one channel.
pub(super) struct Acceptor {
    pub(super) table: Arc<PeerTable>,
    pub(super) kind: ChannelKind,
    pub(super) limit: usize,
    pub(super) inbox: mpsc::Sender<(Key, Bytes)>,
    /// Gets the reason when no more streams will arrive.
    pub(super) end: mpsc::Sender<String>,
}

impl Acceptor {
    /// Reads from the newest stream of each validator and drops an older one.
    pub(super) async fn run(self, context: impl Spawner, mut incoming: Events<Incoming>) {
        let mut readers: BTreeMap<PublicKey, Handle<()>> = BTreeMap::new();
        while let Some(Incoming { peer: name, stream }) = incoming.next().await {
            let Some(peer) = self.table.find(&name) else {
                self.refuse(&context, name, stream);
                continue;
            };
            if peer.is_blocked() {
                continue;
            }
            let (table, peer) = (self.table.clone(), peer.clone());
            let (limit, inbox) = (self.limit, self.inbox.clone());
            let reader = context.child("reader").spawn(move |_| async move {
                let mut blocked = peer.blocked.subscribe();
                select! {
                    _ = blocked.wait_for(|blocked| *blocked) => {},
                    ended = read(&table, &peer, limit, stream, inbox) => {
                        handle_end(&table, &peer, ended);
                    },
                }
            });
            if let Some(older) = readers.insert(name, reader) {
                older.abort();
            }
        }
        // This must come before the channel closes, or the engine would stop without the reason.
        let reason = format!("no more streams arrive for {}", self.kind.protocol());
        if self.end.try_send(reason).is_err() {
            tracing::debug!("consensus stopped before its streams ended");
        }
    }

    /// Refuses a stream of a node that is not a validator of this epoch. A validator of another one
    /// learns which epoch this is.
    fn refuse(&self, context: &impl Spawner, name: PublicKey, mut stream: Stream) {
        if !self.table.epochs.may_be_validator(&name) {
            // It is not an offence: the node may be a validator of an epoch that this one does not
            // know of yet.
            tracing::debug!(peer = ?name, "refused a stream of a node that is not a validator");
            if self.kind == ChannelKind::Votes {
                self.table.report_later_epoch(name);
            }
            return;
        }
        let epoch = self.table.epochs.present().get();
        context.child("refusal").spawn(move |_| async move {
            if let Err(error) = welcome::write(&mut stream, epoch).await {
                tracing::debug!(peer = ?name, %error, "a former validator did not wait for the epoch");
            }
        });
    }
}

async fn read(
    table: &PeerTable,
    peer: &Peer,
    limit: usize,
    mut stream: Stream,
    inbox: mpsc::Sender<(Key, Bytes)>,
) -> io::Result<()> {
    welcome::write(&mut stream, table.epochs.present().get()).await?;
    let mut stream = BufReader::new(stream);
    while let Some(frame) = read_frame(&mut stream, limit).await? {
        if inbox.send((peer.key.clone(), frame)).await.is_err() {
            break;
        }
    }
    Ok(())
}

fn handle_end(table: &PeerTable, peer: &Peer, ended: io::Result<()>) {
    match ended {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            table.block(&peer.name, Offence::Oversized);
        }
        Err(error) => {
            tracing::debug!(peer = ?peer.name, %error, "the stream of a validator failed")
        }
        Ok(()) => {}
    }
}
