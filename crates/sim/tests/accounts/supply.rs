//! The replicas of priced jobs that four owners ran for each other, with their entries.

use identity::{PublicKey, canonical};
use protocol::{
    Outcome, Params, Part, ProvenValidators, RULES, Scheduling, Time,
    accounts::{Amount, Bill, Entry, Item, RecordedWork, Replica},
};
use sim::world::{NodeBehaviour, Plan, Polity, Setting, World};
use std::{cell::RefCell, collections::BTreeMap};

pub(super) const OWNERS: usize = 4;
pub(super) const DAY_MS: u64 = 86_400_000;

pub(super) struct Supply {
    pub(super) polity: Polity,
    pub(super) tasks: Vec<Task>,
    /// Many seeds send equal entries, and signatures take most of the time.
    checked: RefCell<BTreeMap<Vec<u8>, bool>>,
}

pub(super) struct Task {
    pub(super) home: usize,
    pub(super) worker: usize,
    pub(super) replica: Replica,
    pub(super) cost: Amount,
    pub(super) bill: Entry,
    pub(super) recorded: Entry,
}

impl Supply {
    pub(super) fn new() -> Self {
        let calm = Setting::calm(0);
        let plan = |job: usize| {
            let price = Some(Amount::from_units(1_000 * (1 + job as u64 % 3)));
            let terms = Scheduling { price, ..Scheduling::default() };
            Plan { home: job % OWNERS, tasks: 3, terms, ..calm.plans[0].clone() }
        };
        let plans = (0..4 * OWNERS).map(plan).collect();
        let params = Params { rules: RULES, ..calm.params.clone() };
        let behaviours = vec![NodeBehaviour::HONEST; OWNERS];
        let result = World::new(Setting { plans, behaviours, params, ..calm }).run();
        let genesis = &result.receipts[0].0.body.genesis;
        let polity = Polity::found(OWNERS, OWNERS, genesis.params.clone(), genesis.founded);
        let mut supply = Self { polity, tasks: Vec::new(), checked: RefCell::default() };
        for (receipt, report) in &result.receipts {
            for part in &receipt.body.parts {
                for agreed in &part.agreements.tasks {
                    for (node, _) in &report.settled[&agreed.task].executors {
                        supply.add(part, &receipt.body.outcomes[agreed.task.0 as usize], *node);
                    }
                }
            }
        }
        supply
    }

    pub(super) fn owner(&self, index: usize) -> PublicKey {
        self.polity.owners[index].public()
    }

    pub(super) fn day(&self, day: u64) -> Time {
        self.polity.genesis.founded.after_ms(day * DAY_MS)
    }

    pub(super) fn is_valid(&self, entry: &Entry) -> bool {
        *self.checked.borrow_mut().entry(canonical::encode(entry)).or_insert_with(|| {
            let validators = ProvenValidators::new(&self.polity.genesis, &[]).unwrap();
            let owner_of = |node: &PublicKey| Some(self.owner(self.index_of(node)));
            entry.check(self.polity.network(), &validators, &owner_of).is_ok()
        })
    }

    fn index_of(&self, node: &PublicKey) -> usize {
        self.polity.nodes.iter().position(|key| key.public() == *node).unwrap()
    }

    fn add(&mut self, part: &Part, outcome: &Outcome, node: PublicKey) {
        let order = Box::new(part.agreements.order.clone());
        let (home, worker) = (self.index_of(&order.payload.home), self.index_of(&node));
        if home == worker {
            return;
        }
        // Computed here, so that the test does not share the arithmetic that it checks.
        let cost = order.payload.terms.price.unwrap().millionths() / 1_000_000_000 * outcome.fuel;
        let (debtor, creditor) = (self.owner(home), self.owner(worker));
        let tasks = vec![(outcome.job, vec![(outcome.task, outcome.fuel)])];
        let time = self.day(self.tasks.len() as u64 % 60);
        let bill = Bill { debtor, creditor, time, item: Item::Tasks { order, node, tasks } };
        let sign = |by: usize| bill.sign(self.polity.network(), &self.polity.nodes[by]);
        let (part, outcomes) = (part.clone(), vec![outcome.clone()]);
        self.tasks.push(Task {
            home,
            worker,
            replica: Replica { job: outcome.job, task: outcome.task, node },
            cost: Amount::from_millionths(cost),
            bill: Entry::Bill { debtor: sign(home), creditor: sign(worker), bill },
            recorded: Entry::Recorded(Box::new(RecordedWork { creditor, node, part, outcomes })),
        });
    }
}
