//! `polity service scale`, `stop`, `resume` and `remove`, and waiting until a change has taken
//! effect.

use super::{Node, change, get};
use crate::{
    context::Context,
    terminal::{confirm::confirmed, out::Out},
};
use api::{
    InstanceInfo, ServiceChange, ServiceInfo,
    request::{call, list::RemoveService},
};
use client::{exit::Exit, failure::Failure, text};
use protocol::service::{CALL_SLOT, Phase};
use serde_json::json;
use std::time::{Duration, Instant};

/// The first and the longest pause between two polls of a service.
const FIRST_POLL: Duration = Duration::from_millis(10);
const LONGEST_POLL: Duration = Duration::from_millis(250);
/// After this time without a change the command says what it waits for.
const QUIET: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct ScaleArgs {
    /// The service
    #[arg(value_name = "NAME")]
    name: String,
    /// The number of instances. Stopped ones keep their state
    #[arg(value_name = "N")]
    instances: u16,
    /// Do not wait until they are running
    #[arg(long)]
    detach: bool,
}

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct StopArgs {
    /// The service. 'polity service resume NAME' starts it again
    #[arg(value_name = "NAME")]
    name: String,
    /// Do not wait for the last snapshot
    #[arg(long)]
    detach: bool,
}

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct ResumeArgs {
    /// The service. For several instances, use 'polity service scale'
    #[arg(value_name = "NAME")]
    name: String,
    /// Do not wait until it is running
    #[arg(long)]
    detach: bool,
}

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct RemoveArgs {
    /// The service
    #[arg(value_name = "NAME")]
    name: String,
    /// Do not ask for confirmation, even if it is running or has state
    #[arg(long, alias = "force")]
    yes: bool,
}

pub(super) async fn scale(
    ScaleArgs { name, instances, detach }: ScaleArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    follow(change(node, &name, ServiceChange::Scale { instances }).await?, detach, node, out).await
}

pub(super) async fn stop(
    StopArgs { name, detach }: StopArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    scale(ScaleArgs { name, instances: 0, detach }, node, out).await
}

pub(super) async fn resume(
    ResumeArgs { name, detach }: ResumeArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    let instances = get(node, &name).await?.wanted.max(1);
    scale(ScaleArgs { name, instances, detach }, node, out).await
}

pub(super) async fn remove(
    RemoveArgs { name, yes }: RemoveArgs,
    node: &Node,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let (service, out) = (get(node, &name).await?, context.out);
    let (runs, has_state) = (!service.instances.is_empty(), !service.states.is_empty());
    if runs && !yes {
        out.print_message(format!("{name} is not stopped. Removing it ends it immediately."));
    }
    if has_state && !yes {
        out.print_message(context.advice(&format!(
            "{name} has state, which this deletes. Save it with: polity service export {name} \
             --state -o DIR"
        )));
    }
    if (runs || has_state) && !confirmed(yes, "Remove it?", context.out)? {
        out.print_message("Nothing was changed.");
        return Ok(Exit::Success);
    }
    call(&**node, RemoveService { service: name.clone() }).await?;
    out.data(&json!({ "name": name }), String::new)?;
    out.print_message(format!("Removed {name}."));
    Ok(Exit::Success)
}

/// Waits until a service is as its owner wants it, or cannot get there by itself, and says which.
pub(super) async fn follow(
    service: ServiceInfo,
    detach: bool,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    let settled = wait_until_settled(service, detach, node, out);
    client::job::compilation::report_during(&**node, settled, |line| out.print_message(line)).await
}

async fn wait_until_settled(
    mut service: ServiceInfo,
    detach: bool,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    let name = service.name.clone();
    let is_update = service.updating.is_some();
    let mut pause = FIRST_POLL;
    let mut since = Instant::now();
    let mut told = String::new();
    let explain = format!("see more with: polity service explain {name}");
    while !detach && !is_settled(&service) {
        // A stuck update is abandoned, and failing instances can still be stopped or replaced.
        let is_stuck = |it: &&InstanceInfo| match it.phase {
            Phase::Unreachable | Phase::Unsaved => !it.is_update,
            phase => phase.is_stuck() && service.updating.is_none() && service.wanted > 0,
        };
        if let Some(InstanceInfo { path, phase, reason, .. }) =
            service.instances.iter().find(is_stuck)
        {
            let message = format!(
                "instance {path} of {name} is {phase}, and your node keeps trying: {}",
                text::escape(reason)
            );
            return Err(Failure::new(Exit::Stopped, message).next(explain));
        }
        let busy = service.instances.iter().filter(|it| it.phase != Phase::Running);
        let now = busy
            .map(|it| format!("Instance {} is {}.", it.path, it.phase))
            .collect::<Vec<_>>()
            .join(" ");
        if now != told && since.elapsed() > QUIET {
            out.print_message(&now);
            (told, since) = (now, Instant::now());
        }
        tokio::time::sleep(pause).await;
        (service, pause) = (get(node, &name).await?, (pause * 5 / 4).min(LONGEST_POLL));
        if let Some(reason) = service.failed_update.as_ref().filter(|_| is_update) {
            let message = format!(
                "the update failed, and {name} keeps running unchanged: {}",
                text::escape(reason)
            );
            return Err(Failure::new(Exit::Stopped, message)
                .next(format!("see what it has printed with: polity service logs {name} update")));
        }
    }
    service
        .notices
        .iter()
        .for_each(|notice| out.print_message(format!("Note: {}", text::escape(notice))));
    let speaks_http = service.slot(None).is_some_and(|slot| slot.protocol == CALL_SLOT);
    let command = if speaks_http { "call" } else { "open" };
    out.data(&service, String::new)?;
    out.print_advice(match service.wanted {
        _ if detach => format!("Your node continues in the background; {explain}"),
        0 => format!("{name} is stopped."),
        count => format!(
            "{name} runs with {}. Reach it with: polity service {command} {name}",
            text::plural(count.into(), "instance")
        ),
    });
    Ok(Exit::Success)
}

fn is_settled(service: &ServiceInfo) -> bool {
    let roots = service.instances.iter().filter(|it| it.path.parent().is_none()).count();
    let has_all =
        roots == usize::from(service.wanted) && (roots > 0 || service.instances.is_empty());
    service.updating.is_none()
        && has_all
        && service.instances.iter().all(|it| it.phase == Phase::Running)
}
