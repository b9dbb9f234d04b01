//! `polity cluster …`: manages the machines of one owner that work as a cluster.

mod add;
mod backup;
mod list;
mod quota;
mod recover;
mod remove;
mod reserve;
mod restore;
mod status;
mod transfer;

use crate::{
    context::{Context, block_on},
    lookup::{device_names::DeviceNames, id_lookup::ItemNames},
};
use api::{ClusterInfo, NodeApi};
use client::{exit::Exit, failure::Failure};
use identity::PublicKey;

const AFTER: &str = "\
Your machines that joined with 'polity invite --mine' share one queue of jobs.
If one of them fails, the others continue. An odd number of them votes on every
change of the queue, and one leads; the others keep copies.

Examples:
  polity cluster status                  the machines, and which one leads
  polity cluster add > line.txt          a line for one more machine
  polity node drain 7hTqK2Lm             before you stop a machine
  polity cluster backup -o home.backup   a copy of the queue, to keep elsewhere
  polity cluster recover                 if most machines are lost for good";

/// `polity cluster`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Show your machines, and which of them leads
    Status(status::Args),
    /// List your machines
    #[command(alias = "members")]
    List,
    /// Print a line that lets another of your machines join
    Add(add::Args),
    /// Remove a machine
    Remove(remove::Args),
    /// Show or limit how much an owner's jobs can use at a time
    Quota(quota::Args),
    /// Show or reserve capacity for an owner's jobs
    Reserve(reserve::Args),
    /// Let another machine lead
    Transfer(transfer::Args),
    /// Save a copy of the queue of jobs
    Backup(backup::Args),
    /// Continue with one machine after most are lost for good
    Recover(recover::Args),
    /// Restore a backup on one machine after all are lost
    Restore(restore::Args),
}

pub(super) fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Status(args) => block_on(status::run(args, context)),
        Command::List => block_on(list::run(context)),
        Command::Add(args) => block_on(add::run(args, context)),
        Command::Remove(args) => block_on(remove::run(args, context)),
        Command::Quota(args) => block_on(quota::run(args, context)),
        Command::Reserve(args) => block_on(reserve::run(args, context)),
        Command::Transfer(args) => block_on(transfer::run(args, context)),
        Command::Backup(args) => block_on(backup::run(args, context)),
        Command::Recover(args) => recover::run(&args, context),
        Command::Restore(args) => restore::run(&args, context),
    }
}

const MEMBERS: ItemNames =
    ItemNames { singular: "member", plural: "members", list_command: "polity cluster list" };

/// Finds a member by name or key.
async fn member(
    api: &impl NodeApi,
    cluster: &ClusterInfo,
    wanted: &str,
) -> Result<PublicKey, Failure> {
    let names = DeviceNames::fetch(api).await?;
    names.find_among(wanted, &MEMBERS, cluster.members.iter().map(|member| member.node))
}
