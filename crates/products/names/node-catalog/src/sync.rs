//! Reconciles this replica with those of neighbours: when they are new, on a timer, and on demand.

use crate::{CatalogReplica, Merged, run_to_end};
use anyhow::{Context, bail};
use api::{ApiError, ReplicaAgreement};
use catalog::{Catalog, Next, Reconciliation};
use concurrency::StallGuard;
use futures::{StreamExt, stream};
use identity::{PublicKey, canonical};
use protocol::{
    Time,
    catalog::{
        CLOCK_DRIFT_MS,
        sync::{MESSAGE_BYTES, SyncReply, SyncRequest},
    },
    port::{Protocol, Stream, Streams, read_frame, write_frame},
};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

pub(crate) const CATALOG: Protocol = Protocol("/polity/catalog/1");
/// How long a peer may be silent.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a peer may take in all. The next reconciliation begins with what this one has brought.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(300);
const PEERS_AT_ONCE: usize = 4;
/// The maximum number of peers in one round of reconciliations.
const ROUND_PEERS: usize = 16;
/// The pause after a round that passes on repairs. During many writes each round finds records that
/// gossip is about to bring.
const PASS_ON_PAUSE_MS: u64 = 5_000;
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

    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> anyhow::Result<Option<T>> {
        read_message(StallGuard::new(&mut self.0, MESSAGE_TIMEOUT)).await
    }

    /// One guard covers both messages, because the first may still be in buffers after the write.
    pub(crate) async fn send_and_receive<T: DeserializeOwned>(
        &mut self,
        message: &impl Serialize,
    ) -> anyhow::Result<Option<T>> {
        let mut stream = StallGuard::new(&mut self.0, MESSAGE_TIMEOUT);
        write_frame(&mut stream, &canonical::encode(message)).await?;
        read_message(stream).await
    }

    pub(crate) async fn ask(&mut self, request: &SyncRequest) -> anyhow::Result<SyncReply> {
        self.send_and_receive(request).await?.context("it closed the stream")
    }
}

async fn read_message<T: DeserializeOwned>(
    mut stream: StallGuard<&mut Stream>,
) -> anyhow::Result<Option<T>> {
    let frame = read_frame(&mut stream, MESSAGE_BYTES).await?;
    Ok(frame.map(|bytes| canonical::parse(&bytes, MESSAGE_BYTES)).transpose()?)
}

impl CatalogReplica {
    pub(crate) async fn reconcile_regularly(self) -> anyhow::Result<()> {
        let (chain, streams) = (&self.home().chain, &self.context.objects.streams);
        let mut greeted = BTreeSet::new();
        let new = chain.member_neighbours(streams.clone()).flat_map(move |neighbours| {
            let new = &neighbours - &greeted;
            greeted = neighbours;
            stream::iter(new)
        });
        let greeting = new.for_each_concurrent(PEERS_AT_ONCE, |peer| self.greet(peer));
        let passing_on = async {
            loop {
                self.repaired.notified().await;
                // In a full mesh the source of the records reaches all nodes itself.
                if chain.ledger().roster().nodes().count() > streams.neighbours().len() + 1 {
                    self.home().clock.pause(OVERFLOW_PAUSE_MS).await;
                    self.reconcile_with_neighbours().await;
                    self.home().clock.pause(PASS_ON_PAUSE_MS).await;
                }
            }
        };
        let catching_up = async {
            loop {
                self.unpublished.notified().await;
                self.home().clock.pause(OVERFLOW_PAUSE_MS).await;
                self.reconcile_with_neighbours().await;
            }
        };
        tokio::select! {
            () = greeting => bail!("the network has closed"),
            () = catching_up => Ok(()),
            () = passing_on => Ok(()),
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
            if !self.context.objects.streams.neighbours().contains(&peer) {
                return;
            }
        }
    }

    /// Reconciles with one neighbour after the other, and cleans up in between.
    async fn reconcile_in_turn(&self) -> Result<(), ApiError> {
        // Nodes begin with different peers.
        let mut last = self.home().key.public();
        let mut last_member = last;
        loop {
            self.home().clock.pause(self.config.reconcile_ms.max(1)).await;
            let peers = self.context.objects.streams.neighbours();
            let next = peers.iter().filter(|peer| **peer > last).min().or(peers.iter().min());
            if let Some(peer) = next {
                last = *peer;
                self.reconcile(last).await;
            }
            // If all nodes were away, it takes most of the roster to confirm this replica.
            let is_outdated = self.lock().is_outdated(self.home().clock.now());
            if is_outdated {
                let members = self.members_after(last_member);
                last_member = members.last().copied().unwrap_or(last_member);
                self.reconcile_with(members).await;
            }
            self.clean_up(&[]).await?;
        }
    }

    /// One round of the other nodes of the roster, as a ring.
    fn members_after(&self, last: PublicKey) -> Vec<PublicKey> {
        let (me, ledger) = (self.home().key.public(), self.home().chain.ledger());
        let mut members: Vec<_> = ledger.roster().nodes().map(|(node, _)| *node).collect();
        members.retain(|node| *node != me);
        members.sort_by_key(|node| (*node <= last, *node));
        members.truncate(ROUND_PEERS);
        members
    }

    async fn reconcile_with_neighbours(&self) {
        let mut neighbours = self.context.objects.streams.neighbours();
        // All nodes of older versions are neighbours. Each node chooses others among them.
        let me = self.home().key.public();
        neighbours.sort_by_key(|node| (*node <= me, *node));
        neighbours.truncate(ROUND_PEERS);
        self.reconcile_with(neighbours).await;
    }

    /// Reconciles with all connected peers, because a user asks for it.
    pub(crate) async fn reconcile_with_all(&self) {
        self.reconcile_with_some(usize::MAX).await;
    }

    /// Reconciles with this many connected peers, neighbours first.
    pub async fn reconcile_with_some(&self, count: usize) {
        let streams = &self.context.objects.streams;
        let (mut peers, neighbours) = (streams.peers(), streams.neighbours());
        peers.sort_by_key(|peer| !neighbours.contains(peer));
        peers.truncate(count);
        self.reconcile_with(peers).await;
    }

    async fn reconcile_with(&self, peers: Vec<PublicKey>) {
        let each = stream::iter(peers).map(|peer| self.reconcile(peer));
        each.buffer_unordered(PEERS_AT_ONCE).count().await;
    }

    /// Notes what became of the records that a reconciliation has brought.
    pub(crate) fn note_reconciled(&self, peer: PublicKey, results: &[Merged]) {
        for merged in results {
            self.note_merged(peer, merged);
        }
        if results.contains(&Ok(true)) {
            self.repaired.notify_one();
        }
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
                    self.rewrite_records(unsent).await?;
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
                self.note_reconciled(peer, &results);
            }
        }
    }

    /// The time, if the last block and the clock of a peer agree with it. The block alone is not
    /// enough, because the ledger of a single owner follows a slow clock back.
    fn confirmed_time(&self) -> Option<Time> {
        let now = self.home().clock.now();
        let is_near = |time_ms: u64| time_ms.abs_diff(now.0) <= CLOCK_DRIFT_MS / 2;
        let peers = self.context.objects.streams.neighbours();
        let has_peer = peers
            .iter()
            .filter(|peer| self.home().chain.admits(peer))
            .filter_map(|peer| self.peer_info.of(peer))
            .any(|info| is_near(info.about.at.0.saturating_add_signed(info.about.ahead_ms)));
        (has_peer && is_near(self.home().chain.ledger().tip().time.0)).then_some(now)
    }

    /// Returns whether the catalog had records from the future.
    fn redate(&self, catalog: &mut Catalog, ledger: &ledger::Ledger, now: Time) -> bool {
        let (key, roster) = (&self.home().key, ledger.roster());
        let owner = roster.owner_of(&key.public());
        let own_nodes = roster.nodes().filter(|(node, _)| roster.represented_owner(node) == owner);
        let dropped = catalog.redate(key, ledger.network(), own_nodes.count() > 1, now);
        for record in &dropped {
            tracing::warn!(name = %record.key, deleted = record.is_deletion(),
                "this name was changed while a clock was ahead; check its present value");
        }
        if !dropped.is_empty() {
            self.unpublished.notify_one();
            self.keys_changed.send_replace(());
            self.trust_changed.send_replace(());
        }
        !dropped.is_empty()
    }

    /// Drops these records, expired deletions, and what removed nodes wrote after their removal.
    /// Corrects the dates that a fast clock has written.
    async fn clean_up(&self, ids: &[identity::Digest]) -> Result<(), ApiError> {
        let mut journal = self.journal.clone().lock_owned().await;
        let ledger = self.home().chain.ledger();
        let confirmed_time = self.confirmed_time();
        let (sync_state, rewritten) = {
            let mut catalog = self.lock();
            ids.iter().for_each(|id| catalog.forget(id));
            catalog.expire(self.home().clock.now());
            let mut has_dropped = !ids.is_empty();
            for (node, _) in ledger.roster().removed_nodes() {
                let until = ledger.catalog_writer(node).map(|(_, until)| until);
                has_dropped |= catalog.forget_after(*node, until.unwrap_or_default());
            }
            if let Some(now) = confirmed_time {
                has_dropped |= self.redate(&mut catalog, &ledger, now);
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

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncRead, AsyncWrite};
    use std::{
        collections::VecDeque,
        io::{self, Read},
        pin::Pin,
        task::{self, Poll, ready},
    };
    use tokio::time::{Interval, interval};

    /// Returns what was written to it, at most 2,000 bytes at each tick.
    struct SlowEcho(VecDeque<u8>, Interval);

    impl AsyncRead for SlowEcho {
        fn poll_read(
            mut self: Pin<&mut Self>,
            context: &mut task::Context<'_>,
            buffer: &mut [u8],
        ) -> Poll<io::Result<usize>> {
            ready!(self.1.poll_tick(context));
            let count = buffer.len().min(2_000);
            Poll::Ready(self.0.read(&mut buffer[..count]))
        }
    }

    impl AsyncWrite for SlowEcho {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut task::Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.0.extend(bytes);
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_message_arrives_and_a_trickling_one_fails() {
        let message = "x".repeat(1 << 20);
        for (tick_ms, arrives) in [(100, true), (5_000, false)] {
            let echo = SlowEcho(VecDeque::new(), interval(Duration::from_millis(tick_ms)));
            let answer = Connection(Box::new(echo)).send_and_receive::<String>(&message).await;
            assert_eq!(answer.is_ok_and(|text| text.as_ref() == Some(&message)), arrives);
        }
    }
}
