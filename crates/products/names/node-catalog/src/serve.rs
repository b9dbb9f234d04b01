//! Answers the peers that reconcile their catalogs with this one, or that forward a write.

use crate::{
    CatalogReplica,
    sync::{CATALOG, Connection, SESSION_TIMEOUT},
};
use anyhow::ensure;
use concurrency::StreamLimits;
use identity::PublicKey;
use protocol::{
    catalog::sync::{REQUEST_ITEMS, SyncReply, SyncRequest},
    port::{Incoming, StreamError},
};

/// One peer may reconcile, and forward the writes of several clients.
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 256, strangers: 0, per_peer: 64 };

impl CatalogReplica {
    pub(crate) fn serve(self) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) = (self.home().chain.clone(), self.context.objects.streams.clone());
        chain.serve_peers(streams, CATALOG, STREAM_LIMITS, move |Incoming { peer, stream }| {
            let replica = self.clone();
            async move {
                let answering = replica.answer_all(peer, Connection(stream));
                tokio::time::timeout(SESSION_TIMEOUT, answering).await?
            }
        })
    }

    async fn answer_all(&self, peer: PublicKey, mut connection: Connection) -> anyhow::Result<()> {
        let mut next: Option<SyncRequest> = connection.receive().await?;
        while let Some(request) = next {
            let reply = match request {
                SyncRequest::Write(write) => self.write_for(peer, *write).await,
                SyncRequest::Put(records) => {
                    ensure!(records.len() <= REQUEST_ITEMS, "it sent too many records at once");
                    let results = self.merge_all(records, |_| true).await?;
                    self.note_reconciled(peer, &results);
                    SyncReply::Merged(results.iter().filter(|it| **it == Ok(true)).count() as u32)
                }
                request => self.lock().answer(&request, self.home().clock.now())?,
            };
            next = connection.send_and_receive(&reply).await?;
        }
        Ok(())
    }
}
