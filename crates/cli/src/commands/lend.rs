//! `polity lend`: lends this machine to another owner, stops that, and lists offers and their use.

use crate::{
    context::Context,
    diagnosis::hosted_work,
    local_node::connect,
    lookup::owner_lookup,
    terminal::{
        confirm::confirmed,
        out::{self, Out},
    },
};
use api::{
    NodeApi,
    lending::{BorrowerInfo, LenderInfo, NO_CONTROL_GROUPS_ADVICE, OfferChange},
    request::{
        call,
        list::{ListBorrowers, ListLenders, SetOffer, StopLending},
    },
};
use client::{exit::Exit, failure::Failure, text};
use protocol::lending::{Offer, OfferProblem};
use serde_json::json;

const HOUR_MS: f64 = 3_600_000.0;

const AFTER: &str = "\
The owner may then run Linux tasks, images and boxed services on this machine.
They run under gVisor, inside a box that hides your files, and tasks have no
network. Neither its guests nor the owners that it invited get anything. Lending
is free, starts at once, and lasts until you stop it, also across restarts.

If you own a validator, the borrower can publish your results as CONFIRMED by
you. That says only that your machine got those bytes.

Repeat the command to change a limit; the others stay, also after --stop. An
hour is one core for one hour, installations count, and the count restarts at
midnight UTC.

Without OWNER, the command lists to whom you lend and who lends to you.

Examples:
  polity lend lab-a --cores 4 --hours 50
  polity lend
  polity lend lab-a --stop";

/// `polity lend`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// The owner: its name, its key, or either end of the key
    #[arg(value_name = "OWNER")]
    owner: Option<String>,
    /// How many cores it may use at once. Default: half of them
    #[arg(long, value_name = "N", requires = "owner")]
    cores: Option<u16>,
    /// Memory for all its tasks together: 8G. Default: half of the machine's
    #[arg(long, value_name = "M", value_parser = text::parse_size, requires = "owner")]
    memory: Option<u64>,
    /// Disk for its packages, images and running tasks. Default: 20G, or half of the free disk
    #[arg(long, value_name = "B", value_parser = text::parse_size, requires = "owner")]
    disk: Option<u64>,
    /// Core-hours a day, or unlimited. Default: unlimited
    #[arg(long, value_name = "N", value_parser = parse_hours, requires = "owner")]
    hours: Option<u64>,
    /// Lend without confirmation, even if memory and processes cannot be limited
    #[arg(long, requires = "owner")]
    yes: bool,
    /// Stop lending to this owner: end its tasks and services, and uninstall its packages and images
    #[arg(long, requires = "owner", conflicts_with_all = ["cores", "memory", "disk", "hours"])]
    stop: bool,
}

/// Milliseconds, or 0 for no limit.
fn parse_hours(typed: &str) -> Result<u64, String> {
    match typed.trim_end_matches('h').parse::<f64>() {
        _ if typed == "unlimited" => Ok(0),
        Ok(hours) if hours.is_finite() && hours > 0.0 => Ok((hours * HOUR_MS).ceil() as u64),
        _ => Err("give a number above 0, such as 50 or 0.5, or the word unlimited".into()),
    }
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let out = context.out;
    let Some(typed) = &args.owner else { return list(&node, out).await };
    let owner = owner_lookup::find_on(&node, typed).await?;
    let borrower = if args.stop {
        call(&node, StopLending { owner }).await?
    } else {
        let Args { cores, memory: memory_bytes, disk: disk_bytes, hours: daily_core_ms, .. } = args;
        let mut offer = OfferChange {
            cores,
            memory_bytes,
            disk_bytes,
            daily_core_ms,
            without_control_groups: false,
        };
        match call(&node, SetOffer { owner, offer }).await {
            Err(error) if error.next.as_deref() == Some(NO_CONTROL_GROUPS_ADVICE) => {
                out.print_message(
                    text::wrap_sentences(&format!(
                        "On this machine, {}. The node stops a task that takes too much memory or \
                         starts too many processes, but a fast one can exhaust the machine first. \
                         Nothing bounds the memory of the borrower's services.",
                        error.message
                    ))
                    .trim_end(),
                );
                if !confirmed(args.yes, "Lend anyway?", out)? {
                    out.print_message("Nothing was changed.");
                    return Ok(Exit::Refused);
                }
                offer.without_control_groups = true;
                call(&node, SetOffer { owner, offer }).await?
            }
            answer => answer?,
        }
    };
    out.data(&borrower, || text::wrap_sentences(&describe(&borrower)))?;
    Ok(Exit::Success)
}

fn describe(borrower: &BorrowerInfo) -> String {
    let name = text::escape(&borrower.name);
    let Some(offer) = borrower.offer else {
        return format!(
            "This machine no longer lends to {name}. Its tasks have ended, and its packages and \
             images are uninstalled. The node's store keeps what it fetched and computed until a \
             garbage collection, such as: polity storage gc --grace 0s"
        );
    };
    let hours = offer.daily_core_ms.map_or_else(
        || "with no limit on the hours".into(),
        |limit_ms| format!("for {} core-hours a day", hours(limit_ms)),
    );
    let [memory, disk] = [offer.memory_bytes, offer.disk_bytes].map(text::format_size);
    let running = match borrower.busy_cores {
        0 => "",
        _ => " What runs already keeps its cores and memory, unless you stop lending first.",
    };
    format!(
        "This machine lends {name} (…{}) {}, {memory} of memory and {disk} of disk, {hours}. Its \
         tasks have no network, but its services can reach the internet from here.{running}",
        borrower.owner.short(),
        text::plural(offer.cores.into(), "core"),
    )
}

async fn list(node: &impl NodeApi, out: Out) -> Result<Exit, Failure> {
    let borrowers = call(node, ListBorrowers {}).await?;
    let lenders = call(node, ListLenders {}).await?;
    let hosted = hosted_work::fetch(node).await?;
    let whole = json!({ "borrowers": borrowers, "hosted": hosted, "lenders": lenders });
    out.data(&whole, || {
        borrowers_text(&borrowers) + &hosted_work::section(&hosted) + "\n" + &lenders_text(&lenders)
    })?;
    Ok(Exit::Success)
}

fn borrowers_text(borrowers: &[BorrowerInfo]) -> String {
    if borrowers.is_empty() {
        return "This machine lends to nobody.\n".into();
    }
    let row = |borrower: &BorrowerInfo| {
        let (name, total) = (borrower.name.clone(), hours(borrower.total_core_ms));
        let Some(offer) = &borrower.offer else {
            return [&name, "-", "-", "-", "-", &total, "stopped"].map(String::from).into();
        };
        let [used, disk] = [borrower.used_disk_bytes, offer.disk_bytes].map(text::format_size);
        let note = if borrower.without_control_groups { "no cgroups" } else { "" };
        vec![
            name,
            format!("{} of {}", borrower.busy_cores, offer.cores),
            text::format_size(offer.memory_bytes),
            format!("{used} of {disk}"),
            hours_today(offer),
            total,
            problem(offer).unwrap_or(note).into(),
        ]
    };
    let rows: Vec<_> = borrowers.iter().map(row).collect();
    let head = ["BORROWER", "CORES", "MEMORY", "DISK", "HOURS TODAY", "TOTAL", "NOTE"];
    out::list(&head, &rows)
}

fn lenders_text(lenders: &[LenderInfo]) -> String {
    if lenders.is_empty() {
        return "No connected machine lends to you.\n".into();
    }
    let row = |LenderInfo { node, name, offer, .. }: &LenderInfo| {
        vec![
            name.clone(),
            format!("…{}", node.short()),
            offer.cores.to_string(),
            text::format_size(offer.memory_bytes),
            text::format_size(offer.disk_bytes),
            hours_today(offer),
            problem(offer).unwrap_or_default().into(),
        ]
    };
    let rows: Vec<_> = lenders.iter().map(row).collect();
    out::table(&["LENDER", "NODE", "CORES", "MEMORY", "DISK", "HOURS TODAY", "NOTE"], &rows)
}

fn problem(offer: &Offer) -> Option<&'static str> {
    let is_broken = offer.problem()? == OfferProblem::NoGvisor;
    Some(if is_broken { "no gVisor" } else { "used up" })
}

fn hours_today(offer: &Offer) -> String {
    let limit = offer.daily_core_ms.map(|ms| format!(" of {}", hours(ms))).unwrap_or_default();
    hours(offer.used_core_ms) + &limit
}

/// With at most three decimals below one hour, and one from there on.
fn hours(core_ms: u64) -> String {
    let hours = core_ms as f64 / HOUR_MS;
    let text = format!("{hours:.*}", if hours < 1.0 { 3 } else { 1 });
    text.trim_end_matches('0').trim_end_matches('.').into()
}
