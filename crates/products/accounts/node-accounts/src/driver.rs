//! Decides when this node exchanges entries, and with whom. Without new entries it does nothing.

use crate::{
    AccountService,
    deliveries::price_of,
    outbox::Usage,
    store::{AccountStore, Changes, owner_of},
};
use api::ApiError;
use concurrency::lock;
use futures::{StreamExt, stream::FuturesUnordered};
use identity::PublicKey;
use node_core::home::other_voters;
use protocol::{accounts::Account, port::PeerEvent};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

/// Changes gather this long for one exchange. The pause doubles with each failure, up to an hour.
const PAUSE: Duration = Duration::from_secs(1);
const MAX_DOUBLINGS: u32 = 12;
pub(crate) const MAX_SESSIONS: usize = 16;
/// The number of an owner's nodes that hear of an entry directly.
const CONTACTS: usize = 3;
/// How often a running job is billed, with a price and without one.
const PRICED_INTERVAL: Duration = Duration::from_secs(10);
const FREE_INTERVAL: Duration = Duration::from_secs(600);

impl AccountService {
    pub(crate) async fn exchange_changes(self: Arc<Self>) -> anyhow::Result<()> {
        let (this, store) = (&*self, self.store.wait().await);
        let mut events = self.home.streams.events();
        // The time of each peer's next exchange, and the failures so far.
        let mut due: BTreeMap<PublicKey, (Instant, u32)> = BTreeMap::new();
        let (mut sessions, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
        let mut peers = BTreeSet::new();
        loop {
            let changes = std::mem::take(&mut *lock(&store.changes));
            peers.extend(self.recipients(store, changes));
            for peer in std::mem::take(&mut peers) {
                let soon = Instant::now() + PAUSE;
                due.insert(peer, (due.get(&peer).map_or(soon, |it| it.0.min(soon)), 0));
            }
            let idle = due.iter().filter(|(peer, _)| !busy.contains(*peer));
            let next = idle.map(|(peer, (at, failures))| (*at, *peer, *failures)).min();
            let next = next.filter(|_| busy.len() < MAX_SESSIONS);
            tokio::select! {
                () = store.changed.notified() => {}
                Some(event) = events.next() => {
                    if let PeerEvent::Up(peer) = event
                        && (due.contains_key(&peer) || self.shares_entries(store, peer))
                    {
                        peers.insert(peer);
                    }
                }
                Some((_, peer, failures)) = async { sleep_until(next?.0).await; next } => {
                    due.remove(&peer);
                    if store.chain.admits(&peer) {
                        busy.insert(peer);
                        sessions.push(async move { (peer, failures, this.exchange(peer).await) });
                    } else if let Some(owner) = owner_of(&store.chain, &peer) {
                        peers.extend(self.contacts(store, owner));
                    }
                }
                Some((peer, failures, is_complete)) = sessions.next() => {
                    busy.remove(&peer);
                    if !is_complete {
                        let failures = MAX_DOUBLINGS.min(failures + 1);
                        let at = Instant::now() + PAUSE * 2_u32.pow(failures);
                        due.entry(peer).or_insert((at, failures));
                    }
                }
            }
        }
    }

    /// Whether this node has entries that a new or restored peer may lack.
    fn shares_entries(&self, store: &AccountStore, peer: PublicKey) -> bool {
        let keeps_accounts = !self.home.is_local(&peer) && !store.chain.is_temporary(&peer);
        let owner = owner_of(&store.chain, &peer).filter(|_| keeps_accounts);
        let accounts = &lock(&store.state).accounts;
        owner.is_some_and(|owner| match owner == store.owner {
            true => !accounts.accounts().is_empty(),
            false => accounts.account(owner) != Account::new(owner),
        })
    }

    fn recipients(&self, store: &AccountStore, changes: Changes) -> BTreeSet<PublicKey> {
        let Changes { accounts, mut nodes } = changes;
        for (other, is_own) in accounts {
            let (voters, votes) = other_voters(&self.home.cluster, store.key.public());
            nodes.extend(voters.into_iter().chain(self.contacts(store, store.owner)));
            if is_own {
                nodes.extend(self.contacts(store, other));
            }
            // Every machine needs the balance to enforce a credit.
            if is_own || votes && lock(&store.state).accounts.account(other).credit_given.is_some()
            {
                nodes.extend(self.remote_nodes(store, store.owner));
            }
        }
        nodes
    }

    /// The owner's nodes outside this process, the connected ones first.
    pub(crate) fn remote_nodes(&self, store: &AccountStore, owner: PublicKey) -> Vec<PublicKey> {
        let (mut nodes, peers) = (store.nodes_of(owner), self.home.streams.peers());
        nodes.retain(|node| *node != store.key.public() && !self.home.is_local(node));
        nodes.sort_by_cached_key(|node| !peers.contains(node));
        nodes
    }

    pub(crate) fn contacts(&self, store: &AccountStore, owner: PublicKey) -> Vec<PublicKey> {
        self.remote_nodes(store, owner).into_iter().take(CONTACTS).collect()
    }

    pub(crate) async fn bill_running_jobs(self: Arc<Self>) -> anyhow::Result<()> {
        let (mut tasks, mut billed_free) = (self.home.watch_tasks(), Instant::now());
        loop {
            sleep(PRICED_INTERVAL).await;
            tasks.mark_unchanged();
            let with_free = billed_free.elapsed() >= FREE_INTERVAL;
            if with_free {
                billed_free = Instant::now();
            }
            if let Err(error) = self.collect_usage(with_free).await {
                tracing::warn!(%error, "the running jobs will be billed later");
            }
            tasks.changed().await?;
        }
    }

    /// On the cluster's leader, puts the agreed tasks of the running jobs into the outbox.
    pub(crate) async fn collect_usage(&self, with_free: bool) -> Result<(), ApiError> {
        let cluster = self.home.cluster.clone();
        let collect = move |store: &AccountStore| {
            let (mut outbox, mut usages) = (lock(&store.outbox), Vec::new());
            let leads = cluster.leader() == Some(store.key.public());
            cluster.read_local(|work| {
                outbox.seen.retain(|job, _| work.job(job).is_some());
                for (job, record) in work.jobs() {
                    if leads && (with_free || !price_of(record.order()).is_zero()) {
                        usages.extend(Usage::of(record, outbox.seen.entry(*job).or_default()));
                    }
                }
            });
            store.owe(&mut outbox, usages)
        };
        self.store.wait().await.run(collect).await
    }
}
