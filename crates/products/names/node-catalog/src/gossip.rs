//! Tells all nodes about new records at once. Reconciliation finds those that gossip loses.

use crate::CatalogReplica;
use anyhow::bail;
use bytes::Bytes;
use catalog::CheckedRecord;
use futures::StreamExt;
use identity::canonical;
use protocol::{
    DAY_MS, limits,
    port::{Gossip, GossipError, Message, Topic},
};
use std::sync::Arc;
use tokio::sync::mpsc;

const RECORDS: Topic = Topic("polity/catalog/1");
/// Records that wait for gossip.
pub(crate) const QUEUE_RECORDS: usize = 4_096;
/// A message takes no further record beyond this. With that record it stays within 64 KiB.
const MESSAGE_BYTES: usize = 24 << 10;
/// The pause after each message, in which further records gather. It leaves most of a node's rate of
/// gossip to the ledger.
const PAUSE_MS: u64 = 25;
/// Messages whose records share one write to disk.
const MESSAGES_AT_ONCE: usize = 64;
/// Older records are stale, and could be replays of deleted ones.
const MAX_AGE_MS: u64 = DAY_MS;

impl CatalogReplica {
    pub(crate) fn publish(&self, record: Bytes) {
        if self.to_publish.try_send(record).is_err() {
            self.unpublished.notify_one();
        }
    }

    pub(crate) async fn gossip(
        self,
        gossip: Arc<dyn Gossip>,
        records: mpsc::Receiver<Bytes>,
    ) -> anyhow::Result<()> {
        tokio::select! {
            () = self.send(&*gossip, records) => Ok(()),
            failed = self.listen(&*gossip) => failed,
        }
    }

    async fn send(&self, gossip: &dyn Gossip, mut records: mpsc::Receiver<Bytes>) {
        while let Some(first) = records.recv().await {
            let (mut bytes, mut batch) = (first.len(), vec![first]);
            while bytes < MESSAGE_BYTES
                && let Ok(record) = records.try_recv()
            {
                bytes += record.len();
                batch.push(record);
            }
            match gossip.publish(RECORDS, canonical::encode(&batch).into()) {
                Ok(()) => {}
                Err(GossipError::NoPeers) if self.context.objects.streams.peers().is_empty() => {}
                Err(_) => self.unpublished.notify_one(),
            }
            self.home().clock.pause(PAUSE_MS).await;
        }
    }

    async fn listen(&self, gossip: &dyn Gossip) -> anyhow::Result<()> {
        let mut batches = gossip.subscribe(RECORDS).ready_chunks(MESSAGES_AT_ONCE);
        while let Some(messages) = batches.next().await {
            let (mut sources, mut records) = (Vec::new(), Vec::new());
            let is_admitted = self.home().chain.is_admitted();
            for Message { source, bytes } in
                messages.into_iter().filter(|it| is_admitted(&it.source))
            {
                match canonical::decode::<Vec<Bytes>>(&bytes, 2 * limits::CATALOG_RECORD_BYTES) {
                    Ok(more) => records.extend(more),
                    Err(error) => self.peers.note_problem(source, error.to_string()),
                }
                sources.resize(records.len(), source);
            }
            let now = self.home().clock.now();
            let is_recent =
                |record: &CheckedRecord| now.since_ms(record.number.time()) < MAX_AGE_MS;
            let results = self.merge_all(records, is_recent).await?;
            sources.into_iter().zip(results).for_each(|(source, it)| self.note_merged(source, &it));
        }
        bail!("the network has closed")
    }
}
