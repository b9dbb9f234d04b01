//! Stops a node by its process, and never signals another process.

use super::spawn::is_readable;
use crate::diagnosis::quorum::{why_ledger_stops_without, why_queue_stops_without};
use api::{ClusterApi, FlowState, JobState, JobSummary, NodeApi};
use client::{
    data::{DataDir, Process},
    failure::Failure,
    flow::list_if_supported,
    text,
};
use rustix::{
    io::Errno,
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};
use std::time::{Duration, Instant};

/// How long a node may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Stops a node gracefully and waits until its process has ended.
pub(crate) fn stop(process: &Process) -> Result<(), Failure> {
    let failed = |error: Errno| {
        Failure::internal(format!("process {} cannot be stopped: {error}", process.pid))
    };
    let pid = Pid::from_raw(process.pid).ok_or_else(|| Failure::internal("0 is not a process"))?;
    let process_fd = match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(process_fd) => process_fd,
        Err(Errno::SRCH) => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    // The descriptor keeps meaning the same process from here on. It may already be another one
    // than the node.
    if !process.is_running() {
        return Ok(());
    }
    pidfd_send_signal(&process_fd, Signal::TERM).map_err(failed)?;
    if is_readable(&process_fd, Instant::now() + STOP_TIMEOUT).map_err(Failure::internal)? {
        return Ok(());
    }
    let waited = text::format_duration(STOP_TIMEOUT);
    let pid = process.pid;
    Err(Failure::internal(format!("the node (pid {pid}) has not stopped after {waited}"))
        .next(format!("end it with 'kill -9 {pid}'; no data is lost")))
}

/// Work that would stall if a node stopped.
#[derive(Debug, Default)]
pub(crate) struct PendingWork {
    /// Unfinished jobs that no other member of the cluster would continue.
    pub(crate) jobs: usize,
    /// Running flows that would wait, too.
    pub(crate) flows: usize,
    /// Why the other members would not continue, if there are any.
    pub(crate) why: Option<String>,
    /// Why the ledger would stop, if it would.
    pub(crate) ledger: Option<String>,
}

/// Finds out which work would wait if the node stopped now.
pub(crate) async fn pending_work(data: &DataDir) -> Result<PendingWork, Failure> {
    let node = client::connect::running(data)?;
    let cluster = node.cluster().await?;
    let ledger =
        why_ledger_stops_without(&node.status().await?, &node.nodes().await?, &cluster.node);
    let Some(why) = why_queue_stops_without(&cluster, &cluster.node) else {
        return Ok(PendingWork { ledger, ..PendingWork::default() });
    };
    let jobs = node.jobs().await?;
    let jobs = jobs.iter().filter(|job| is_at_work(job)).count();
    let why = (cluster.members.len() > 1).then_some(why);
    let flows = list_if_supported(&node).await?;
    let flows = flows.iter().filter(|flow| flow.state == FlowState::Running).count();
    Ok(PendingWork { jobs, flows, why, ledger })
}

/// Whether a job has tasks to run. A standing order can be open for a day after a program that was
/// killed, and takes tasks again when the node starts.
fn is_at_work(job: &JobSummary) -> bool {
    let has_tasks = job.settled + job.unsettled < job.tasks;
    job.state == JobState::Running && (has_tasks || !job.open)
}
