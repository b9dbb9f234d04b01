//! The entries of an account. Each proves itself, so nodes can exchange them in any order.

use super::Amount;
use crate::{
    Error, HomeSignature, Job, JobId, Outcome, Part, ProvenValidators, TaskIndex, Time, Tx,
    is_printable,
};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};

/// The maximum number of tasks in one bill.
pub const MAX_BILL_TASKS: usize = 65_536;
/// The maximum length of a payment's reference, as in a SEPA transfer.
pub const MAX_REFERENCE_CHARS: usize = 140;
/// The end of the year 9999. Accounting programs read no later date.
const LAST_TIME: Time = Time(253_402_300_799_999);

/// Finds the owner of a node.
pub type OwnerOf<'a> = &'a dyn Fn(&PublicKey) -> Option<PublicKey>;

/// One fact about the account of two owners. All signers are nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Entry {
    /// A debt that both sides signed.
    Bill {
        bill: Bill,
        debtor: HomeSignature,
        creditor: HomeSignature,
    },
    /// A debt that the ledger proves, whether or not the debtor acknowledges it.
    Recorded(Box<RecordedWork>),
    Settlement(Signed<Settlement>),
    Credit(Signed<Credit>),
}

/// What one owner provided to another. A node signs it only if its own records agree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bill {
    pub debtor: PublicKey,
    pub creditor: PublicKey,
    pub time: Time,
    pub item: Item,
}

impl Sign for Bill {
    const DOMAIN: &'static str = "bill";
}

/// What a bill is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Item {
    /// Agreed replicas of one node, at the price in their order.
    Tasks {
        order: Box<Signed<Job>>,
        node: PublicKey,
        /// The fuel of each task, grouped by [`crate::StatementIds`].
        tasks: Vec<(JobId, Vec<(TaskIndex, u64)>)>,
    },
    /// A licence, or the hosting of a service. Equal items count once.
    Service { id: Digest, name: String, calls: u64, bytes: u64, minutes: u64, amount: Amount },
}

/// Replicas of one node, with the proof that the ledger accepted their agreement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordedWork {
    /// The owner of `node`.
    pub creditor: PublicKey,
    pub node: PublicKey,
    pub part: Part,
    /// The outcomes of the billed tasks, sorted by task.
    pub outcomes: Vec<Outcome>,
}

/// The creditor's word that it was paid. Settlements with equal reference and amount count once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settlement {
    pub debtor: PublicKey,
    pub creditor: PublicKey,
    pub time: Time,
    pub amount: Amount,
    /// Names the payment at a bank, or in another ledger.
    pub reference: String,
}

impl Sign for Settlement {
    const DOMAIN: &'static str = "settlement";
}

/// The debt up to which the creditor's machines work for the debtor. The latest one holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credit {
    pub debtor: PublicKey,
    pub creditor: PublicKey,
    pub time: Time,
    /// `None` removes the limit.
    pub limit: Option<Amount>,
}

impl Sign for Credit {
    const DOMAIN: &'static str = "credit";
}

impl Entry {
    /// Identifies the entry. The signatures are left out, because a signer can make many.
    pub fn id(&self) -> Digest {
        let content = match self {
            Self::Bill { bill, .. } => canonical::encode(bill),
            Self::Recorded(work) => {
                canonical::encode(&(work.node, work.part.header.digest(), &work.outcomes))
            }
            Self::Settlement(settlement) => canonical::encode(&settlement.payload),
            Self::Credit(credit) => canonical::encode(&credit.payload),
        };
        Digest::of("polity account entry", &[&content])
    }

    pub fn time(&self) -> Time {
        match self {
            Self::Bill { bill, .. } => bill.time,
            Self::Recorded(work) => work.part.header.time,
            Self::Settlement(settlement) => settlement.payload.time,
            Self::Credit(credit) => credit.payload.time,
        }
    }

    /// The debtor and the creditor.
    pub fn parties(&self) -> (PublicKey, PublicKey) {
        match self {
            Self::Bill { bill, .. } => (bill.debtor, bill.creditor),
            Self::Recorded(work) => (Job::submitter(&work.part.agreements.order), work.creditor),
            Self::Settlement(Signed { payload, .. }) => (payload.debtor, payload.creditor),
            Self::Credit(Signed { payload, .. }) => (payload.debtor, payload.creditor),
        }
    }

    /// The other party, if `owner` is one of the two.
    pub fn other_party(&self, owner: PublicKey) -> Option<PublicKey> {
        let (debtor, creditor) = self.parties();
        if owner == debtor { Some(creditor) } else { (owner == creditor).then_some(debtor) }
    }

    /// Checks all signatures and proofs, and that each signer belongs to the right party.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(
        &self,
        network: NetworkId,
        validators: &ProvenValidators,
        owner_of: OwnerOf<'_>,
    ) -> Result<(), Error> {
        let (debtor, creditor) = self.parties();
        require(debtor != creditor, "an owner has no account with itself")?;
        require(self.time() <= LAST_TIME, "it is dated after the year 9999")?;
        let belongs = |node: &PublicKey, owner: PublicKey| match owner_of(node) == Some(owner) {
            true => Ok(()),
            false => Err(invalid(format!("…{} is not a node of …{}", node.short(), owner.short()))),
        };
        match self {
            Self::Bill { bill, debtor: of_debtor, creditor: of_creditor } => {
                belongs(&of_debtor.by, debtor)?;
                belongs(&of_creditor.by, creditor)?;
                if let Item::Tasks { node, .. } = &bill.item {
                    belongs(node, creditor)?;
                }
                bill.check(network)?;
                bill.check_signature(*of_debtor, network)?;
                bill.check_signature(*of_creditor, network)
            }
            Self::Recorded(work) => {
                belongs(&work.node, creditor)?;
                work.check(network, validators)
            }
            Self::Settlement(settlement) => {
                belongs(&settlement.by, creditor)?;
                settlement.payload.check()?;
                Ok(settlement.check(network)?)
            }
            Self::Credit(credit) => {
                belongs(&credit.by, creditor)?;
                Ok(credit.check(network)?)
            }
        }
    }
}

impl Bill {
    /// Signs the bill as a node of either side.
    pub fn sign(&self, network: NetworkId, node: &SecretKey) -> HomeSignature {
        let Signed { by, signature, .. } = Signed::new(self.clone(), network, node);
        HomeSignature { by, signature }
    }

    /// Checks a signature, but not whose node made it.
    ///
    /// # Errors
    /// If the signature is not one of this bill.
    pub fn check_signature(&self, signed: HomeSignature, network: NetworkId) -> Result<(), Error> {
        let HomeSignature { by, signature } = signed;
        Ok(Signed { payload: self.clone(), by, signature }.check(network)?)
    }

    /// Checks the bounds, and that the debtor's order allows these tasks and this much fuel.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, network: NetworkId) -> Result<(), Error> {
        let (order, tasks) = match &self.item {
            Item::Service { name, .. } => return check_text("name of a service", name),
            Item::Tasks { order, tasks, .. } => (order, tasks),
        };
        let count: usize = tasks.iter().map(|(_, tasks)| tasks.len()).sum();
        require((1..=MAX_BILL_TASKS).contains(&count), "it has no tasks, or too many")?;
        require(Job::submitter(order) == self.debtor, "the order is not the debtor's")?;
        Job::check(order, network)?;
        let (job, id) = (&order.payload, order.payload.id());
        for (statement_id, tasks) in tasks {
            require(!tasks.is_empty(), "it has an empty group of tasks")?;
            require(job.has_additions() || *statement_id == id, "it names another job")?;
            tasks.iter().try_for_each(|(task, fuel)| check_task(job, *task, *fuel))?;
        }
        Ok(())
    }
}

impl RecordedWork {
    fn check(&self, network: NetworkId, validators: &ProvenValidators) -> Result<(), Error> {
        let Part { agreements, header, inclusion, finality } = &self.part;
        let is_sorted = self.outcomes.is_sorted_by(|one, next| one.task < next.task);
        require(is_sorted && !self.outcomes.is_empty(), "its tasks are missing or out of order")?;
        let signers = validators.of_header(header, finality.certificate.epoch)?;
        finality.check(header, network, signers)?;
        inclusion.check(&Tx::encode_agreements(agreements), &header.tx_root)?;
        let settled = agreements.check(network)?;
        for outcome in &self.outcomes {
            let task = outcome.task;
            let is_agreed = settled.binary_search_by_key(&task, |it| it.task).is_ok_and(|at| {
                let agreed = &settled[at];
                (agreed.statement_id, agreed.outcome) == (outcome.job, outcome.digest())
                    && agreed.executors.contains(&self.node)
            });
            if !is_agreed {
                return Err(invalid(format!(
                    "task {task} has no such agreed outcome on this node"
                )));
            }
            check_task(&agreements.order.payload, task, outcome.fuel)?;
        }
        Ok(())
    }
}

impl Settlement {
    /// Checks the amount and the reference.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self) -> Result<(), Error> {
        if self.amount.is_zero() {
            return Err(Error::invalid("settlement", "the amount must be more than 0"));
        }
        check_text("reference", &self.reference)
    }
}

fn check_task(job: &Job, task: TaskIndex, fuel: u64) -> Result<(), Error> {
    if !job.may_have(task) {
        return Err(invalid(format!("the order has no task {task}")));
    }
    if fuel > job.limits.fuel {
        return Err(invalid(format!("task {task} claims more fuel than its order allows")));
    }
    Ok(())
}

fn check_text(noun: &'static str, text: &str) -> Result<(), Error> {
    let fits = (1..=MAX_REFERENCE_CHARS).contains(&text.chars().count());
    if fits && text.trim() == text && text.chars().all(is_printable) {
        return Ok(());
    }
    let reason =
        format!("use 1 to {MAX_REFERENCE_CHARS} printable characters, with no space at either end");
    Err(Error::invalid(noun, reason))
}

fn require(holds: bool, otherwise: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(invalid(otherwise.into())) }
}

fn invalid(reason: String) -> Error {
    Error::invalid("account entry", reason)
}
