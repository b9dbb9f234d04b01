//! Shows how much of its grant a guest has used in another network.

use crate::terminal::out::Out;
use api::{
    GuestInfo, NodeApi,
    request::{call, list::GetRights},
};
use client::{exit::Exit, failure::Failure, text};
use std::time::Duration;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn usage(node: &impl NodeApi) -> Result<GuestInfo, Failure> {
    let rights = tokio::time::timeout(ANSWER_TIMEOUT, call(node, GetRights {})).await;
    let rights = rights.map_err(|_| {
        Failure::new(Exit::NoNode, "the node does not answer").with_code(api::Code::Unreachable)
    })??;
    rights.guest.ok_or_else(|| Failure::usage("your grant does not allow jobs"))
}

/// Tells a guest what its grant has left after a job.
pub(crate) async fn print_usage(node: &impl NodeApi, out: Out) {
    const USED_UP: &str =
        "is used up, so no more tasks will run. Ask the owner of the node for a new grant.";
    out.print_message(match usage(node).await {
        Ok(GuestInfo { storage_left_bytes: 0, .. }) => {
            format!("The storage of your grant {USED_UP}")
        }
        Ok(GuestInfo { budget_left: Some(left), .. }) if left.is_zero() => {
            format!("The budget of your grant {USED_UP}")
        }
        Ok(GuestInfo { spent, budget_left: Some(left), .. }) => {
            format!("Your grant has spent {spent}, and has {left} left.")
        }
        Ok(GuestInfo { spent, .. }) => format!("Your grant has spent {spent}."),
        Err(failure) => format!("Could not fetch your budget: {}.", text::escape(&failure.message)),
    });
}
