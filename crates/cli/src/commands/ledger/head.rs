//! `polity ledger head`: shows the header of the last final block.

use super::header_fields;
use crate::{context::Context, local_node::connect, terminal::out};
use api::NodeApi;
use client::{exit::Exit, failure::Failure};

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    let header = node.head().await?;
    context.out.data(&header, || out::fields(&header_fields(&header)))?;
    Ok(Exit::Success)
}
