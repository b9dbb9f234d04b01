//! `polity ledger …`: shows blocks, transactions, disputes, sanctions and evidence.

pub(super) mod block;
pub(super) mod disputes;
pub(super) mod evidence;
mod head;
mod sanctions;
mod tx;

use crate::context::Context;
use client::{exit::Exit, failure::Failure, ledger::describe_tx};
use protocol::Header;

const AFTER: &str = "\
Examples:
  polity ledger head
  polity ledger block 17
  polity ledger disputes                 different results, and who was right
  polity ledger sanctions                who is sanctioned, and until when
  polity ledger evidence 4fzxk2ua -o lie.polity";

/// `polity ledger`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Show the last block
    Head,
    /// Show a block with its transactions
    Block(block::Args),
    /// Show a transaction
    Tx(tx::Args),
    /// List tasks with different results, and what the validators found
    Disputes,
    /// List owners that are sanctioned for lies, and until when
    Sanctions,
    /// List proven lies of nodes, or save the evidence of one
    Evidence(evidence::Args),
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Head => head::run(context).await,
        Command::Block(args) => block::run(args, context).await,
        Command::Tx(args) => tx::run(args, context).await,
        Command::Disputes => disputes::run(context).await,
        Command::Sanctions => sanctions::run(context).await,
        Command::Evidence(args) => evidence::run(args, context).await,
    }
}

fn header_fields(header: &Header) -> Vec<(&'static str, String)> {
    let proposer = header.proposer.map_or_else(|| "none".into(), |key| key.to_string());
    vec![
        ("height", header.height.to_string()),
        ("time", header.time.to_string()),
        ("network", header.network.to_string()),
        ("digest", header.digest().to_string()),
        ("parent", header.parent.to_string()),
        ("proposer", proposer),
        ("beacon", header.beacon.to_string()),
        ("tx root", header.tx_root.to_string()),
        ("state", header.state_root.to_string()),
    ]
}
