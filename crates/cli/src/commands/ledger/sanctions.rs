//! `polity ledger sanctions`: lists the sanctions against owners.

use crate::{context::Context, diagnosis::sanctions, local_node::connect};
use api::NodeApi;
use client::{exit::Exit, failure::Failure};

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let sanctions = node.sanctions().await?;
    context.out.data(&sanctions, || sanctions::table(&sanctions))?;
    Ok(Exit::Success)
}
