//! One seed: owners work for each other, pay, cheat, crash, and get entries late and twice.
//!
//! The accounts, the checks of entries and the statements are real. What nodes send is modelled.

use super::supply::{OWNERS, Supply, Task};
use accounts::{Accounts, Delivery};
use identity::Signed;
use protocol::{
    accounts::{
        Amount, Credit, Entry, Item, Period, Settlement, Statement, StatementHead, StatementWriter,
        Sum,
    },
    port::Sequential,
};
use sim::Random;
use std::collections::BTreeSet;

const STEPS: u64 = 40;

pub(super) struct Market<'a> {
    supply: &'a Supply,
    seed: u64,
    random: Random,
    owners: Vec<Owner>,
    in_transit: Vec<(usize, Entry)>,
    happened: BTreeSet<&'static str>,
}

struct Owner {
    cheats: bool,
    credit: Amount,
    accounts: Accounts,
    journal: Vec<Entry>,
    deliveries: Vec<Delivery>,
    /// The true value of the work and the money that each other owner got from this one.
    given: [Sum; OWNERS],
}

impl<'a> Market<'a> {
    pub(super) fn new(supply: &'a Supply, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let first = random.index(OWNERS);
        let cheaters = [first, (first + random.index(2)) % OWNERS];
        let owner = |index| Owner {
            cheats: cheaters.contains(&index),
            credit: Amount::from_millionths(1_100 * random.below(7)),
            accounts: Accounts::new(supply.owner(index)),
            journal: Vec::new(),
            deliveries: Vec::new(),
            given: [Sum::ZERO; OWNERS],
        };
        let owners = (0..OWNERS).map(owner).collect();
        Self { supply, seed, random, owners, in_transit: Vec::new(), happened: BTreeSet::new() }
    }

    /// Returns the kinds of events that happened.
    pub(super) fn run(mut self) -> BTreeSet<&'static str> {
        for (me, other) in self.honest_views() {
            self.receive(me, self.credit(other, me, self.owners[me].credit, me));
        }
        let mut tasks: Vec<_> = self.supply.tasks.iter().collect();
        for day in 0..STEPS {
            let (me, other) = self.random.choose(&self.honest_views()).unwrap();
            match self.random.below(20) {
                0 => self.restart(me),
                1 if !self.owners[other].cheats => self.restore_backup(me, other),
                2..=4 => self.settle(me, other, day),
                _ => {
                    let task = tasks.swap_remove(self.random.index(tasks.len()));
                    self.work(task);
                }
            }
            while !self.in_transit.is_empty() && self.random.chance(50) {
                self.pass_one();
            }
            self.check_losses();
        }
        self.pass_all();
        self.check_balances();
        self.happened
    }

    /// Each honest owner with each other owner.
    fn honest_views(&self) -> Vec<(usize, usize)> {
        let pairs = (0..OWNERS).flat_map(|me| (0..OWNERS).map(move |other| (me, other)));
        pairs.filter(|(me, other)| me != other && !self.owners[*me].cheats).collect()
    }

    fn work(&mut self, task: &Task) {
        let Task { home, worker, replica, cost, .. } = *task;
        let debtor = self.supply.owner(home);
        let delivery = Delivery { debtor, replica, amount: cost, time: self.supply.day(0) };
        let owner = &mut self.owners[worker];
        let event = if !owner.accounts.has_credit(debtor, 1) {
            "declined"
        } else if !owner.accounts.deliver(delivery, 1) {
            "not delivered"
        } else {
            owner.deliveries.push(delivery);
            owner.given[home] += cost;
            match (self.owners[home].cheats, self.owners[worker].cheats) {
                (true, true) => return,
                (true, false) => self.cheat_as_home(task),
                (false, true) => self.cheat_as_worker(task),
                (false, false) => {
                    self.in_transit.extend([home, worker].map(|to| (to, task.bill.clone())));
                    if self.random.chance(10) {
                        let proofs = [home, worker].map(|to| (to, task.recorded.clone()));
                        self.in_transit.extend(proofs);
                    }
                    "acknowledged"
                }
            }
        };
        self.happened.insert(event);
    }

    fn cheat_as_home(&mut self, task: &Task) -> &'static str {
        let Task { home, worker, .. } = *task;
        let (event, entry) = match self.random.below(7) {
            0 => ("proven by the ledger", task.recorded.clone()),
            1 => ("understated bill", self.forged_bill(task, home, 1, None)),
            2 => ("price changed", self.forged_bill(task, home, 1_000, Some(Amount::ZERO))),
            3 => ("forged payment", self.payment(home, worker, Amount::MAX, 0, home)),
            4 => ("forged credit", self.credit(home, worker, Amount::MAX, home)),
            _ => return "withheld",
        };
        self.in_transit.push((worker, entry));
        event
    }

    fn cheat_as_worker(&mut self, task: &Task) -> &'static str {
        let Task { home, worker, .. } = *task;
        let recorded = |task: &Task, extra_fuel| {
            let Entry::Recorded(mut work) = task.recorded.clone() else { unreachable!() };
            work.outcomes[0].fuel += extra_fuel;
            work.creditor = self.supply.owner(worker);
            work.node = self.supply.polity.nodes[worker].public();
            Entry::Recorded(work)
        };
        let of_home = || self.supply.tasks.iter().filter(|it| it.home == home);
        let id = |it: &Task| (it.replica.job, it.replica.task);
        let foreign =
            of_home().find(|it| !of_home().any(|own| own.worker == worker && id(own) == id(it)));
        let (event, entry) = match (self.random.below(5), foreign) {
            (0, _) => ("inflated bill", self.forged_bill(task, worker, 9_000, None)),
            (1, _) => ("price changed", self.forged_bill(task, worker, 1_000, Some(Amount::MAX))),
            (2, _) => ("inflated outcome", recorded(task, 9_000)),
            (3, Some(foreign)) => ("unordered work", recorded(foreign, 0)),
            _ => ("billed twice", recorded(task, 0)),
        };
        self.in_transit.extend([(home, entry), (home, task.bill.clone())]);
        event
    }

    /// A changed bill. The cheater signs for both sides, or reuses the other side's signature.
    fn forged_bill(&self, task: &Task, by: usize, fuel: u64, price: Option<Amount>) -> Entry {
        let Entry::Bill { mut bill, debtor, creditor } = task.bill.clone() else { unreachable!() };
        let Item::Tasks { order, tasks, .. } = &mut bill.item else { unreachable!() };
        let polity = &self.supply.polity;
        if price.is_some() {
            order.payload.terms.price = price;
            **order = Signed::new(order.payload.clone(), polity.network(), &polity.owners[by]);
        }
        *tasks = vec![(order.payload.id(), vec![(task.replica.task, fuel)])];
        let own = bill.sign(polity.network(), &polity.nodes[by]);
        let [debtor, creditor] = [debtor, creditor]
            .map(|old| if old.by == own.by || self.seed.is_multiple_of(2) { own } else { old });
        Entry::Bill { bill, debtor, creditor }
    }

    /// Whoever is in debt by the honest owner's accounts pays it all, against the signed settlement.
    /// No credit bounds the loss of a payment for which the payer has no settlement.
    fn settle(&mut self, me: usize, other: usize, day: u64) {
        self.pass_all();
        let balance = self.balance(me, other).0;
        let (debtor, creditor) = if balance > 0 { (other, me) } else { (me, other) };
        let amount = Amount::from_millionths(balance.unsigned_abs().try_into().unwrap());
        if !amount.is_zero() {
            self.owners[debtor].given[creditor] += amount;
            let entry = self.payment(debtor, creditor, amount, day, creditor);
            self.receive(creditor, entry.clone());
            self.receive(debtor, entry.clone());
            self.in_transit.push((debtor, entry));
            self.happened.insert("paid");
        }
    }

    fn payment(&self, from: usize, to: usize, amount: Amount, day: u64, by: usize) -> Entry {
        let (debtor, creditor) = (self.supply.owner(from), self.supply.owner(to));
        let (time, reference) = (self.supply.day(day), format!("INV-{day}"));
        let settlement = Settlement { debtor, creditor, time, amount, reference };
        let polity = &self.supply.polity;
        Entry::Settlement(Signed::new(settlement, polity.network(), &polity.nodes[by]))
    }

    fn credit(&self, debtor: usize, creditor: usize, limit: Amount, by: usize) -> Entry {
        let (debtor, creditor) = (self.supply.owner(debtor), self.supply.owner(creditor));
        let credit = Credit { debtor, creditor, time: self.supply.day(0), limit: Some(limit) };
        let polity = &self.supply.polity;
        Entry::Credit(Signed::new(credit, polity.network(), &polity.nodes[by]))
    }

    fn pass_one(&mut self) {
        let (to, entry) = self.in_transit.swap_remove(self.random.index(self.in_transit.len()));
        if self.random.chance(15) {
            self.in_transit.push((to, entry.clone()));
        }
        self.receive(to, entry);
    }

    fn pass_all(&mut self) {
        while !self.in_transit.is_empty() {
            self.pass_one();
        }
    }

    fn receive(&mut self, to: usize, entry: Entry) {
        if self.supply.is_valid(&entry) {
            self.owners[to].accounts.post(&entry);
            self.owners[to].journal.push(entry);
        }
    }

    /// Replays the journal backwards, which must give the same accounts.
    fn restart(&mut self, me: usize) {
        let owner = &mut self.owners[me];
        let mut accounts = Accounts::new(self.supply.owner(me));
        owner.journal.iter().rev().for_each(|entry| accounts.post(entry));
        owner.deliveries.iter().for_each(|delivery| accounts.restore(*delivery));
        assert_eq!(accounts.accounts(), owner.accounts.accounts(), "seed {}", self.seed);
        owner.accounts = accounts;
        self.happened.insert("restarted");
    }

    /// Loses all debts and payments of one account, and gets the other side's entries.
    fn restore_backup(&mut self, me: usize, other: usize) {
        self.pass_all();
        let is_shared = |entry: &Entry| {
            entry.other_party(self.supply.owner(me)) == Some(self.supply.owner(other))
                && !matches!(entry, Entry::Credit(_))
        };
        let theirs: Vec<_> =
            self.owners[other].journal.iter().filter(|it| is_shared(it)).cloned().collect();
        self.owners[me].journal.retain(|entry| !is_shared(entry));
        self.owners[me].journal.extend(theirs);
        self.restart(me);
        self.happened.insert("restored");
    }

    fn balance(&self, me: usize, other: usize) -> Sum {
        self.owners[me].accounts.account(self.supply.owner(other)).balance
    }

    fn true_balance(&self, me: usize, other: usize) -> Sum {
        self.owners[me].given[other] - self.owners[other].given[me]
    }

    fn check_losses(&self) {
        for (me, other) in self.honest_views() {
            let (at_risk, credit) = (self.true_balance(me, other), self.owners[me].credit);
            assert!(at_risk <= credit.into(), "seed {}: {at_risk} of {credit}", self.seed);
        }
    }

    fn check_balances(&mut self) {
        let seed = self.seed;
        for (me, other) in self.honest_views() {
            let account = self.owners[me].accounts.account(self.supply.owner(other));
            let claimed = account.balance + account.unacknowledged;
            assert_eq!(claimed, self.true_balance(me, other), "seed {seed}");
            if self.owners[other].cheats || me > other {
                continue;
            }
            assert_eq!(account.balance, -self.balance(other, me), "seed {seed}");
            if seed.is_multiple_of(10) {
                let [first, second] = [0, 30].map(|day| self.statement(me, other, day));
                assert_eq!(first.account().balance, second.opening, "seed {seed}");
                assert_eq!(second.account().balance, account.balance, "seed {seed}");
                assert_eq!(self.statement(other, me, 30).postings, second.postings, "seed {seed}");
                self.happened.insert("statements agree");
            }
        }
    }

    fn statement(&self, me: usize, other: usize, first_day: u64) -> Statement {
        let (supply, polity) = (self.supply, &self.supply.polity);
        let mut writer = StatementWriter::new(StatementHead {
            genesis: polity.genesis.clone(),
            hand_overs: Vec::new(),
            membership: None,
            owner: supply.owner(me),
            other: supply.owner(other),
            period: Period { from: supply.day(first_day), until: supply.day(first_day + 30) },
        });
        let mut entries: Vec<_> = self.owners[me].journal.iter().collect();
        entries.sort_by_cached_key(|entry| (entry.time(), entry.id()));
        entries.into_iter().for_each(|entry| writer.push(entry));
        let bytes = writer.finish(supply.day(60), &polity.nodes[me]);
        Statement::verify(&bytes, Some(polity.network()), &Sequential).unwrap()
    }
}
