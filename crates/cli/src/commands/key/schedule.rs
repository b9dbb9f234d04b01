//! `polity key schedule`: shows or ends the schedule that `polity key rotate --every` sets.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    KeySchedule,
    request::{
        call,
        list::{EndKeySchedule, GetKeySchedule, SetKeySchedule},
    },
};
use client::{exit::Exit, failure::Failure, machine, text};
use std::time::Duration;

const AFTER: &str = "\
'polity key rotate --every 90d' sets the schedule. You can see and end it on
any machine of yours.

Examples:
  polity key schedule
  polity key schedule --remove";

/// `polity key schedule`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// End the schedule, and keep the current key
    #[arg(long)]
    remove: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    if args.remove {
        call(&node, EndKeySchedule {}).await?;
    }
    let schedule = call(&node, GetKeySchedule {}).await?;
    context.out.data(&schedule, || schedule.as_ref().map(describe).unwrap_or_default())?;
    if schedule.is_none() {
        let message = "Your key has no schedule. To set one, run:\n  polity key rotate --every 90d";
        context.out.print_message(context.advice(message));
    }
    Ok(Exit::Success)
}

pub(super) async fn set(every: Duration, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let schedule = call(&node, SetKeySchedule { every_ms: text::as_ms(every) }).await?;
    context.out.data(&schedule, || describe(&schedule))?;
    context.out.print_message(context.advice(
        "This machine replaces your key from now on, and your other machines that have it follow. \
         Backups of owner.key become outdated, so test your recovery line:\n  polity key recovery --check -",
    ));
    Ok(Exit::Success)
}

fn describe(schedule: &KeySchedule) -> String {
    let mut fields = vec![
        ("every", text::duration_arg(Duration::from_millis(schedule.every_ms))),
        ("machine", text::short_id(schedule.node)),
    ];
    let when = |next| if next <= machine::now() { "now".into() } else { text::format_time(next) };
    fields.extend(schedule.next.map(|next| ("next", when(next))));
    fields.push(("rotations left", schedule.rotations_left.to_string()));
    fields.extend(schedule.problem.clone().map(|problem| ("problem", problem)));
    out::fields(&fields)
}
