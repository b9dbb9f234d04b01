//! Additions to a standing order: tasks that its home added together after the order was signed.
//!
//! Nodes sign statements about the tasks of a job under the job's id, which names its task table.
//! The id of a standing order names no tasks. So statements about added tasks are made under the id
//! of their addition, and nobody can pass them off as statements about other tasks.

use crate::{Error, Job, JobId, TaskIndex};
use identity::{NetworkId, PublicKey, SecretKey, Sign, Signature, SignatureVerifier, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};

/// Tasks that were added to a standing order together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Addition {
    /// The index of their first task in the job. The others follow it.
    pub first: TaskIndex,
    /// The tasks: the CID of a [`crate::TaskTable`].
    pub table: Cid,
    /// The signature of the home. Without it, any node could settle tasks that nobody asked for.
    /// The additions that a reader computes from the tables of a receipt have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home: Option<HomeSignature>,
}

/// The signature of the home's node that added tasks, or that submitted agreements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HomeSignature {
    pub by: PublicKey,
    pub signature: Signature,
}

/// What the home signs: the order, the index of the first task, and their table.
#[derive(Serialize)]
struct AddedTable(JobId, TaskIndex, Cid);

impl Sign for AddedTable {
    const DOMAIN: &'static str = "addition";
}

impl Addition {
    /// An addition that a node of the order's home signs.
    pub fn signed(
        order: JobId,
        (first, table): (TaskIndex, Cid),
        network: NetworkId,
        key: &SecretKey,
    ) -> Self {
        let Signed { by, signature, .. } =
            Signed::new(AddedTable(order, first, table), network, key);
        Self { first, table, home: Some(HomeSignature { by, signature }) }
    }

    /// Checks the signature, but not whether the signer belongs to the home.
    ///
    /// # Errors
    /// If there is no valid signature.
    pub fn check_by(
        &self,
        order: JobId,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        let Some(HomeSignature { by, signature }) = self.home else {
            return Err(Error::invalid("addition", "the home has not signed it"));
        };
        let payload = AddedTable(order, self.first, self.table);
        Ok(verifier.see(&Signed { payload, by, signature }, network)?)
    }

    /// Whether both add the same tasks at the same place.
    pub fn is_same(&self, other: &Self) -> bool {
        (self.first, self.table) == (other.first, other.table)
    }

    /// The id that statements about these tasks name instead of that of the order.
    pub fn id(&self, order: &JobId) -> JobId {
        JobId(Cid::of_value(&(order, self.first, self.table)))
    }

    /// The index of a task in the table, if the task does not come before it.
    pub fn index_of(&self, task: TaskIndex) -> Option<TaskIndex> {
        task.0.checked_sub(self.first.0).map(TaskIndex)
    }
}

/// The ids under which nodes make statements about the tasks of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementIds {
    /// The first task of each id, sorted.
    ids: Vec<(TaskIndex, JobId)>,
}

impl StatementIds {
    /// The ids of a job with these additions. `None` if the additions are not sorted, or if the job
    /// cannot have them.
    pub fn new<'a>(
        job: &Job,
        id: &JobId,
        additions: impl IntoIterator<Item = &'a Addition>,
    ) -> Option<Self> {
        let ids = additions.into_iter().map(|addition| (addition.first, addition.id(id)));
        let mut ids: Vec<_> = ids.collect();
        if job.has_checkpoints() {
            if ids.first().is_some_and(|(first, _)| !job.is_added(*first)) {
                return None;
            }
            ids.insert(0, (TaskIndex(0), *id));
        }
        if !job.has_additions() {
            return ids.is_empty().then(|| Self { ids: vec![(TaskIndex(0), *id)] });
        }
        let sorted = ids.windows(2).all(|pair| pair[0].0 < pair[1].0);
        sorted.then_some(Self { ids })
    }

    /// The id for a task, if the task belongs to one.
    pub fn get(&self, task: TaskIndex) -> Option<JobId> {
        let after = self.ids.partition_point(|(first, _)| *first <= task);
        Some(self.ids.get(after.checked_sub(1)?)?.1)
    }

    /// Whether statements about all these tasks are made under this id.
    pub(crate) fn are_of(&self, id: &JobId, mut tasks: impl Iterator<Item = TaskIndex>) -> bool {
        tasks.all(|task| self.get(task) == Some(*id))
    }
}

/// Where a task of a job comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskSource {
    /// The id in the statements about the task.
    pub id: JobId,
    /// The order, with the table that has the task. Everything else is as its submitter signed it.
    pub order: Job,
    /// The index of the task in that table.
    pub index: TaskIndex,
}

impl TaskSource {
    /// `None` if the order has no such task, if a standing order comes without an addition, or if
    /// another job comes with one.
    pub fn new(order: &Job, addition: Option<&Addition>, task: TaskIndex) -> Option<Self> {
        let id = order.id();
        Self::with_id(addition.map_or(id, |addition| addition.id(&id)), order, addition, task)
    }

    /// Like [`Self::new`], without hashing the order. `id` must be the addition's id if there is
    /// an addition, and the order's id otherwise.
    pub fn with_id(
        id: JobId,
        order: &Job,
        addition: Option<&Addition>,
        task: TaskIndex,
    ) -> Option<Self> {
        let order = order.clone();
        if !order.may_have(task) || addition.is_some() != order.is_added(task) {
            return None;
        }
        let Some(addition) = addition else { return Some(Self { id, order, index: task }) };
        let index = addition.index_of(task)?;
        Some(Self { id, order: Job { table: addition.table, ..order }, index })
    }
}
