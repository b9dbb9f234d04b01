//! `polity cluster reserve`: reserves cores, memory or GPUs for the jobs of an owner for some time.

use crate::{
    context::Context,
    local_node::connect,
    lookup::{device_names::DeviceNames, owner_lookup},
    ordering::{job::limit_options, scheduling_options},
    terminal::out,
};
use api::{ClusterApi, ClusterChange, ClusterInfo, NodeApi, Reservation};
use client::{exit::Exit, failure::Failure, job::names::OwnerNames, text};
use std::{collections::BTreeSet, time::Duration};

const AFTER: &str = "\
Each node that you name reserves this capacity until the reservation ends. Jobs
of other owners get the rest. If you reserve a share of the cores, the same
share of the slots for tasks without dedicated cores is reserved too.

Examples:
  polity cluster reserve                          all reservations
  polity cluster reserve nightly --owner guest --cpus 4 --in 6h --for 2h
  polity cluster reserve nightly --remove";

/// `polity cluster reserve`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// Name of the reservation; replaces an earlier one of this name. Default: list all
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// The owner whose jobs get the capacity, by name or key. Default: you
    #[arg(long, value_name = "O", requires = "name")]
    owner: Option<String>,
    /// A node that reserves capacity: its name, its key, or either end of the key. Default:
    /// your own
    #[arg(long, value_name = "N", requires = "name")]
    node: Vec<String>,
    /// Processor cores on each node
    #[arg(long, value_name = "N", requires = "name")]
    cpus: Option<u16>,
    /// Memory on each node: 512M, 8G
    #[arg(long, value_name = "B", value_parser = text::parse_size, requires = "name")]
    memory: Option<u64>,
    /// GPUs on each node
    #[arg(long, value_name = "N", requires = "name")]
    gpus: Option<u16>,
    /// Time until it begins: 30m, 6h. Default: now
    #[arg(long = "in", value_name = "T", value_parser = text::parse_duration, requires = "name")]
    after: Option<Duration>,
    /// How long it lasts: 30m, 2h
    #[arg(long = "for", value_name = "T", value_parser = text::parse_duration, requires = "name")]
    lasts: Option<Duration>,
    /// End the reservation now
    #[arg(
        long = "remove", alias = "none",
        requires = "name",
        conflicts_with_all = ["owner", "node", "cpus", "memory", "gpus", "after", "lasts"]
    )]
    none: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    limit_options::warn_of_tiny_memory(args.memory, context.out);
    let api = connect::node(&context.data()?)?;
    let Some(name) = args.name.clone() else {
        let cluster = api.cluster().await?;
        let names = OwnerNames::fetch(&api).await?;
        context.out.data(&cluster.reservations, || table(&cluster, &names))?;
        return Ok(Exit::Success);
    };
    if args.none {
        api.manage(ClusterChange::Reserve { name: name.clone(), reservation: None }).await?;
        context.out.print_message(format!("The reservation '{}' has ended.", text::escape(&name)));
        return Ok(Exit::Success);
    }
    let lasts = args.lasts.ok_or_else(|| {
        Failure::usage("the reservation needs a duration")
            .next("add --for 2h, or --remove to end it")
    })?;
    let reservation = reservation(&args, lasts, &api).await?;
    let who = owner_lookup::describe(reservation.owner, &api.nodes().await?);
    let summary = reservation_text(&name, &reservation, &who);
    let reservation = Some(reservation);
    api.manage(ClusterChange::Reserve { name, reservation }).await?;
    context.out.print_message(summary);
    Ok(Exit::Success)
}

async fn reservation(
    args: &Args,
    lasts: Duration,
    api: &impl NodeApi,
) -> Result<Reservation, Failure> {
    let (status, all) = (api.status().await?, api.nodes().await?);
    let owner = match &args.owner {
        Some(wanted) => scheduling_options::owner(wanted, &all)?,
        None => {
            let own = all.iter().find(|info| info.node == status.node).map(|info| info.owner);
            own.ok_or_else(|| {
                Failure::usage("your node is not a member of the network yet")
                    .next("name the owner whose jobs get the capacity with --owner")
            })?
        }
    };
    let names = DeviceNames::fetch(api).await?;
    let mut nodes: BTreeSet<_> = args
        .node
        .iter()
        .map(|wanted| scheduling_options::node(wanted, &all, &names))
        .collect::<Result<_, _>>()?;
    if nodes.is_empty() {
        nodes.insert(status.node);
    }
    let from = status.clock.after_ms(args.after.map_or(0, text::as_ms));
    Ok(Reservation {
        owner,
        cpus: args.cpus.unwrap_or(0),
        memory_bytes: args.memory.unwrap_or(0),
        gpus: args.gpus.unwrap_or(0),
        nodes,
        from,
        until: from.after_ms(text::as_ms(lasts)),
    })
}

fn reservation_text(name: &str, reserved: &Reservation, who: &str) -> String {
    format!(
        "{} on {}, from {} until {}, for the jobs of {who}: '{}'.",
        capacity_text(reserved),
        text::plural(reserved.nodes.len(), "node"),
        text::format_time(reserved.from),
        text::format_time(reserved.until),
        text::escape(name)
    )
}

/// The reserved capacity of each node.
fn capacity_text(reserved: &Reservation) -> String {
    let Reservation { cpus, memory_bytes, gpus, .. } = reserved;
    let mut parts = Vec::new();
    if *cpus > 0 {
        parts.push(text::plural((*cpus).into(), "core"));
    }
    if *memory_bytes > 0 {
        parts.push(format!("{} of memory", text::format_size(*memory_bytes)));
    }
    if *gpus > 0 {
        parts.push(text::plural((*gpus).into(), "GPU"));
    }
    if parts.is_empty() { "nothing".into() } else { parts.join(", ") }
}

fn table(cluster: &ClusterInfo, names: &OwnerNames) -> String {
    if cluster.reservations.is_empty() {
        return "There are no reservations.\n".into();
    }
    let head = ["NAME", "FOR", "WHAT", "NODES", "FROM", "UNTIL"];
    let row = |(name, reserved): (&String, &Reservation)| {
        let mut nodes = reserved.nodes.iter();
        let nodes = match (nodes.next(), nodes.next()) {
            (Some(only), None) => text::short_id(only),
            _ => text::plural(reserved.nodes.len(), "node"),
        };
        vec![
            text::escape(name).into_owned(),
            names
                .owner_name(&reserved.owner)
                .map_or_else(|| text::short_id(reserved.owner), str::to_string),
            capacity_text(reserved),
            nodes,
            out::minute(reserved.from),
            out::minute(reserved.until),
        ]
    };
    let rows: Vec<_> = cluster.reservations.iter().map(row).collect();
    out::table(&head, &rows)
}
