//! `polity snapshot schedule`

use super::{node, options::PlanOptions};
use crate::{context::Context, terminal::out};
use api::request::{call, list::CheckName};
use client::{data::DirOrigin, exit::Exit, failure::Failure, local_time, machine, text};
use serde_json::{Value, json};
use snapshot::{
    Encryption, Source,
    retention::Policy,
    schedule::{self, Schedule},
};
use std::path::PathBuf;

const AFTER: &str = "\
Your node takes the snapshot as its own user, and then prunes the scheduled
ones that it took of these paths. It catches up on a missed time when it next
starts, and retries a failed snapshot every hour. Without arguments the command
lists the schedules, and how their last runs ended.

Examples:
  polity snapshot schedule thesis ~/thesis --at 02:00 --now
  polity snapshot schedule db --stdout-of 'pg_dump shop' --at 03:30 --keep 14d
  polity snapshot schedule
  polity snapshot schedule db --remove";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER, group = clap::ArgGroup::new("source").requires("at"))]
pub(in crate::commands) struct Args {
    /// The name of the snapshots
    #[arg(value_name = "NAME", requires = "action")]
    name: Option<String>,
    /// The time of day, by the clock of this machine
    #[arg(long, value_name = "HH:MM", value_parser = time_of_day, group = "action", requires = "source", requires = "name")]
    at: Option<(u32, u32)>,
    /// How many days, weeks and months to keep
    #[arg(long, value_name = "POLICY", default_value_t)]
    keep: Policy,
    /// Take the first snapshot at once
    #[arg(long, requires = "at")]
    now: bool,
    /// End the schedule. Its snapshots stay
    #[arg(long, group = "action", requires = "name")]
    remove: bool,
    #[command(flatten)]
    plan: PlanOptions,
}

fn time_of_day(text: &str) -> Result<(u32, u32), &'static str> {
    let parts = text.split_once(':').filter(|(_, minute)| minute.len() == 2);
    let numbers = parts.and_then(|(hour, minute)| hour.parse().ok().zip(minute.parse().ok()));
    numbers.filter(|(hour, minute)| *hour < 24 && *minute < 60).ok_or("write it as 02:00 or 23:30")
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let out = context.out;
    let Some(name) = args.name else { return list(context) };
    let Some(at) = args.at else {
        if !schedule::remove(&data, &name)? {
            return Err(Failure::usage(format!(
                "there is no schedule for {}",
                text::escape(&name)
            ))
            .next("list the schedules with: polity snapshot schedule"));
        }
        out.data(&json!({ "name": name }), String::new)?;
        out.print_message("The schedule has ended. Its snapshots stay.");
        return Ok(Exit::Success);
    };
    let mut plan = args.plan.into_plan(name)?;
    // The node has another working directory.
    let here = std::env::current_dir().map_err(|error| Failure::file(".".as_ref(), &error))?;
    let make_absolute = |path: &mut PathBuf| *path = here.join(&*path);
    if let Source::Paths(paths) = &mut plan.source {
        paths.iter_mut().for_each(make_absolute);
    }
    if let Encryption::PassphraseFile(path) = &mut plan.encryption {
        make_absolute(path);
    }
    plan.directory = Some(here);
    plan.check().and_then(|()| plan.encryption.check())?;
    call(&*node(context)?, CheckName { name: plan.name.clone() }).await?;
    if !data.has_node() {
        return Err(Failure::usage("a schedule needs a node on this machine")
            .next("let cron run: polity snapshot create"));
    }
    let schedule = Schedule {
        format: schedule::FORMAT,
        plan,
        at,
        keep: args.keep,
        since: machine::now(),
        begins_now: args.now,
        last_run: None,
    };
    if schedule::all(&data)?.iter().any(|it| it.plan.name == schedule.plan.name) {
        out.print_message("This replaces the schedule that the name had.");
    }
    schedule.save(&data)?;
    out.data(&schedule_json(&schedule), String::new)?;
    let next = local_time::format(schedule.next_run(machine::now()));
    out.print_advice(format!(
        "The next snapshot is due at {next}. See how it went with: polity snapshot schedule"
    ));
    if data.origin() == DirOrigin::Embedded {
        out.print_message("The node in the background keeps running for this. After a reboot only your next command starts it.");
    }
    Ok(Exit::Success)
}

fn list(context: &Context<'_>) -> Result<Exit, Failure> {
    let all = schedule::all(&context.data()?)?;
    if all.is_empty() {
        context.out.print_advice(
            "There is no schedule. Create one with: polity snapshot schedule NAME PATH --at 02:00",
        );
    }
    let whole: Vec<_> = all.iter().map(schedule_json).collect();
    context.out.data(&whole, || all.iter().map(schedule_text).collect::<Vec<_>>().join("\n"))?;
    let has_problem = all.iter().any(|it| it.problem(machine::now()).is_some());
    Ok(if has_problem { Exit::Unverified } else { Exit::Success })
}

fn at_text(Schedule { at: (hour, minute), .. }: &Schedule) -> String {
    format!("{hour:02}:{minute:02}")
}

fn schedule_json(schedule: &Schedule) -> Value {
    json!({
        "name": schedule.plan.name, "at": at_text(schedule), "keep": schedule.keep.to_string(),
        "next": schedule.next_run(machine::now()), "last_run": schedule.last_run,
        "problem": schedule.problem(machine::now()), "changes": schedule.changes(),
        "record": schedule.plan.record,
    })
}

fn schedule_text(schedule: &Schedule) -> String {
    let source = match &schedule.plan.source {
        Source::Paths(paths) => {
            paths.iter().map(|path| text::path(path)).collect::<Vec<_>>().join("\n")
        }
        Source::Command(line) => format!("the output of {line}"),
        Source::Stdin => "stdin".into(),
    };
    let run = schedule.last_run.as_ref();
    let last = run.map(|run| {
        run.snapshot
            .clone()
            .unwrap_or_else(|| format!("failed at {}", local_time::format(run.started)))
    });
    let mut fields = vec![
        ("name", schedule.plan.name.clone()),
        ("saves", source),
        ("when", format!("every day at {}, keeping {}", at_text(schedule), schedule.keep)),
        ("next", local_time::format(schedule.next_run(machine::now()))),
        ("last", last.unwrap_or_else(|| "none yet".into())),
    ];
    fields.extend(schedule.plan.record.then(|| ("record", "on the ledger".to_owned())));
    fields.extend(schedule.problem(machine::now()).map(|problem| ("problem", problem)));
    fields.extend(schedule.changes().into_iter().map(|change| ("changed", change)));
    let notes = run.into_iter().flat_map(|run| &run.notes);
    fields.extend(notes.map(|note| ("note", text::escape(note).into_owned())));
    out::fields(&fields)
}
