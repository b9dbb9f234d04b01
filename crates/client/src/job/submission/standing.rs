//! Standing orders, to which tasks are added after they were signed.

use crate::{exit::Exit, failure::Failure, job::fetch, text};
use api::{JobDetail, NodeApi};
use protocol::{TaskSpec, TaskTable};

/// The task table of a job. A standing order has one with the tasks so far, named by their index,
/// because their own names need not differ; inputs and arguments are left out.
///
/// # Errors
/// If the node does not have the table.
pub async fn table(node: &impl NodeApi, detail: &JobDetail) -> Result<TaskTable, Failure> {
    let job = &detail.order.payload;
    if !job.kind.accepts_tasks() {
        let private = job.kind.is_private().then_some(detail.summary.job);
        return fetch::table(&fetch::JobFiles { node, private }, job.table).await;
    }
    let spec = |task: u32| TaskSpec {
        name: task.to_string(),
        inputs: Vec::new(),
        stdin: None,
        params: Vec::new(),
    };
    Ok(TaskTable::of(Vec::new(), (0..detail.summary.tasks).map(spec).collect()))
}

/// Checks that the tasks of a job are known, so that its end can be awaited.
///
/// # Errors
/// If it is a standing order that is open.
pub fn check_closed(detail: &JobDetail) -> Result<(), Failure> {
    if !detail.summary.open {
        return Ok(());
    }
    let short = text::short_id(detail.summary.job);
    let message = format!("job {short} is a standing order, and tasks can still be added");
    Err(Failure::new(Exit::Refused, message).next(format!("end it with: polity job close {short}")))
}
