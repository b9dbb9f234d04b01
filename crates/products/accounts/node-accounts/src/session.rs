//! One exchange with a peer: each side fetches the entries that it lacks, and offers its bills.

use crate::{
    AccountService,
    deliveries::price_of,
    incoming::{MAX_SKEW_MS, is_acceptable, is_postdated, stored_bytes},
    record_file::decode,
    store::{AccountStore, State, owner_of},
    wire::{ACCOUNTS, BATCH_BYTES, Connection, Cursor, Message, Offer, PAGE_IDS},
};
use anyhow::{Context, bail, ensure};
use concurrency::lock;
use identity::{Digest, PublicKey, canonical};
use protocol::{
    DAY_MS, ProvenValidators,
    accounts::{ACCOUNT_RULES, Entry},
    port::{Stream, StreamError},
};
use std::{collections::BTreeSet, io, sync::Arc, time::Duration};
use tokio::time::timeout;

/// The next session continues where this one ended.
const SESSION_TIMEOUT: Duration = Duration::from_secs(120);
/// How long free usage waits for its node after its order has expired. Debts wait forever.
const FREE_USAGE_MS: u64 = 30 * DAY_MS;
const UNEXPECTED: &str = "it sent an unexpected message";

struct Session<'a> {
    service: &'a AccountService,
    store: &'a Arc<AccountStore>,
    peer: PublicKey,
    /// The peer's owner.
    other: PublicKey,
    connection: Connection,
}

impl AccountService {
    /// Returns whether nothing is left to do with this peer.
    pub(crate) async fn exchange(&self, peer: PublicKey) -> bool {
        let exchange = async {
            let stream = match self.home.streams.open(peer, ACCOUNTS).await {
                // An earlier version keeps no accounts. Under later rules the peer is only starting.
                Err(StreamError::Unsupported(..))
                    if self.home.chain.ledger().rules() < ACCOUNT_RULES =>
                {
                    let store = self.store.wait().await;
                    return Ok(store.run(move |store| Ok(store.forget_free_usage(peer))).await?);
                }
                opened => opened?,
            };
            let mut session = self.session(peer, stream).await?;
            let is_complete = session.lead().await?;
            session.follow().await?;
            anyhow::Ok(is_complete)
        };
        within_timeout(peer, Box::pin(exchange)).await
    }

    pub(crate) async fn serve(&self, peer: PublicKey, stream: Stream) {
        let exchange = async {
            let mut session = self.session(peer, stream).await?;
            session.follow().await?;
            session.lead().await
        };
        within_timeout(peer, Box::pin(exchange)).await;
    }

    async fn session(&self, peer: PublicKey, stream: Stream) -> anyhow::Result<Session<'_>> {
        let store = self.store.wait().await;
        let other = store.chain.ledger().roster().represented_owner(&peer);
        let other = other.context("it acts for no owner")?;
        Ok(Session { service: self, store, peer, other, connection: Connection(stream) })
    }
}

async fn within_timeout(
    peer: PublicKey,
    exchange: futures::future::BoxFuture<'_, anyhow::Result<bool>>,
) -> bool {
    let ended = timeout(SESSION_TIMEOUT, exchange).await.unwrap_or_else(|late| Err(late.into()));
    ended.unwrap_or_else(|error| {
        tracing::debug!(peer = %peer.short(), %error, "an exchange of account entries ended early");
        false
    })
}

impl Session<'_> {
    async fn lead(&mut self) -> anyhow::Result<bool> {
        let (peer, other) = (self.peer, self.other);
        let mut is_complete = self.pull().await?;
        let offers = move |store: &AccountStore| Ok(store.offers(peer, other));
        let batches = self.store.run(offers).await?;
        if !batches.is_empty() {
            for batch in batches {
                self.connection.ask(Message::Offers(batch)).await?;
            }
            is_complete = self.pull().await? & self.store.run(offers).await?.is_empty();
        }
        self.connection.send(Message::Done).await?;
        Ok(is_complete)
    }

    /// Returns whether all entries were valid. Some become valid with a later block or time.
    async fn pull(&mut self) -> anyhow::Result<bool> {
        let mut cursor = lock(&self.service.cursors).get(&self.peer).copied().flatten();
        let (other, mut are_valid) = (self.other, true);
        loop {
            let Message::Ids(mut ids, next) = self.connection.ask(Message::List(cursor)).await?
            else {
                bail!(UNEXPECTED)
            };
            ensure!(ids.len() <= PAGE_IDS, UNEXPECTED);
            let is_last = ids.len() < PAGE_IDS;
            let unknown = |store: &AccountStore| {
                let log = lock(&store.entries);
                ids.retain(|id| log.index.row(id).is_none());
                Ok(ids)
            };
            let mut missing = self.store.run(unknown).await?;
            while !missing.is_empty() {
                self.charge(0)?;
                let Message::Entries(entries) =
                    self.connection.ask(Message::Get(missing.clone())).await?
                else {
                    bail!(UNEXPECTED)
                };
                ensure!((1..=missing.len()).contains(&entries.len()), UNEXPECTED);
                missing.drain(..entries.len());
                self.charge(stored_bytes(&entries))?;
                let validators = self.store.validators().await?;
                are_valid &=
                    self.store.run(move |store| store.merge(other, entries, &validators)).await?;
            }
            cursor = next;
            if are_valid {
                lock(&self.service.cursors).insert(self.peer, cursor);
            }
            if is_last {
                return Ok(are_valid);
            }
        }
    }

    async fn follow(&mut self) -> anyhow::Result<()> {
        let (store, other) = (self.store, self.other);
        loop {
            let reply = match self.connection.receive().await? {
                Message::List(cursor) => {
                    store.run(move |store| Ok(store.list(other, cursor))).await?
                }
                Message::Get(ids) => store.run(move |store| store.get(other, &ids)).await?,
                Message::Offers(offers) => {
                    self.charge(0)?;
                    let validators = store.validators().await?;
                    let signed =
                        store.run(move |store| store.countersign(other, offers, &validators));
                    let bytes = signed.await?;
                    self.charge(bytes)?;
                    Message::Answer { refusal: None }
                }
                Message::Paid { amount, reference } => {
                    let confirmed = self.service.confirm_payment(other, amount, reference).await;
                    Message::Answer { refusal: confirmed.err().map(|error| error.message) }
                }
                Message::Done => return Ok(()),
                Message::Ids(..) | Message::Entries(_) | Message::Answer { .. } => {
                    bail!(UNEXPECTED)
                }
            };
            self.connection.send(reply).await?;
        }
    }

    fn charge(&self, bytes: usize) -> Result<(), api::ApiError> {
        if self.other == self.store.owner { Ok(()) } else { self.service.charge(self.other, bytes) }
    }
}

impl AccountStore {
    /// An owner sees its own account with this one, and no other.
    fn may_see(&self, viewer: PublicKey, account: PublicKey) -> bool {
        viewer == self.owner || viewer == account
    }

    fn list(&self, viewer: PublicKey, cursor: Cursor) -> Message {
        let log = lock(&self.entries);
        let rows = &log.index.rows;
        let fits = |(count, id): &(u64, Digest)| {
            rows.get((*count as usize).wrapping_sub(1)).is_some_and(|row| row.id == *id)
        };
        let (mut cursor, mut ids) = (cursor.filter(fits), Vec::new());
        let read = cursor.map_or(0, |(count, _)| count);
        let later = (read + 1..).zip(&rows[read as usize..]);
        for (count, row) in later.filter(|(_, row)| self.may_see(viewer, row.other)).take(PAGE_IDS)
        {
            ids.push(row.id);
            cursor = Some((count, row.id));
        }
        Message::Ids(ids, cursor)
    }

    fn get(&self, viewer: PublicKey, ids: &[Digest]) -> io::Result<Message> {
        let (log, mut entries, mut bytes) = (lock(&self.entries), Vec::new(), 0);
        let visible = |id| log.index.row(id).filter(|row| self.may_see(viewer, row.other));
        for row in ids.iter().map_while(visible) {
            let record = log.read(row)?;
            entries.push(decode(&record)?);
            bytes += record.len();
            if bytes >= BATCH_BYTES {
                break;
            }
        }
        Ok(Message::Entries(entries))
    }

    fn merge(
        &self,
        sender: PublicKey,
        mut entries: Vec<Entry>,
        validators: &ProvenValidators,
    ) -> io::Result<bool> {
        let (sent, now) = (entries.len(), self.clock.now());
        entries.retain(|entry| self.check(entry, validators).is_ok());
        entries.retain(|entry| sender == self.owner || !is_postdated(entry, now));
        let are_valid = entries.len() == sent;
        let (valid, mut log) = (entries.len(), lock(&self.entries));
        entries.retain(|entry| sender == self.owner || self.accepts_from(sender, entry));
        if entries.len() < valid {
            tracing::warn!(owner = %sender.short(), "refused account entries that no current machine of yours confirms; compare your statements");
        }
        self.add(&mut log, entries, false)?;
        Ok(are_valid)
    }

    fn accepts_from(&self, sender: PublicKey, entry: &Entry) -> bool {
        let is_member = |node: &PublicKey| self.chain.admits(node);
        entry.other_party(self.owner) == Some(sender)
            && is_acceptable(entry, self.owner, &lock(&self.state).accounts, &is_member)
    }

    /// Whether `signer` answers for the work of `node`: any machine of the owner does for a removed one.
    fn signs_for(&self, signer: PublicKey, node: PublicKey) -> bool {
        signer == node
            || !self.chain.admits(&node)
                && owner_of(&self.chain, &node) == owner_of(&self.chain, &signer)
    }

    /// The bills for a peer, in batches. Removes from the outbox what has a bill already.
    fn offers(&self, peer: PublicKey, creditor: PublicKey) -> Vec<Vec<Offer>> {
        let time = self.clock.now();
        let (mut batches, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
        lock(&self.outbox).usages.retain_mut(|usage| {
            if price_of(&usage.order).is_zero()
                && time.since_ms(usage.order.payload.expires) > FREE_USAGE_MS
            {
                return false;
            }
            if !self.signs_for(peer, usage.node) {
                return true;
            }
            if !usage.remove_billed(&lock(&self.state).accounts) {
                return false;
            }
            let debtor = usage.bill(creditor, time).sign(self.chain.network(), &self.key);
            batch.push(Offer { usage: usage.clone(), time, debtor });
            bytes += canonical::encode(usage).len();
            if bytes >= BATCH_BYTES {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
            true
        });
        batches.extend((!batch.is_empty()).then_some(batch));
        batches
    }

    /// Returns whether the outbox has nothing else for the node.
    fn forget_free_usage(&self, node: PublicKey) -> bool {
        let mut outbox = lock(&self.outbox);
        outbox.usages.retain(|usage| usage.node != node || !price_of(&usage.order).is_zero());
        !outbox.nodes().contains(&node)
    }

    /// Signs and stores the bills that agree with this machine's records. Returns their size.
    fn countersign(
        &self,
        sender: PublicKey,
        offers: Vec<Offer>,
        validators: &ProvenValidators,
    ) -> io::Result<usize> {
        let (mut log, now) = (lock(&self.entries), self.clock.now());
        let (mut entries, mut replicas) = (Vec::new(), BTreeSet::new());
        for Offer { usage, time, debtor } in offers {
            let bill = usage.bill(self.owner, time);
            let is_proper = bill.debtor == sender
                && time.0.abs_diff(now.0) <= MAX_SKEW_MS
                && self.signs_for(self.key.public(), usage.node);
            let creditor = bill.sign(self.chain.network(), &self.key);
            let entry = Entry::Bill { bill, debtor, creditor };
            if is_proper && self.check(&entry, validators).is_ok() {
                let State { accounts, deliveries } = &*lock(&self.state);
                if deliveries.confirms(accounts, &usage, now)
                    && usage.lines().all(|(replica, _)| replicas.insert(replica))
                {
                    entries.push(entry);
                }
            }
        }
        let bytes = stored_bytes(&entries);
        self.add(&mut log, entries, false).map(|()| bytes)
    }
}
