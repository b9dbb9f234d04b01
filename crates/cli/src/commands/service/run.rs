//! `polity service run` and `polity service update`

use super::{Node, change, control, pack::find_or_pack};
use crate::{
    context::Context,
    lookup::device_names::DeviceNames,
    ordering::{job::limit_options, program_args::ProgramArgs, scheduling_options},
};
use api::{
    Code, NodeApi, ServiceChange, ServiceOrder,
    request::{
        call,
        list::{GetService, RunService},
    },
};
use client::{data::DirOrigin, exit::Exit, failure::Failure, job::argument, service, text};
use objects::Cid;
use protocol::{
    Durability, NodeRequirements,
    service::{NetworkRule, Resources, Settings, check_name},
};
use std::{env, path::Path, time::Duration};

const AFTER: &str = "\
The command returns once the service is up; your node keeps it running, on
whichever node fits. For an existing name it acts as 'update', and these options
replace all earlier ones; only the number of instances stays.

The operator of a node can read everything in a service on it. So a service with
secrets runs only on your own nodes, and on those that --owner or --node names.

A script or WebAssembly program gets --arg after the args of its service.toml.
In a box, --arg replaces the default arguments.

Examples:
  polity service run hello.py --arg --greeting=Hi
  polity service run bafy… --name shop --memory 512M --label zone=north
  polity service run ./api --instances 2 --secret DB=pg
  polity service run redis.tar --arg --appendonly --arg yes
  polity service run ./bot --allow-network api.example.org:443";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// A path to pack, or the CID or the name of a packed service
    #[arg(value_name = "SERVICE")]
    source: String,
    /// A name for the service. Default: the name of the path
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    arguments: ProgramArgs,
    /// How many copies to run, with different owners if possible. Each has its own state
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    instances: Option<u16>,
    /// The memory of one instance with its children
    #[arg(long, value_name = "B", value_parser = text::parse_size)]
    memory: Option<u64>,
    /// Its cores, such as 0.5
    #[arg(long, value_name = "N", value_parser = millicores)]
    cpus: Option<u64>,
    /// GPUs for each instance of a box, on your own nodes. Default: 0
    #[arg(long, value_name = "N")]
    gpus: Option<u16>,
    /// Its scratch space, and the same amount again for its state
    #[arg(long, value_name = "B", value_parser = text::parse_size)]
    disk: Option<u64>,
    /// A variable for its environment. NAME alone copies the value from your environment
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// A variable with the value that 'polity secret set SECRET' has stored
    #[arg(long, value_name = "NAME=SECRET", value_parser = secret)]
    secret: Vec<(String, String)>,
    /// Let it reach HOST, HOST:PORT, *.DOMAIN, 10.0.0.0/8, or a network that services offer
    #[arg(long, value_name = "NETWORK")]
    allow_network: Vec<NetworkRule>,
    /// Only nodes with this label may run it
    #[arg(long, value_name = "NAME=VALUE", value_parser = scheduling_options::label)]
    label: Vec<(String, String)>,
    /// Only nodes of this owner may run it; repeat the option for more
    #[arg(long, value_name = "O")]
    owner: Vec<String>,
    /// Only this node may run it; repeat the option for more
    #[arg(long, value_name = "N")]
    node: Vec<String>,
    /// The time between two snapshots of its state. Default: 1m
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    snapshot_every: Option<Duration>,
    /// How long a node may be silent before another one takes over. Default: 4s
    #[arg(long, value_name = "T", value_parser = text::parse_duration)]
    failover: Option<Duration>,
    /// Also spread its state over other nodes, every hour and when it stops
    #[arg(long, value_name = "K+M|xN")]
    durability: Option<Durability>,
    /// Do not wait until it is running
    #[arg(long)]
    detach: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
A service without state keeps answering meanwhile. One with state stops first.
If the new program does not become healthy, the old one continues, with the
state from before the update. The options of 'run' are kept, including --arg.

Examples:
  polity service update shop ./shop")]
pub(in crate::commands) struct UpdateArgs {
    /// The running service
    #[arg(value_name = "NAME")]
    name: String,
    /// A path to pack, or the CID or the name of a packed service
    #[arg(value_name = "SERVICE")]
    source: String,
    /// Do not wait until it is running
    #[arg(long)]
    detach: bool,
}

fn millicores(text: &str) -> Result<u64, &'static str> {
    let cores = text.parse::<f64>().ok().filter(|cores| (0.01..=4_096.0).contains(cores));
    cores
        .map(|cores| (cores * 1_000.0).round() as u64)
        .ok_or("write a number of cores of at least 0.01")
}

fn secret(text: &str) -> Result<(String, String), &'static str> {
    let pair = text
        .split_once('=')
        .filter(|(name, secret)| !name.is_empty() && check_name(secret).is_ok());
    pair.map(|(name, secret)| (name.into(), secret.into()))
        .ok_or("write a variable name and a secret name, such as DB=pg")
}

/// The name of a file without its extension, the name of a directory, or the last part of a name in
/// the catalog.
fn default_name(source: &str) -> Result<String, Failure> {
    let real = Path::new(source).canonicalize().unwrap_or_else(|_| source.into());
    let is_description = real.ends_with("service.toml") || real.ends_with("Dockerfile");
    let path = real.parent().filter(|_| is_description).unwrap_or(&real);
    let name = path.file_name().and_then(|name| name.to_str()?.split(['.', '@']).next());
    let name = name.filter(|name| check_name(name).is_ok() && source.parse::<Cid>().is_err());
    name.map(String::from)
        .ok_or_else(|| Failure::usage("the service needs a name").next("add: --name NAME"))
}

/// An unchanged path gives the running program, so that the service is not restarted for nothing.
async fn program_to_run(
    source: &str,
    args: Vec<String>,
    running: Option<Cid>,
    node: &Node,
    context: &Context<'_>,
) -> Result<Cid, Failure> {
    let packed = find_or_pack(source, node, context).await?;
    let program = service::with_run_args(node.clone(), packed, args).await?;
    let Some(running) = running.filter(|_| Path::new(source).exists()) else { return Ok(program) };
    // A running program that cannot be read is replaced.
    let is_same = matches!(service::runs_the_same(&**node, running, program).await, Ok(true));
    Ok(if is_same { running } else { program })
}

pub(super) async fn run(args: Args, node: &Node, context: &Context<'_>) -> Result<Exit, Failure> {
    limit_options::warn_of_tiny_memory(args.memory, context.out);
    let name = args.name.map_or_else(|| default_name(&args.source), Ok)?;
    let [memory_bytes, millicores, disk_bytes] =
        [args.memory, args.cpus, args.disk].map(Option::unwrap_or_default);
    let settings = Settings {
        limits: Resources { memory_bytes, millicores, processes: 0, disk_bytes },
        env: argument::variables(&args.env, |name| env::var(name).ok())?.into_iter().collect(),
        secrets: args.secret.into_iter().collect(),
        networks: args.allow_network.into_iter().collect(),
        snapshot_ms: args.snapshot_every.map(text::as_ms),
        failover_ms: args.failover.map(text::as_ms),
        durability: args.durability,
    };
    check_name(&name).and(settings.check()).map_err(|error| Failure::usage(error.to_string()))?;
    let (nodes, names) = (node.nodes().await?, DeviceNames::fetch(&**node).await?);
    let needs = NodeRequirements {
        labels: scheduling_options::distinct_labels(&args.label)?,
        gpus: args.gpus.unwrap_or(0),
        owners: args
            .owner
            .iter()
            .map(|it| scheduling_options::owner(it, &nodes))
            .collect::<Result<_, _>>()?,
        nodes: args
            .node
            .iter()
            .map(|it| scheduling_options::node(it, &nodes, &names))
            .collect::<Result<_, _>>()?,
        ..NodeRequirements::default()
    };
    let running = match call(&**node, GetService { service: name.clone() }).await {
        Err(error) if error.code == Code::NotFound => None,
        found => Some(found?.program),
    };
    let run_args = args.arguments.0.iter().map(|it| it.text().to_string()).collect();
    let program = program_to_run(&args.source, run_args, running, node, context).await?;
    let order = Box::new(ServiceOrder { program, instances: args.instances, settings, needs });
    let ordered = call(&**node, RunService { service: name, order }).await?;
    let exit = control::follow(ordered, args.detach, node, context.out).await?;
    if context.data()?.origin() == DirOrigin::Embedded {
        context.out.print_message("The node in the background keeps running for it.");
    }
    Ok(exit)
}

pub(super) async fn update(
    args: UpdateArgs,
    node: &Node,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let running = super::get(node, &args.name).await?.program;
    let old = service::read(&**node, running).await?;
    let run_args = old.run_args().to_vec();
    let program = program_to_run(&args.source, run_args, Some(running), node, context).await?;
    control::follow(
        change(node, &args.name, ServiceChange::Update { program }).await?,
        args.detach,
        node,
        context.out,
    )
    .await
}
