//! Decides whether the owners of most validators have computed a receipt's results (decisions 83
//! and 121).

use crate::{
    Certificate, CheckedWitnesses, Kind, Outcome, Receipt, ReceiptError, Report, TaskIndex, Time,
    ValidatorOwners, linux,
};
use identity::PublicKey;
use serde::Serialize;
use std::collections::BTreeMap;

/// Which owners of validators have computed the results of one receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witnessing {
    /// The latest epoch that any of the files shows.
    pub epoch: u64,
    /// The time of the latest block in the files. Validators may have changed since.
    pub as_of: Time,
    pub validators: ValidatorOwners,
    /// The validators of the epochs before that, from the genesis on.
    pub earlier_validators: Vec<ValidatorOwners>,
    /// The names of owners, unverified.
    pub names: BTreeMap<PublicKey, String>,
    /// The tasks that have a result.
    pub tasks: BTreeMap<TaskIndex, TaskWitnesses>,
    pub doubt: Option<Doubt>,
    /// Whether the receipt is not from the labs' network, so that its executors do not count.
    pub is_foreign: bool,
    /// Honest runs of native programs can differ.
    is_native: bool,
}

/// The owners of validators that computed one task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskWitnesses {
    /// Node and owner of those with the receipt's outcome, including its executors.
    pub confirmed: Vec<(PublicKey, PublicKey)>,
    /// The owners with another outcome, which has the ids and the fingerprint of the receipt's.
    pub dissent: Vec<(PublicKey, Outcome)>,
}

/// Why the validators, and the owners of nodes that the genesis does not name, may be invented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Doubt {
    /// This owner had the majority alone, in this epoch or an earlier one. It need not be the
    /// submitter, because it can submit under the name of an owner that it invited.
    OneOwner(PublicKey),
    /// Fewer than a quorum chose the validators.
    Recovered,
    /// The files do not show who owns all validators.
    UnknownOwners,
}

impl Witnessing {
    /// `report` comes from the verification of `receipt`. Only the selected tasks count.
    ///
    /// # Errors
    /// If the receipt and the witnesses are from different ledgers. Labs may be from another network.
    pub fn of(
        receipt: &Receipt,
        report: &Report,
        witnesses: &CheckedWitnesses,
        is_selected: impl Fn(TaskIndex) -> bool,
    ) -> Result<Self, ReceiptError> {
        let body = &receipt.body;
        let mut history = witnesses.history.clone();
        let kind = body.order.payload.kind;
        let genesis = match witnesses.labs_genesis() {
            Some(labs) if kind == Kind::Linux => labs,
            _ => &body.genesis,
        };
        // The founder of that network could give its node any owner's key.
        let is_foreign = genesis.network() != report.network;
        if !is_foreign {
            history.add_receipt(body)?;
        }
        let owner_of = |node: &PublicKey| history.owners.get(node).copied();
        let mut validators = ValidatorOwners::new(&genesis.validators, owner_of);
        let mut doubt = doubt_about(&validators);
        let mut earlier_validators = Vec::new();
        for hand_over in &history.hand_overs {
            earlier_validators.push(validators);
            validators = ValidatorOwners::new(&hand_over.validators, owner_of);
            let recovered = hand_over.header.recovery_id().map(|_| Doubt::Recovered);
            doubt = recovered.or(doubt).or(doubt_about(&validators));
        }

        let is_repeatable = kind.is_compared() || kind == Kind::Linux;
        let counts = |owner: &PublicKey| is_repeatable && validators.seats.contains_key(owner);
        let key_of = body.task_keys();
        let mut tasks = BTreeMap::new();
        for outcome in body.all_outcomes().filter(|outcome| is_selected(outcome.task)) {
            let Outcome { job, task, fingerprint, .. } = *outcome;
            let settled = if is_foreign { None } else { report.settled.get(&task) };
            let executors = settled.into_iter().flat_map(|task| &task.executors);
            let key = if witnesses.results.is_empty() { None } else { key_of(task) };
            let repeated = key.and_then(|key| witnesses.results.get(&key)).into_iter().flatten();
            let repeated = repeated.map(|(node, found)| {
                let found = Outcome { job, task, fingerprint, ..found.clone() };
                let is_same = match kind {
                    Kind::Linux => linux::repeats(&body.table, outcome, &found),
                    _ => found == *outcome,
                };
                (node, (!is_same).then_some(found))
            });
            let mut entry = TaskWitnesses::default();
            for (node, other_outcome) in executors.map(|(node, _)| (node, None)).chain(repeated) {
                match (owner_of(node).filter(counts), other_outcome) {
                    (Some(owner), None) => entry.confirmed.push((*node, owner)),
                    (Some(owner), Some(found)) => entry.dissent.push((owner, found)),
                    (None, _) => {}
                }
            }
            tasks.insert(task, entry);
        }
        Ok(Self {
            epoch: history.hand_overs.len() as u64,
            as_of: history.time,
            validators,
            earlier_validators,
            names: history.names,
            tasks,
            doubt,
            is_foreign,
            is_native: kind.runs_in_box(),
        })
    }

    /// Whether the results hold against their author, for a reader who trusts the genesis.
    pub fn is_witnessed(&self) -> bool {
        self.has_majority() && self.doubt.is_none() && !self.is_native
    }

    /// Whether there are results, and each has a majority of the listed validators.
    pub fn has_majority(&self) -> bool {
        !self.tasks.is_empty() && self.short_of_majority().next().is_none()
    }

    pub fn short_of_majority(&self) -> impl Iterator<Item = (&TaskIndex, &TaskWitnesses)> {
        self.tasks
            .iter()
            .filter(|(_, task)| !self.validators.is_majority(|owner| task.is_confirmed_by(owner)))
    }

    /// Whether so many owners dissent from a result that it cannot get a majority.
    pub fn is_refuted(&self) -> bool {
        self.refutable().any(|task| {
            !task.dissent.is_empty()
                && !self.validators.is_majority(|owner| task.may_confirm(owner))
        })
    }

    /// The other outcomes on which more validators agree than the ledger tolerates as liars.
    pub fn corrections(&self) -> impl Iterator<Item = &Outcome> {
        let faults = Certificate::tolerated_faults(self.validators.validators);
        self.refutable().filter_map(move |task| {
            task.dissent.iter().map(|(_, found)| found).find(|found| {
                let agrees = |owner: &PublicKey| {
                    task.dissent.iter().any(|(by, other)| by == owner && other == *found)
                };
                self.validators.seats_of(agrees) > faults
            })
        })
    }

    fn refutable(&self) -> impl Iterator<Item = &TaskWitnesses> {
        let tasks = if self.is_native { None } else { Some(self.short_of_majority()) };
        tasks.into_iter().flatten().map(|(_, task)| task)
    }

    /// The number of tasks that an owner has confirmed.
    pub fn confirmed_by(&self, owner: &PublicKey) -> usize {
        self.tasks.values().filter(|task| task.is_confirmed_by(owner)).count()
    }

    /// The number of tasks that lack both their majority and this owner's outcome.
    pub fn missing_from(&self, owner: &PublicKey) -> usize {
        self.short_of_majority().filter(|(_, task)| !task.is_computed_by(owner)).count()
    }
}

impl TaskWitnesses {
    pub fn is_confirmed_by(&self, owner: &PublicKey) -> bool {
        self.confirmed.iter().any(|(_, other)| other == owner)
    }

    pub fn is_computed_by(&self, owner: &PublicKey) -> bool {
        self.is_confirmed_by(owner) || self.dissent.iter().any(|(other, _)| other == owner)
    }

    /// Whether the owner has confirmed the task, or has not answered yet.
    pub fn may_confirm(&self, owner: &PublicKey) -> bool {
        self.is_confirmed_by(owner) || !self.is_computed_by(owner)
    }
}

fn doubt_about(owners: &ValidatorOwners) -> Option<Doubt> {
    let is_incomplete = owners.seats_of(|_| true) < owners.validators;
    owners.sole_majority().map(Doubt::OneOwner).or(is_incomplete.then_some(Doubt::UnknownOwners))
}
