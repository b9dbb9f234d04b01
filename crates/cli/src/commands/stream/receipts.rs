//! `polity stream receipts`: writes the receipts of a flow's orders.

use super::{
    select::{FlowArg, SelectedFlow},
    watch,
};
use crate::{context::Context, options::local_path, terminal::advice::path_arg};
use api::{
    FlowOrderInfo, FlowState, NodeApi,
    request::{call, list::ListFlowOrders},
};
use client::{
    exit::Exit,
    failure::Failure,
    flow::receipts,
    text,
    verify::{NetworkPins, missing_finality},
};
use serde_json::json;
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// How long the ledger may take for the last steps of closed orders.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(60);

const AFTER: &str = "\
The steps of a flow are tasks of standing orders, and each order gets a receipt
when it is closed. 'polity stream stop' closes the open ones. The command
verifies each receipt, and writes it to DIR/ORDER.polity. 'polity verify' checks
such a file without a node.

Examples:
  polity stream stop trades
  polity stream receipts trades -o receipts/";

/// `polity stream receipts`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    flow: FlowArg,
    /// Directory for the receipts
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: PathBuf,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let flow = args.flow.open(context).await?;
    let is_closed = matches!(flow.info.state, FlowState::Stopped | FlowState::Finished);
    let orders = orders(&flow, is_closed).await?;
    let pins = NetworkPins::one(flow.node.status().await?.network, "node");
    let (mut written, mut verified) = (Vec::new(), None);
    for order in &orders {
        let receipt = receipts::write_with_report(&flow.node, order, &pins, &args.output).await?;
        let Some((path, report)) = receipt else { continue };
        match missing_finality(&report) {
            Some(reason) => context.out.print_message(format!("{}: {reason}", text::path(&path))),
            None => verified = Some(path.clone()),
        }
        written.push(path);
    }
    let open = orders.len() - written.len();
    context.out.data(&json!({ "receipts": written, "open_orders": open }), || {
        written.iter().map(|path| format!("{}\n", text::path(path))).collect()
    })?;
    let count = text::plural(written.len(), "receipt");
    context.out.print_advice(match verified.as_ref().or(written.last()) {
        Some(last) => {
            format!(
                "Wrote {count}. Check one with: polity verify{}",
                text::shell_args(&[path_arg(last)])
            )
        }
        None => "The flow has no receipt yet.".into(),
    });
    let (name, orders) = (&flow.info.name, text::plural(open, "order"));
    if open > 0 && is_closed {
        return Err(Failure::new(Exit::Timeout, format!("no receipt has come yet for {orders}"))
            .next(format!("try again later; see why with: polity stream explain {name}")));
    }
    if open > 0 {
        context.out.print_message(context.advice(&format!(
            "The latest steps are in {orders} without a receipt. Close the orders with: polity \
             stream stop {name}"
        )));
    }
    Ok(Exit::Success)
}

/// The orders of a flow. If they are closed, waits a while for their receipts.
async fn orders(flow: &SelectedFlow, is_closed: bool) -> Result<Vec<FlowOrderInfo>, Failure> {
    let began = Instant::now();
    loop {
        let orders = call(&flow.node, ListFlowOrders { flow: flow.info.name.clone() }).await?;
        let is_complete = orders.iter().all(|order| order.receipt.is_some());
        if is_complete || !is_closed || began.elapsed() > RECEIPT_TIMEOUT {
            return Ok(orders);
        }
        tokio::time::sleep(watch::INTERVAL).await;
    }
}
