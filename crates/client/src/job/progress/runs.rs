//! Watches running tasks: their time, their fuel and their output.

use super::compilation::{ANSWER_TIMEOUT, POLL_INTERVAL};
use crate::text;
use api::{
    ApiError, Code, LiveOutput, NodeApi, RunInfo,
    request::{
        call_if_supported,
        list::{GetLiveOutput, ListRuns},
    },
};
use futures::{Stream, stream};
use protocol::JobId;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The running replicas of one job or of all, the longest first. Empty if the node cannot tell now.
///
/// # Errors
/// An error of the node that will last.
pub async fn list(node: &dyn NodeApi, job: Option<JobId>) -> Result<Vec<RunInfo>, ApiError> {
    if_available(call_if_supported(node, ListRuns { job })).await
}

/// `None` unless the task is running on a node of this owner.
///
/// # Errors
/// As for [`list`]; [`Code::Refused`] if other owners could copy the output.
pub async fn output(
    node: &dyn NodeApi,
    request: GetLiveOutput,
) -> Result<Option<LiveOutput>, ApiError> {
    if_available(call_if_supported(node, request)).await
}

/// The next request may succeed, and the code that follows the job reports a node that stays away.
async fn if_available<T: Default>(
    request: impl Future<Output = Result<Option<T>, ApiError>>,
) -> Result<T, ApiError> {
    match timeout(ANSWER_TIMEOUT, request).await.unwrap_or(Ok(None)) {
        Err(ApiError {
            code: Code::Busy | Code::Cut | Code::Unreachable | Code::Unavailable,
            ..
        }) => Ok(T::default()),
        answer => answer.map(Option::unwrap_or_default),
    }
}

/// The [`list`] from time to time, until the first error. A short job ends before the first request.
pub(super) fn watch(
    node: &impl NodeApi,
    job: Option<JobId>,
) -> impl Stream<Item = Result<Vec<RunInfo>, ApiError>> {
    stream::unfold(job, move |job: Option<JobId>| async move {
        let job = job?;
        sleep(POLL_INTERVAL).await;
        let runs = list(node, Some(job)).await;
        let next = runs.is_ok().then_some(job);
        Some((runs, next))
    })
}

/// A line about the first of these runs.
pub fn line(runs: &[RunInfo]) -> Option<String> {
    let longest = runs.first()?;
    let has_others = runs.iter().any(|run| run.task != longest.task);
    let subject = if has_others { "the longest task has run" } else { "running" };
    let time = text::format_duration(Duration::from_millis(longest.elapsed_ms));
    Some(match longest.fuel {
        0 => format!("{subject} for {time}"),
        fuel => format!("{subject} for {time}, {} fuel so far", short_count(fuel)),
    })
}

/// Formats a count in steps of 1000: `950`, `1.2k`, `34.0M`.
pub fn short_count(count: u64) -> String {
    const UNITS: [&str; 6] = ["", "k", "M", "G", "T", "P"];
    let (mut at, mut scaled) = (0, count as f64);
    while scaled >= 1000.0 && at + 1 < UNITS.len() {
        scaled /= 1000.0;
        at += 1;
    }
    if at == 0 { count.to_string() } else { format!("{scaled:.1}{}", UNITS[at]) }
}
