//! The outcomes with a price that this machine has computed for other owners, until an entry bills them.

use crate::{
    outbox::Usage,
    record_file::{RecordFile, decode},
};
use accounts::{Accounts, Delivery};
use identity::{PublicKey, Signed, canonical};
use protocol::{
    Height, Job, JobId, NoResult, Outcome, TaskIndex, Time,
    accounts::{Amount, Entry, Item, Replica},
};
use std::{collections::BTreeMap, io, path::Path, sync::Arc};

/// The memory for one debtor, which is enough for about 200,000 outcomes.
const DEBTOR_BYTES: usize = 256 << 20;

type Key = (JobId, TaskIndex);
/// When outcomes were revealed, and the ledger's height then.
type Revealed = (Time, Height);

pub(crate) struct Deliveries {
    me: PublicKey,
    file: RecordFile,
    unbilled: BTreeMap<Key, Unbilled>,
    debtor_bytes: BTreeMap<PublicKey, usize>,
    /// The file has names and CIDs of a private job's results that are no longer needed.
    has_private_leftovers: bool,
}

struct Unbilled {
    order: Arc<Signed<Job>>,
    outcome: Outcome,
    revealed: Option<Revealed>,
}

/// An order without a price pays nothing.
pub(crate) fn price_of(order: &Signed<Job>) -> Amount {
    order.payload.terms.price.unwrap_or_default()
}

impl Unbilled {
    fn delivery(&self, node: PublicKey, time: Time) -> Delivery {
        let Outcome { job, task, fuel, .. } = self.outcome;
        let amount = price_of(&self.order).for_fuel(fuel);
        Delivery {
            debtor: Job::submitter(&self.order),
            replica: Replica { job, task, node },
            amount,
            time,
        }
    }

    /// An estimate. A home can send a large order with every task.
    fn size_bytes(&self) -> usize {
        512 + canonical::encode(&*self.order).len()
            + self.outcome.outputs.iter().map(|it| 128 + it.path.len()).sum::<usize>()
    }
}

impl Deliveries {
    pub(crate) fn open(dir: &Path, me: PublicKey, accounts: &mut Accounts) -> io::Result<Self> {
        let (mut found, mut has_private_leftovers) = (Vec::new(), false);
        let file = RecordFile::open(dir, "deliveries.1", &mut |_, record| {
            let (order, revealed, outcomes): (Signed<Job>, Revealed, Vec<Outcome>) =
                decode(record)?;
            let order = Arc::new(order);
            for outcome in outcomes {
                let unbilled = Unbilled { order: order.clone(), outcome, revealed: Some(revealed) };
                let delivery = unbilled.delivery(me, revealed.0);
                if accounts.is_billed(delivery.debtor, &delivery.replica) {
                    has_private_leftovers |= order.payload.kind.is_private();
                } else {
                    accounts.restore(delivery);
                    found.push(unbilled);
                }
            }
            Ok(())
        })?;
        let (unbilled, debtor_bytes) = Default::default();
        let mut this = Self { me, file, unbilled, debtor_bytes, has_private_leftovers };
        found.into_iter().for_each(|unbilled| this.insert(unbilled));
        Ok(this)
    }

    pub(crate) fn reserve(
        &mut self,
        accounts: &mut Accounts,
        order: &Arc<Signed<Job>>,
        outcome: &Outcome,
        machines: usize,
        now: Time,
    ) -> Result<(), NoResult> {
        let unbilled = Unbilled { order: order.clone(), outcome: outcome.clone(), revealed: None };
        let delivery = unbilled.delivery(self.me, now);
        // From now on `confirms` takes the debtor's word for tasks that it does not know.
        if order.payload.expires <= now {
            return Err(NoResult::Refused);
        }
        if self.unbilled.contains_key(&(outcome.job, outcome.task))
            || accounts.is_billed(delivery.debtor, &delivery.replica)
        {
            return Ok(());
        }
        let is_full = self.debtor_bytes.get(&delivery.debtor) > Some(&DEBTOR_BYTES);
        if is_full || !accounts.deliver(delivery, machines) {
            return Err(NoResult::NoCredit);
        }
        self.insert(unbilled);
        Ok(())
    }

    pub(crate) fn release(&mut self, accounts: &mut Accounts, key @ (job, task): Key) {
        if let Some(Unbilled { order, revealed: None, .. }) = self.unbilled.get(&key) {
            accounts.withdraw(Job::submitter(order), &Replica { job, task, node: self.me });
            self.remove(&key);
        }
    }

    /// Writes reserved outcomes of one statement id to the file.
    pub(crate) fn reveal(&mut self, keys: &[Key], revealed: Revealed) -> io::Result<()> {
        let reserved = keys.iter().filter_map(|key| self.unbilled.get(key));
        let new: Vec<_> = reserved.filter(|it| it.revealed.is_none()).collect();
        if new.is_empty() {
            return Ok(());
        }
        self.file.append_unsynced(record_of(&new, revealed))?;
        for key in keys {
            if let Some(unbilled) = self.unbilled.get_mut(key) {
                unbilled.revealed.get_or_insert(revealed);
            }
        }
        Ok(())
    }

    /// Whether the creditor may sign a bill for this usage. A task counts once, so a bill with too
    /// little fuel, or under a cheaper order, would erase a debt.
    pub(crate) fn confirms(&self, accounts: &Accounts, usage: &Usage, now: Time) -> bool {
        let debtor = Job::submitter(&usage.order);
        // A machine that has lost its records must not lose the debt too.
        let takes_unknown = price_of(&usage.order).is_zero() || usage.order.payload.expires <= now;
        usage.lines().all(|(replica, fuel)| {
            let known = self.unbilled.get(&(replica.job, replica.task));
            !accounts.is_billed(debtor, &replica)
                && known.map_or(takes_unknown, |it| it.outcome.fuel == fuel)
        })
    }

    pub(crate) fn remove_billed(&mut self, entry: &Entry) {
        if let Entry::Bill { bill, .. } = entry
            && let Item::Tasks { node, tasks, .. } = &bill.item
            && *node == self.me
        {
            let keys = tasks.iter().flat_map(|(id, tasks)| tasks.iter().map(|it| (*id, it.0)));
            keys.for_each(|key| self.remove_of(bill.debtor, &key));
        } else if let Entry::Recorded(work) = entry
            && work.node == self.me
        {
            let debtor = entry.parties().0;
            work.outcomes.iter().for_each(|it| self.remove_of(debtor, &(it.job, it.task)));
        }
    }

    pub(crate) fn outcome(&self, key: &Key) -> Option<&Outcome> {
        self.unbilled.get(key).map(|it| &it.outcome)
    }

    /// The earliest reveal whose agreement a block after `time` may still have.
    pub(crate) fn oldest_open(&self, time: Time) -> Option<Revealed> {
        let open = self.unbilled.values().filter(|it| it.order.payload.expires >= time);
        open.filter_map(|it| it.revealed).min()
    }

    /// Forgets the outcomes of orders that expired before `time`, unless they count against a credit.
    pub(crate) fn prune(&mut self, accounts: &Accounts, time: Time) -> io::Result<()> {
        let expired = self
            .unbilled
            .iter()
            .filter(|(_, it)| it.revealed.is_some() && it.order.payload.expires < time);
        let mut expired: std::collections::BTreeSet<_> = expired.map(|(key, _)| *key).collect();
        for Delivery { replica, .. } in accounts.deliveries() {
            expired.remove(&(replica.job, replica.task));
        }
        expired.iter().for_each(|key| self.remove(key));
        if !self.file.is_wasteful() && !self.has_private_leftovers {
            return Ok(());
        }
        let all: Vec<_> = self.unbilled.values().collect();
        let batches =
            all.chunk_by(|a, b| (a.outcome.job, a.revealed) == (b.outcome.job, b.revealed));
        let records = batches.filter_map(|batch| Some(record_of(batch, batch[0].revealed?)));
        self.file.rewrite(&records.collect::<Vec<_>>())?;
        self.has_private_leftovers = false;
        Ok(())
    }

    fn insert(&mut self, unbilled: Unbilled) {
        let key = (unbilled.outcome.job, unbilled.outcome.task);
        self.remove(&key);
        *self.debtor_bytes.entry(Job::submitter(&unbilled.order)).or_default() +=
            unbilled.size_bytes();
        self.unbilled.insert(key, unbilled);
    }

    /// Another owner can sign an order with the same id.
    fn remove_of(&mut self, debtor: PublicKey, key: &Key) {
        if self.unbilled.get(key).is_some_and(|it| Job::submitter(&it.order) == debtor) {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: &Key) {
        if let Some(gone) = self.unbilled.remove(key) {
            *self.debtor_bytes.entry(Job::submitter(&gone.order)).or_default() -= gone.size_bytes();
            self.has_private_leftovers |=
                gone.revealed.is_some() && gone.order.payload.kind.is_private();
        }
    }
}

fn record_of(batch: &[&Unbilled], revealed: Revealed) -> Vec<u8> {
    let outcomes: Vec<_> = batch.iter().map(|it| &it.outcome).collect();
    canonical::encode(&(&*batch[0].order, revealed, outcomes))
}
