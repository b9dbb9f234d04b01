//! The interface through which the worker, the home and the capabilities use this owner's accounts.

use api::{ApiError, Reply};
use identity::{PublicKey, Signed};
use protocol::{
    Job, JobId, NoResult, Outcome, Reveal, TaskIndex,
    accounts::{Entry, Sum},
};
use std::sync::Arc;
use tokio::sync::SetOnce;
use work::JobRecord;

/// Empty until the ledger names this node's owner, and the accounts are read from the disk.
pub type Accounting = Arc<SetOnce<Arc<dyn Bookkeeper>>>;

/// The accounts, which a capability keeps.
pub trait Bookkeeper: Send + Sync {
    /// Checks the order's price and its submitter's credit before a replica runs.
    fn admit(&self, order: &Signed<Job>) -> Result<(), NoResult>;

    /// Takes the cost of an outcome from the credit before the worker commits to it.
    fn reserve(&self, order: &Arc<Signed<Job>>, outcome: &Outcome) -> Result<(), NoResult>;

    /// Returns the cost of closed tasks to the credit, unless they were revealed.
    fn release(&self, job: JobId, tasks: &[TaskIndex]);

    /// Records outcomes before the worker reveals them.
    fn deliver(&self, job: JobId, reveals: &[(Reveal, Outcome)]) -> Result<(), ApiError>;

    /// Durably records what a finished job used, before its home forgets the job.
    fn acknowledge(self: Arc<Self>, job: Arc<JobRecord>) -> Reply<'static, ()>;

    /// Checks an entry, stores it durably, and passes it on. Repeating it changes nothing.
    fn record(self: Arc<Self>, entry: Entry) -> Reply<'static, ()>;

    /// The credit of `debtor` less its debt; `None` if it has no limit.
    fn unused_credit(&self, debtor: PublicKey) -> Option<Sum>;
}
