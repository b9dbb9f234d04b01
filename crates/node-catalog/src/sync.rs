//! Reconciles this replica with those of peers: when they connect, on a timer, and on demand.

use crate::{CatalogReplica, run_to_end};
use anyhow::{Context, bail};
use api::{ApiError, ReplicaAgreement};
use catalog::{Next, Reconciliation};
use futures::{StreamExt, stream};
use identity::{PublicKey, canonical};
use protocol::{
    catalog::sync::{MESSAGE_BYTES, SyncReply, SyncRequest},
    port::{PeerEvent, Protocol, Stream, Streams, read_frame, write_frame},
};
use serde::{Serialize, de::DeserializeOwned};
use std::{future::ready, time::Duration};
use tokio::time::timeout;

pub(crate) const CATALOG: Protocol = Protocol("/polity/catalog/1");
/// How long a peer may take for a message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a peer may take in all. The next reconciliation begins with what this one has brought.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(300);
const PEERS_AT_ONCE: usize = 4;
/// The pause before peers get the records that gossip could not take.
const OVERFLOW_PAUSE_MS: u64 = 200;
/// The pause before a peer that has just connected is asked again. It may still be starting, or its
/// ledger or this one may not know the other node yet.
const RETRY_MS: u64 = 1_000;
const FIRST_ATTEMPTS: u32 = 4;

/// A stream to a peer, with one message in each frame.
pub(crate) struct Connection(pub(crate) Stream);

impl Connection {
    pub(crate) async fn open(streams: &dyn Streams, peer: PublicKey) -> anyhow::Result<Self> {
        Ok(Self(streams.open(peer, CATALOG).await?))
    }

    pub(crate) async fn send(&mut self, message: &impl Serialize) -> anyhow::Result<()> {
        let bytes = canonical::encode(message);
        Ok(timeout(MESSAGE_TIMEOUT, write_frame(&mut self.0, &bytes)).await??)
    }

    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> anyhow::Result<Option<T>> {
        let frame = timeout(MESSAGE_TIMEOUT, read_frame(&mut self.0, MESSAGE_BYTES)).await;
        let frame = frame.context("it did not answer in time")??;
        Ok(frame.map(|bytes| canonical::parse(&bytes, MESSAGE_BYTES)).transpose()?)
    }

    pub(crate) async fn ask(&mut self, request: &SyncRequest) -> anyhow::Result<SyncReply> {
        self.send(request).await?;
        self.receive().await?.context("it closed the stream")
    }
}

impl CatalogReplica {
    pub(crate) async fn reconcile_regularly(self) -> anyhow::Result<()> {
        let connected = self.context.objects.streams.events().filter_map(|event| match event {
            PeerEvent::Up(peer) => ready(Some(peer)),
            PeerEvent::Down(_) => ready(None),
        });
        let greeting = connected.for_each_concurrent(PEERS_AT_ONCE, |peer| self.greet(peer));
        let catching_up = async {
            loop {
                self.unpublished.notified().await;
                self.home().clock.pause(OVERFLOW_PAUSE_MS).await;
                self.reconcile_with_all().await;
            }
        };
        tokio::select! {
            () = greeting => bail!("the network has closed"),
            () = catching_up => Ok(()),
            failed = self.reconcile_in_turn() => Ok(failed?),
        }
    }

    async fn greet(&self, peer: PublicKey) {
        for attempt in 0..FIRST_ATTEMPTS {
            let state = self.reconcile(peer).await;
            if !matches!(state, ReplicaAgreement::Failed | ReplicaAgreement::Diverges) {
                return;
            }
            self.home().clock.pause(RETRY_MS << attempt).await;
        }
    }

    /// Reconciles with one peer after the other, and cleans up in between.
    async fn reconcile_in_turn(&self) -> Result<(), ApiError> {
        // Nodes begin with different peers.
        let mut last = self.home().key.public();
        loop {
            self.home().clock.pause(self.config.reconcile_ms.max(1)).await;
            let peers = self.context.objects.streams.peers();
            let next = peers.iter().filter(|peer| **peer > last).min().or(peers.iter().min());
            if let Some(peer) = next {
                last = *peer;
                self.reconcile(last).await;
            }
            self.clean_up(&[]).await?;
        }
    }

    pub(crate) async fn reconcile_with_all(&self) {
        self.reconcile_with_some(usize::MAX).await;
    }

    pub async fn reconcile_with_some(&self, count: usize) {
        let each = stream::iter(self.context.objects.streams.peers())
            .take(count)
            .map(|peer| self.reconcile(peer));
        each.buffer_unordered(PEERS_AT_ONCE).count().await;
    }

    /// Reconciles with a peer, and notes the result.
    async fn reconcile(&self, peer: PublicKey) -> ReplicaAgreement {
        if !self.home().chain.is_admitted()(&peer) {
            return ReplicaAgreement::NotCompared;
        }
        let mut reconciliation =
            Reconciliation::new(self.home().key.public(), self.home().clock.now());
        let ended = timeout(SESSION_TIMEOUT, self.exchange(peer, &mut reconciliation)).await;
        let ended = ended.context("it took too long").and_then(|ended| ended);
        let state = ended.unwrap_or_else(|error| {
            self.peers.note_problem(peer, error.to_string());
            ReplicaAgreement::Failed
        });
        self.peers.change(peer, |info| {
            (info.state, info.compared) = (state, Some(self.home().clock.now()));
            info.root = reconciliation.peer_root();
            if state == ReplicaAgreement::Equal && info.forged == 0 {
                info.problem = None;
            }
        });
        if state == ReplicaAgreement::Equal {
            self.confirm_by_majority();
        }
        state
    }

    async fn exchange(
        &self,
        peer: PublicKey,
        reconciliation: &mut Reconciliation,
    ) -> anyhow::Result<ReplicaAgreement> {
        let mut connection = Connection::open(&*self.context.objects.streams, peer).await?;
        loop {
            let next = reconciliation.next(&mut self.lock());
            let request = match next {
                Next::Ask(request) => request,
                Next::Drop { ids, unsent } => {
                    self.write_anew(unsent).await?;
                    self.clean_up(&ids).await?;
                    continue;
                }
                Next::Equal => return Ok(ReplicaAgreement::Equal),
                Next::Different { moved: true } => return Ok(ReplicaAgreement::Changing),
                Next::Different { moved: false } => return Ok(ReplicaAgreement::Diverges),
                Next::PeerOutdated => return Ok(ReplicaAgreement::Outdated),
            };
            let mut reply = connection.ask(&request).await?;
            if let SyncReply::Hello { clock, .. } = &mut reply {
                let ledger = self.home().chain.ledger();
                clock.0.retain(|writer, _| ledger.catalog_writer(writer).is_some());
            }
            let records = reconciliation.receive(&mut self.lock(), request, reply)?;
            if !records.is_empty() {
                let results = self.merge_all(records, |it| reconciliation.wants(it)).await?;
                results.iter().for_each(|merged| self.note_merged(peer, merged));
            }
        }
    }

    /// Drops these records, expired deletions, and what removed nodes wrote after their removal.
    async fn clean_up(&self, ids: &[identity::Digest]) -> Result<(), ApiError> {
        let mut journal = self.journal.clone().lock_owned().await;
        let ledger = self.home().chain.ledger();
        let (sync_state, rewritten) = {
            let mut catalog = self.lock();
            ids.iter().for_each(|id| catalog.forget(id));
            catalog.expire(self.home().clock.now());
            let mut has_dropped = !ids.is_empty();
            for (node, _) in ledger.roster().removed_nodes() {
                let until = ledger.catalog_writer(node).map(|(_, until)| until);
                has_dropped |= catalog.forget_after(*node, until.unwrap_or_default());
            }
            let rewrites = has_dropped || journal.is_wasteful(catalog.record_count());
            let all = rewrites.then(|| catalog.records(None).cloned().collect::<Vec<_>>());
            (catalog.sync_state().clone(), all)
        };
        let me = self.home().key.public();
        run_to_end(async move {
            match rewritten {
                Some(records) => journal.rewrite(&records, sync_state).await,
                None => journal.update(sync_state, &me).await,
            }
        })
        .await
    }
}
