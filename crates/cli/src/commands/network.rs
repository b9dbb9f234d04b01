//! `polity network …`: the other networks in which the user runs jobs as a guest.

use crate::{
    context::Context,
    membership::{
        grant_file::{self, GrantFileOptions},
        guest_usage::usage,
    },
    terminal::out::{self, Out},
};
use client::{connect, data::DataDir, exit::Exit, failure::Failure, text};
use futures::future::join_all;
use serde_json::json;
use std::fs;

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
        grant: GrantFileOptions,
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
            grant_file::keep_in(&DataDir::for_network(&name)?, grant, context).await?;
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
