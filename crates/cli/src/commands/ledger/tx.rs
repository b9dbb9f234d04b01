//! `polity ledger tx`: shows a transaction.

use super::describe_tx;
use crate::{context::Context, local_node::connect, terminal::out};
use api::NodeApi;
use client::{exit::Exit, failure::Failure};
use identity::Digest;

/// `polity ledger tx`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// The transaction's digest
    #[arg(value_name = "DIGEST")]
    digest: Digest,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let placed = node.tx(args.digest).await?;
    context.out.data(&placed, || {
        out::fields(&[
            ("tx", placed.tx.digest().to_string()),
            ("height", placed.height.to_string()),
            ("index", placed.index.to_string()),
            ("says", describe_tx(&placed.tx)),
        ])
    })?;
    Ok(Exit::Success)
}
