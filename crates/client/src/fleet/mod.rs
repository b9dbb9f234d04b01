//! Sends commands to devices, follows them, and stores their results.

mod commander;
mod conflicts;
mod family;
pub mod results;
mod waves;

pub use commander::{CommandDraft, Commander, Selection, Signer, checked_grants};
pub use conflicts::check_no_later_conflict;
pub use family::{Family, Remaining};
pub use offline::devices::{DeviceState, access_text, exit_of};
pub use waves::Share;

use crate::{failure::Failure, machine};
use api::{
    ApiError, Code, CommandInfo, CommandSummary, JobSummary,
    request::{
        RequestHandler, call,
        list::{GetCommand, ListCommands},
    },
};
use identity::PublicKey;
use protocol::{JobId, fleet::Labels};

/// How long the node waits for a transaction before it answers. Devices also come and go without
/// one.
const WAIT_MS: u64 = 500;

/// The command with this id; `None` for any other job.
pub async fn find(node: &impl RequestHandler, job: JobId) -> Result<Option<CommandInfo>, Failure> {
    unless_unknown(call(node, GetCommand { job, after: None, wait_ms: None }).await)
}

/// The state of a command after its next change, or after a moment.
pub async fn next(node: &impl RequestHandler, last: &CommandInfo) -> Result<CommandInfo, Failure> {
    let (job, after) = (last.status.job, Some(last.status.rollout.version));
    Ok(call(node, GetCommand { job, after, wait_ms: Some(WAIT_MS) }).await?)
}

/// The user's commands, latest first. With `all` also those of others that concern the node.
pub async fn list(
    node: &(impl RequestHandler + ?Sized),
    all: bool,
) -> Result<Vec<CommandSummary>, Failure> {
    Ok(unless_unknown(call(node, ListCommands { all }).await)?.unwrap_or_default())
}

/// The number of commands that a device has begun, and for which its record is not overdue.
pub async fn count_running_on(
    node: &impl RequestHandler,
    device: PublicKey,
) -> Result<usize, Failure> {
    let mut count = 0;
    for summary in list(node, true).await?.iter().filter(|summary| !summary.settled) {
        let Some(info) = find(node, summary.job).await? else { continue };
        let status = info.status.devices.iter().find(|status| status.device == device);
        count += usize::from(
            status.is_some_and(|it| DeviceState::of(&info, it) == DeviceState::Running),
        );
    }
    Ok(count)
}

/// The user's commands that devices may still begin, as jobs.
pub async fn open_jobs(node: &(impl RequestHandler + ?Sized)) -> Result<Vec<JobSummary>, Failure> {
    let (commands, now) = (list(node, false).await?, machine::now());
    Ok(commands.iter().filter(|it| it.is_open(now)).map(|it| it.as_job(now)).collect())
}

/// Nodes of earlier versions know no commands.
fn unless_unknown<T>(answer: Result<T, ApiError>) -> Result<Option<T>, Failure> {
    match answer {
        Err(error) if matches!(error.code, Code::NotFound | Code::Unsupported) => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

pub fn label_text(labels: &Labels) -> String {
    labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}
