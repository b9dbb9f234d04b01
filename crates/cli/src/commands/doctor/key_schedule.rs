//! Checks whether the owner's key is replaced as scheduled.

use super::Check;
use api::{
    NodeApi,
    request::{call, list::GetKeySchedule},
};
use client::text;
use std::time::Duration;

pub(super) async fn check(node: &impl NodeApi) -> Option<Check> {
    // An older node has no schedule, and another check reports a node that does not answer.
    let schedule = call(node, GetKeySchedule {}).await.ok()??;
    let every = text::duration_arg(Duration::from_millis(schedule.every_ms));
    let machine = text::short_id(schedule.node);
    Some(match schedule.problem {
        None => Check::good("rotation", format!("Node {machine} replaces your key every {every}.")),
        Some(problem) => Check::warn("rotation", format!("The key schedule is stuck: {problem}."))
            .next("polity key schedule"),
    })
}
