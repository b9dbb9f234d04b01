//! This machine's copy of its owner's accounts, which the worker and the home consult.

use crate::{
    deliveries::{Deliveries, price_of},
    entry_log::EntryLog,
    outbox::{Outbox, Usage},
};
use accounts::Accounts;
use api::{ApiError, Code, Reply};
use concurrency::{blocking, lock};
use disk::{Disk, RealDisk};
use futures::FutureExt;
use identity::{PublicKey, SecretKey, Signed};
use node_core::{
    accounting::Bookkeeper,
    chain::Chain,
    errors::{internal, refused},
    home::Home,
    metrics::MetricsText,
};
use protocol::{
    Job, JobId, NoResult, Outcome, ProvenValidators, Reveal, TaskIndex,
    accounts::{Account, Amount, Entry, Sum},
    port::Clock,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::{Arc, Mutex},
};
use tokio::sync::Notify;
use work::JobRecord;

/// Lock `entries` or `outbox` first, and only on threads for blocking work.
pub(crate) struct AccountStore {
    pub(crate) key: SecretKey,
    pub(crate) owner: PublicKey,
    pub(crate) chain: Chain,
    pub(crate) clock: Arc<dyn Clock>,
    price: Amount,
    pub(crate) entries: Mutex<EntryLog>,
    pub(crate) outbox: Mutex<Outbox>,
    pub(crate) state: Mutex<State>,
    pub(crate) changes: Mutex<Changes>,
    pub(crate) changed: Notify,
}

pub(crate) struct State {
    pub(crate) accounts: Accounts,
    pub(crate) deliveries: Deliveries,
}

/// The changes that other nodes have not heard of yet.
#[derive(Default)]
pub(crate) struct Changes {
    /// Accounts with new entries, and whether this machine made one without the other side.
    pub(crate) accounts: BTreeMap<PublicKey, bool>,
    /// Nodes with new usage in the outbox.
    pub(crate) nodes: BTreeSet<PublicKey>,
}

/// Removed nodes keep their owner, because their entries stay valid.
pub(crate) fn owner_of(chain: &Chain, node: &PublicKey) -> Option<PublicKey> {
    let ledger = chain.ledger();
    ledger.roster().node(node).or_else(|| ledger.roster().removed_node(node)).map(|it| it.owner)
}

pub(crate) fn disk_error(error: io::Error) -> ApiError {
    let code = if disk::is_full(&error) { Code::DiskFull } else { Code::Internal };
    ApiError::new(code, format!("the accounts cannot be read or stored: {error}"))
        .next("check the disk with 'polity doctor', and restart the node")
}

impl AccountStore {
    pub(crate) fn open(
        dir: &Path,
        home: &Home,
        owner: PublicKey,
        price: Amount,
    ) -> io::Result<Self> {
        RealDisk.make_dir(dir)?;
        let (entries, mut accounts) = EntryLog::open(dir, owner)?;
        let deliveries = Deliveries::open(dir, home.key.public(), &mut accounts)?;
        let outbox = Outbox::open(dir, &accounts)?;
        RealDisk.sync_dir(dir)?;
        Ok(Self {
            key: home.key.clone(),
            owner,
            chain: home.chain.clone(),
            clock: home.clock.clone(),
            price,
            changes: Mutex::new(Changes { nodes: outbox.nodes(), ..Changes::default() }),
            entries: Mutex::new(entries),
            outbox: Mutex::new(outbox),
            state: Mutex::new(State { accounts, deliveries }),
            changed: Notify::new(),
        })
    }

    /// Runs work that may wait for the disk. It completes even if the caller goes away.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (store, (done, result)) = (self.clone(), tokio::sync::oneshot::channel());
        // One type of closure keeps the program small.
        let work: Box<dyn FnOnce() + Send> = Box::new(move || drop(done.send(work(&store))));
        blocking(work).await.map_err(internal)?;
        result.await.map_err(internal)?.map_err(disk_error)
    }

    pub(crate) async fn validators(&self) -> Result<ProvenValidators, ApiError> {
        let hand_overs =
            self.chain.hand_overs(self.chain.ledger().epoch()).await.map_err(internal)?;
        ProvenValidators::new(self.chain.genesis(), &hand_overs).map_err(internal)
    }

    pub(crate) fn check(
        &self,
        entry: &Entry,
        validators: &ProvenValidators,
    ) -> Result<(), ApiError> {
        entry
            .other_party(self.owner)
            .ok_or_else(|| refused("the entry belongs to other owners"))?;
        let represented = |node: &PublicKey| {
            owner_of(&self.chain, node).filter(|_| !self.chain.is_temporary(node))
        };
        entry.check(self.chain.network(), validators, &represented).map_err(refused)
    }

    /// Stores and posts checked entries. `is_own` says that the other side lacks them.
    pub(crate) fn add(
        &self,
        log: &mut EntryLog,
        mut entries: Vec<Entry>,
        is_own: bool,
    ) -> io::Result<()> {
        let mut ids = BTreeSet::new();
        entries.retain(|entry| {
            let id = entry.id();
            log.index.row(&id).is_none() && ids.insert(id)
        });
        log.append(&entries)?;
        for entry in &entries {
            let mut state = lock(&self.state);
            state.accounts.post(entry);
            state.deliveries.remove_billed(entry);
            if let Some(other) = entry.other_party(self.owner) {
                *lock(&self.changes).accounts.entry(other).or_default() |= is_own;
                self.changed.notify_one();
            }
        }
        Ok(())
    }

    /// Puts this owner's usage of other owners' machines into the outbox.
    pub(crate) fn owe(&self, outbox: &mut Outbox, mut usages: Vec<Usage>) -> io::Result<()> {
        usages.retain_mut(|usage| {
            Job::submitter(&usage.order) == self.owner
                && owner_of(&self.chain, &usage.node) != Some(self.owner)
                && usage.remove_billed(&lock(&self.state).accounts)
        });
        if usages.is_empty() {
            return Ok(());
        }
        lock(&self.changes).nodes.extend(usages.iter().map(|usage| usage.node));
        self.changed.notify_one();
        outbox.add(usages).inspect_err(|_| outbox.seen.clear())
    }

    /// The nodes that keep an owner's accounts, the oldest first.
    pub(crate) fn nodes_of(&self, owner: PublicKey) -> Vec<PublicKey> {
        let ledger = self.chain.ledger();
        let roster = ledger.roster();
        let own = roster.nodes().filter(|(node, _)| roster.represented_owner(node) == Some(owner));
        let own: BTreeSet<_> = own.map(|(node, record)| (record.since, *node)).collect();
        own.into_iter().map(|(_, node)| node).collect()
    }

    /// Empty unless this owner gives or receives credit. Has no owners or amounts, because reading
    /// metrics needs fewer rights than reading accounts.
    pub(crate) fn metrics(&self) -> String {
        let machines = self.machines();
        let state = lock(&self.state);
        let (accounts, mut text) = (state.accounts.accounts(), MetricsText::default());
        let given = accounts.iter().filter(|it| it.credit_given.is_some());
        let (available, exhausted): (Vec<&Account>, Vec<&Account>) =
            given.partition(|it| state.accounts.has_credit(it.owner, machines));
        if !(available.is_empty() && exhausted.is_empty()) {
            let help = "Owners with a credit, by whether this node starts their tasks";
            let lines = [("available", available.len()), ("exhausted", exhausted.len())];
            text.gauges("polity_account_credits", help, "state", lines);
        }
        // A credit of 0 is a deliberate stop.
        let is_low = |account: &Account| {
            let limit = Sum::from(account.credit_received?).0;
            (limit > 0).then_some(-account.balance.0 >= limit - limit / 10)
        };
        let (low, available): (Vec<bool>, Vec<bool>) =
            accounts.iter().filter_map(is_low).partition(|is_low| *is_low);
        if !(low.is_empty() && available.is_empty()) {
            let help = "Credits from other owners, by whether nine tenths are used";
            let lines = [("available", available.len()), ("low", low.len())];
            text.gauges("polity_account_credits_received", help, "state", lines);
        }
        text.into_string()
    }

    fn machines(&self) -> usize {
        self.chain.ledger().roster().nodes().filter(|(_, it)| it.owner == self.owner).count()
    }
}

impl Bookkeeper for AccountStore {
    fn admit(&self, order: &Signed<Job>) -> Result<(), NoResult> {
        let debtor = Job::submitter(order);
        let has_limit = self.unused_credit(debtor).is_some();
        let must_pay = debtor != self.owner && (has_limit || order.payload.terms.price.is_some());
        if must_pay && price_of(order) < self.price {
            return Err(NoResult::LowPrice);
        }
        if has_limit && !lock(&self.state).accounts.has_credit(debtor, self.machines()) {
            return Err(NoResult::NoCredit);
        }
        Ok(())
    }

    fn reserve(&self, order: &Arc<Signed<Job>>, outcome: &Outcome) -> Result<(), NoResult> {
        if price_of(order).is_zero() || Job::submitter(order) == self.owner {
            return Ok(());
        }
        let machines = self.machines();
        let State { accounts, deliveries } = &mut *lock(&self.state);
        deliveries.reserve(accounts, order, outcome, machines, self.clock.now())
    }

    fn release(&self, job: JobId, tasks: &[TaskIndex]) {
        let State { accounts, deliveries } = &mut *lock(&self.state);
        tasks.iter().for_each(|task| deliveries.release(accounts, (job, *task)));
    }

    fn deliver(&self, job: JobId, reveals: &[(Reveal, Outcome)]) -> Result<(), ApiError> {
        let keys: Vec<_> = reveals.iter().map(|(reveal, _)| (job, reveal.task)).collect();
        let revealed = (self.clock.now(), self.chain.ledger().tip().height);
        lock(&self.state).deliveries.reveal(&keys, revealed).map_err(disk_error)
    }

    fn acknowledge(self: Arc<Self>, job: Arc<JobRecord>) -> Reply<'static, ()> {
        let acknowledge = move |store: &Self| {
            let mut outbox = lock(&store.outbox);
            let usages = Usage::of(&job, outbox.seen.entry(job.order().payload.id()).or_default());
            store.owe(&mut outbox, usages)
        };
        async move { self.run(acknowledge).await }.boxed()
    }

    fn record(self: Arc<Self>, entry: Entry) -> Reply<'static, ()> {
        async move {
            self.check(&entry, &self.validators().await?)?;
            self.run(|store| store.add(&mut lock(&store.entries), vec![entry], true)).await
        }
        .boxed()
    }

    fn unused_credit(&self, debtor: PublicKey) -> Option<Sum> {
        lock(&self.state).accounts.available(debtor, 1)
    }
}
