//! `polity stream list`: lists the flows of the node's cluster.

use crate::{context::Context, diagnosis::flow_summary, local_node::connect, terminal::out};
use api::request::{call, list::ListFlows};
use client::{exit::Exit, failure::Failure};

pub(super) async fn run(context: &Context<'_>) -> Result<Exit, Failure> {
    let flows = call(&connect::node(&context.data()?)?, ListFlows {}).await?;
    let rows: Vec<_> = flows.iter().map(flow_summary::row).collect();
    let table =
        || if rows.is_empty() { String::new() } else { out::table(&flow_summary::HEAD, &rows) };
    context.out.data(&flows, table)?;
    if context.out.json {
        return Ok(Exit::Success);
    }
    if flows.is_empty() {
        let text = "There is no flow. Start one with: polity stream run FLOW.toml";
        context.out.print_message(context.advice(text));
    }
    for flow in &flows {
        if let Some(next) =
            flow_summary::problems(flow).next().and_then(|notice| notice.next.as_ref())
        {
            context.out.print_message(format!("{}: {}", flow.name, context.advice(next)));
        }
    }
    Ok(Exit::Success)
}
