//! `polity network …`: the other networks in which the user runs jobs as a guest.

use super::grant::accept;
use crate::{
    context::Context,
    terminal::out::{self, Out},
};
use api::{
    GuestInfo, NodeApi,
    request::{call, list::GetRights},
};
use client::{connect, data::DataDir, exit::Exit, failure::Failure, text};
use futures::future::join_all;
use serde_json::json;
use std::{fs, time::Duration};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

const ADD: &str = "\
An owner in that network writes the file with 'polity grant KEY --may submit'.
KEY is what 'polity key show' prints as 'owner'. You need no node, and a node
that you have never connects to that network.

'polity verify' trusts the network from then on, so get the file from somebody
you trust. To use a new grant or address, add the same name again.

Examples:
  polity network add north north.grant
  polity network add north north.grant --api lab.example:8443 --authority a.pem
  polity run fit.py --each 'data/*.csv' --network north";

const AFTER: &str = "\
Examples:
  polity network add north north.grant
  polity run fit.py --network north
  polity network list";

#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Add a network with a grant that allows jobs there
    #[command(after_help = ADD)]
    Add {
        /// Your name for the network
        name: String,
        #[command(flatten)]
        grant: accept::Args,
    },
    /// List the added networks, and what your grants have left
    #[command(after_help = "Examples:\n  polity network list --json")]
    List,
    /// Forget a network, and stop trusting its receipts
    #[command(after_help = "Examples:\n  polity network remove north")]
    Remove {
        /// A name from 'polity network list'
        name: String,
    },
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Add { name, grant } => {
            accept::keep_in(&DataDir::for_network(&name)?, grant, context).await?;
            context.out.print_message(format!(
                "Run a job there with: polity run PROGRAM --network {name}"
            ));
        }
        Command::List => list(context.out).await?,
        Command::Remove { name } => {
            let data = DataDir::of_network(&name)?;
            if data.has_node() || data.owner_key()?.is_some() {
                return Err(Failure::usage(format!(
                    "{} has keys or a node",
                    text::path(data.root())
                ))
                .next("move that directory elsewhere"));
            }
            fs::remove_dir_all(data.root()).map_err(|error| Failure::file(data.root(), &error))?;
            context.out.data(&json!({ "removed": name }), String::new)?;
            context.out.print_message(format!("Removed {name}. Your jobs there keep running."));
        }
    }
    Ok(Exit::Success)
}

async fn list(out: Out) -> Result<(), Failure> {
    let networks = DataDir::networks()?;
    let usages =
        join_all(networks.iter().map(async |data| usage(&connect::running(data)?).await)).await;
    let (mut entries, mut rows) = (Vec::new(), Vec::new());
    for (data, usage) in networks.iter().zip(usages) {
        let name = data.network_name().unwrap_or_default();
        let network = data.genesis()?.map(|genesis| genesis.network());
        let until = data.guest_grant()?.map(|chain| chain.last().payload.until);
        let error = usage.as_ref().err().map(|failure| &failure.message);
        if let Some(error) = error {
            out.print_message(format!("{name}: {}", text::escape(error)));
        }
        let usage = usage.as_ref().ok();
        entries.push(json!({ "name": name, "network": network, "until": until, "usage": usage, "error": error }));
        let cells = [
            Some(name.into()),
            network.map(text::short_id),
            until.map(text::format_time),
            usage.map(|it| it.spent.to_string()),
            usage.map(|it| it.budget_left.map_or("no limit".into(), |left| left.to_string())),
            usage.map(|it| text::format_size(it.storage_left_bytes)),
        ];
        rows.push(cells.map(|cell| cell.unwrap_or("-".into())).to_vec());
    }
    out.data(&entries, || {
        out::table(&["NAME", "NETWORK", "UNTIL", "SPENT", "LEFT", "STORAGE LEFT"], &rows)
    })
}

async fn usage(node: &impl NodeApi) -> Result<GuestInfo, Failure> {
    let rights = tokio::time::timeout(ANSWER_TIMEOUT, call(node, GetRights {})).await;
    let rights = rights.map_err(|_| Failure::new(Exit::NoNode, "the node does not answer"))??;
    rights.guest.ok_or_else(|| Failure::usage("your grant does not allow jobs"))
}

/// Tells a guest what its grant has left after a job.
pub(crate) async fn print_usage(node: &impl NodeApi, out: Out) {
    const USED_UP: &str =
        "is used up, so no further task runs. Ask the owner of the node for a new grant.";
    out.print_message(match usage(node).await {
        Ok(GuestInfo { storage_left_bytes: 0, .. }) => {
            format!("The storage of your grant {USED_UP}")
        }
        Ok(GuestInfo { budget_left: Some(left), .. }) if left.is_zero() => {
            format!("The budget of your grant {USED_UP}")
        }
        Ok(GuestInfo { spent, budget_left: Some(left), .. }) => {
            format!("Your grant has spent {spent}, and has {left} left.")
        }
        Ok(GuestInfo { spent, .. }) => format!("Your grant has spent {spent}."),
        Err(failure) => format!("Your budget is not shown: {}.", text::escape(&failure.message)),
    });
}
