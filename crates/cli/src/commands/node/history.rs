//! `polity node history`: shows the load, speed and traffic of the user's node by the hour.

use crate::{context::Context, local_node::connect, terminal::out};
use api::{
    HourlyLoad,
    request::{call, list::GetLoadHistory},
};
use client::{exit::Exit, failure::Failure, text};

const AFTER: &str = "\
CPU       the use of the machine's processors, by all programs
TASKS     your tasks that got a result while this node led your cluster
BACKLOG   how long tasks waited for a free node
FUEL/MS   the speed of one core; a busy machine is not measured

Examples:
  polity node history
  polity node history --hours 672 --json      all four weeks";

/// `polity node history`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// How many of the latest hours to show
    #[arg(long, value_name = "N", default_value = "24")]
    hours: std::num::NonZeroUsize,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let mut hours = call(&node, GetLoadHistory {}).await?;
    hours.drain(..hours.len().saturating_sub(args.hours.get()));
    let head = ["HOUR", "CPU", "TASKS", "BACKLOG", "RECEIVED", "FUEL/MS"];
    context.out.data(&hours, || match hours.is_empty() {
        true => "Nothing is recorded yet: the node takes a sample every minute.\n".into(),
        false => out::table(&head, &hours.iter().map(row).collect::<Vec<_>>()),
    })?;
    Ok(Exit::Success)
}

fn row(hour: &HourlyLoad) -> Vec<String> {
    vec![
        text::format_time(hour.start),
        format!("{}%", hour.cpu_permille / 10),
        text::format_number(hour.tasks),
        format!("{} min", hour.backlog_minutes),
        text::format_size(hour.received_bytes),
        hour.speed.map_or("-".into(), |speed| text::format_number(speed.fuel_ms)),
    ]
}
