//! One owner's accounts with all others.

use crate::exposure::{Delivery, Exposure};
use identity::PublicKey;
use protocol::{
    Time,
    accounts::{Account, Amount, CountedLines, Credit, Entry, Replica, Subject, Sum},
};
use std::collections::BTreeMap;

/// The balances that follow from a set of entries, in whichever order and however often they
/// arrive.
#[derive(Clone, Debug)]
pub struct Accounts {
    owner: PublicKey,
    totals: BTreeMap<PublicKey, Account>,
    counted: CountedLines,
    /// The latest credit, by debtor and creditor. The limit breaks a tie of times.
    credits: BTreeMap<(PublicKey, PublicKey), (Time, Option<Amount>)>,
    /// Only debtors with a limit have one.
    exposures: BTreeMap<PublicKey, Exposure>,
}

impl Accounts {
    pub fn new(owner: PublicKey) -> Self {
        Self {
            owner,
            totals: BTreeMap::new(),
            counted: CountedLines::default(),
            credits: BTreeMap::new(),
            exposures: BTreeMap::new(),
        }
    }

    /// Whether an earlier entry has any of this one's tasks, licences or payments.
    pub fn repeats_line(&self, entry: &Entry) -> bool {
        entry
            .posting()
            .is_some_and(|it| it.lines.iter().any(|line| self.counted.contains(line.key)))
    }

    /// Applies an entry that has passed [`Entry::check`]. Entries of other accounts change nothing.
    pub fn post(&mut self, entry: &Entry) {
        let Some(other) = entry.other_party(self.owner) else { return };
        let totals = self.totals.entry(other).or_insert_with(|| Account::new(other));
        if let Entry::Credit(credit) = entry {
            self.set_credit(&credit.payload);
        } else if let Some(mut posting) = entry.posting() {
            posting.lines.retain(|line| self.counted.insert(line.key));
            totals.add(&posting);
            let Some(exposure) = self.exposures.get_mut(&posting.debtor) else { return };
            for line in &posting.lines {
                match posting.subject {
                    Subject::Settlement { .. } => exposure.declined = Amount::ZERO,
                    _ => exposure.remove(line.key),
                }
            }
        }
    }

    /// The account with `other`, which may be empty.
    pub fn account(&self, other: PublicKey) -> Account {
        let limit = |debtor, creditor| self.credits.get(&(debtor, creditor)).and_then(|it| it.1);
        Account {
            credit_given: limit(other, self.owner),
            credit_received: limit(self.owner, other),
            unacknowledged: self.exposures.get(&other).map_or(Sum::ZERO, Exposure::total),
            ..self.totals.get(&other).cloned().unwrap_or_else(|| Account::new(other))
        }
    }

    /// All accounts that have an entry, sorted by owner.
    pub fn accounts(&self) -> Vec<Account> {
        self.totals.keys().map(|other| self.account(*other)).collect()
    }

    pub fn is_billed(&self, debtor: PublicKey, replica: &Replica) -> bool {
        self.counted.contains(replica.key(debtor))
    }

    /// How much more this machine may deliver to `debtor`; `None` without a limit. The owner's
    /// `machines` do not see each other's deliveries, so each gets an equal part of the unused
    /// credit.
    pub fn available(&self, debtor: PublicKey, machines: usize) -> Option<Sum> {
        let account = self.account(debtor);
        // This owner's own debt is not collateral: it may pay that before the work is acknowledged.
        let unused = Sum::from(account.credit_given?) - account.balance.max(Sum::ZERO);
        Some(Sum(unused.0 / machines.max(1) as i128) - account.unacknowledged)
    }

    /// Whether to start a task for `debtor`.
    pub fn has_credit(&self, debtor: PublicKey, machines: usize) -> bool {
        let limited = self.available(debtor, machines).zip(self.exposures.get(&debtor));
        limited.is_none_or(|(available, exposure)| {
            available > Sum::ZERO && available >= exposure.declined.into() && !exposure.is_full()
        })
    }

    /// Whether a finished replica may go to its home. If so, it counts against the credit until an
    /// entry bills it, or until the credit is set again.
    #[must_use]
    pub fn deliver(&mut self, delivery: Delivery, machines: usize) -> bool {
        let (available, key) = (self.available(delivery.debtor, machines), delivery.key());
        let limited = available.zip(self.exposures.get_mut(&delivery.debtor));
        let Some((available, exposure)) = limited else { return true };
        if delivery.amount.is_zero() || self.counted.contains(key) || exposure.contains(key) {
            return true;
        }
        let fits = available >= delivery.amount.into() && !exposure.is_full();
        if fits {
            exposure.insert(delivery);
        } else {
            exposure.declined = delivery.amount;
        }
        fits
    }

    /// Counts a delivery that has happened, for instance before a restart. Post the credits first.
    pub fn restore(&mut self, delivery: Delivery) {
        let credit = self.credits.get(&(delivery.debtor, self.owner));
        if credit.is_some_and(|(set, _)| *set <= delivery.time)
            && !delivery.amount.is_zero()
            && !self.counted.contains(delivery.key())
            && let Some(exposure) = self.exposures.get_mut(&delivery.debtor)
        {
            exposure.insert(delivery);
        }
    }

    /// Takes back a delivery whose outcome the home has never seen.
    pub fn withdraw(&mut self, debtor: PublicKey, replica: &Replica) {
        if let Some(exposure) = self.exposures.get_mut(&debtor) {
            exposure.remove(replica.key(debtor));
        }
    }

    /// The deliveries that count against a credit.
    pub fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.exposures.values().flat_map(Exposure::deliveries)
    }

    fn is_latest(&self, credit: &Credit) -> bool {
        self.credits.get(&(credit.debtor, credit.creditor)) < Some(&(credit.time, credit.limit))
    }

    fn set_credit(&mut self, credit: &Credit) {
        if !self.is_latest(credit) {
            return;
        }
        self.credits.insert((credit.debtor, credit.creditor), (credit.time, credit.limit));
        if credit.creditor == self.owner {
            let earlier = self.exposures.remove(&credit.debtor).unwrap_or_default();
            if credit.limit.is_some() {
                self.exposures.insert(credit.debtor, Exposure::default());
                earlier.deliveries().for_each(|delivery| self.restore(*delivery));
            }
        }
    }
}
