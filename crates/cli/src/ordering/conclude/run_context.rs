//! What the steps at the end of a run know about it.

use crate::ordering::job::{collect::Collect, origin::RunOrigin};
use bytes::Bytes;
use client::{
    data::DataDir,
    job::results::{ResultsDir, TaskResult},
    witness::WitnessOptions,
};
use protocol::{Limits, TaskTable, linux::Lock};

/// A run with its known results and options.
pub(crate) struct RunContext<'a> {
    /// The data directory of the node.
    pub(crate) data: &'a DataDir,
    pub(crate) origin: &'a RunOrigin,
    /// All tasks of the run, in their order.
    pub(crate) table: &'a TaskTable,
    /// The limits of each task.
    pub(crate) limits: Limits,
    /// The environment of Linux tasks.
    pub(crate) lock: Option<&'a Lock>,
    /// Results of earlier jobs.
    pub(crate) known: Vec<TaskResult>,
    /// The only receipt, if nothing was ordered and there is exactly one.
    pub(crate) receipt: Option<Bytes>,
    /// A label for the known results, if all their replicas belong to one owner.
    pub(crate) shows: Option<String>,
    pub(crate) results: &'a mut ResultsDir,
    /// The outputs to join at the end.
    pub(crate) collect: &'a [Collect],
    /// Whether all joined outputs begin with the same header.
    pub(crate) header: bool,
    pub(crate) keep_states: bool,
    /// Whether to suppress the output of a single task.
    pub(crate) quiet: bool,
    /// Its budget includes the cost of the job.
    pub(crate) witness: Option<WitnessOptions>,
}
