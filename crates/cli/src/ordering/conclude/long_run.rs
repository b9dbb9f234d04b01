//! Tells the user what slows down a job without limits on their own machines.

use crate::terminal::{advice::command_line, out::Out};
use api::{JobState, NodeApi};
use client::{data::DataDir, failure::Failure, text};
use protocol::{JobId, Limits, TaskIndex};
use std::time::Duration;

/// A job that ends sooner causes no request.
const DELAY: Duration = Duration::from_secs(30);

/// Prints its note once. The code that follows the job reports a node that does not answer.
pub(super) async fn report(node: &impl NodeApi, job: Option<JobId>, data: &DataDir, out: Out) {
    let Some(job) = job else { return };
    tokio::time::sleep(DELAY).await;
    note(node, job, data).await.iter().flatten().for_each(|note| out.interject(note));
}

async fn note(node: &impl NodeApi, job: JobId, data: &DataDir) -> Result<Option<String>, Failure> {
    let detail = node.job(job, TaskIndex(u32::MAX)).await?;
    let order = detail.order.payload;
    if order.limits.wall_ms != Limits::UNLIMITED.wall_ms || detail.summary.agreed > 0 {
        return Ok(None);
    }
    // Ctrl-C leaves a job running, and no limit ends an endless loop.
    let mut earlier = node.jobs().await?;
    earlier.retain(|other| {
        other.state == JobState::Running
            && other.issued < order.issued
            && other.agreed + other.unsettled < other.tasks
    });
    let Some(other) = earlier.first() else { return Ok(None) };
    let cancel = command_line(data, &format!("job cancel {}", text::short_id(other.job)), &[]);
    Ok(Some(format!("An earlier job is still running. If you no longer need it:\n  {cancel}")))
}
