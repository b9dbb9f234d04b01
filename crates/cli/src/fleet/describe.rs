//! `polity job describe` for a command: its order and all its devices.

use super::{
    explain::state_text,
    report::{self, label_text},
};
use crate::{context::Context, lookup::device_names::DeviceNames, terminal::out};
use api::{CommandInfo, NodeApi};
use client::{exit::Exit, failure::Failure, fleet::access_text, text};
use protocol::{
    Job,
    fleet::{Follows, Launch},
};

pub(crate) async fn run(
    node: &impl NodeApi,
    info: &CommandInfo,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let (names, status) = (DeviceNames::fetch(node).await?, &info.status);
    let (order, command) = (&status.order.payload, status.command());
    let program = |launch: &Launch, cid: objects::Cid| match launch {
        Launch::Wasm => cid.to_string(),
        Launch::Script(name) => name.clone(),
        Launch::Native(path) => format!("{path} of each device"),
    };
    let (reruns, undoes) = match command.follows {
        Some(Follows::Reruns(job)) => (job.to_string(), String::new()),
        Some(Follows::Undoes(job)) => (String::new(), job.to_string()),
        None => Default::default(),
    };
    let mut fields = vec![
        ("job", status.job.to_string()),
        ("state", state_text(info)),
        ("devices", report::counts_text(info)),
        (
            "signed",
            format!(
                "{} by {}",
                text::format_time(order.issued),
                Job::submitter(&status.order).short()
            ),
        ),
        ("home", order.home.short()),
        ("program", program(&command.launch, order.program)),
        ("undo", command.undo.iter().map(|undo| program(&undo.launch, undo.program)).collect()),
        ("labels", label_text(&order.terms.needs.labels)),
        ("access", access_text(&command.access)),
        ("reruns", reruns),
        ("undoes", undoes),
        ("followed by", info.follow_ups.iter().map(text::short_id).collect::<Vec<_>>().join(" ")),
    ];
    fields.retain(|(_, value)| !value.is_empty());
    let mut whole = report::command_json(info);
    whole["order"] = serde_json::json!(status.order);
    context
        .out
        .data(&whole, || out::fields(&fields) + "\n" + &report::device_table(info, &names))?;
    Ok(Exit::Success)
}
