//! `polity ledger block`: shows a final block with its transactions.

use super::{describe_tx, header_fields};
use crate::{context::Context, local_node::connect, terminal::out};
use api::{FinalBlock, NodeApi};
use client::{exit::Exit, failure::Failure, text};
use protocol::Height;

/// `polity ledger block`
#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// The block's number; 0 is the genesis
    #[arg(value_name = "HEIGHT")]
    height: u64,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let block = node.block(Height(args.height)).await?;
    context.out.data(&block, || show(&block))?;
    Ok(Exit::Success)
}

pub(in crate::commands) fn show(FinalBlock { block, finality }: &FinalBlock) -> String {
    let mut fields = header_fields(&block.header);
    let signers = finality.as_ref().map(|finality| finality.certificate.signatures.len());
    fields.push((
        "final",
        match (signers, finality) {
            (Some(signers), Some(finality)) if finality.above.is_empty() => {
                format!("signed by {}", text::plural(signers, "validator"))
            }
            (Some(signers), Some(finality)) => format!(
                "{} later, signed by {}",
                text::plural(finality.above.len(), "block"),
                text::plural(signers, "validator"),
            ),
            _ => "as the first block".into(),
        },
    ));
    let mut shown = out::fields(&fields);
    for tx in &block.txs {
        // Users copy the digest for `polity ledger tx`, so it is not shortened.
        shown.push_str(&format!("\n{}\n", tx.digest()));
        for line in text::wrap_words(&describe_tx(tx), text::COLUMNS - 2) {
            shown.push_str(&format!("  {line}\n"));
        }
    }
    shown
}
